package server

import (
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
)

const (
	// minEtcdDatabaseBytes is the size of an empty database file of etcd (bytes). A smaller file holds no keys.
	minEtcdDatabaseBytes = 16 << 10
	// maxCopyDepth is how many levels below the data directory copies of the data are looked for.
	maxCopyDepth = 6
)

// copyFinder looks for copies of the data. Its own paths are real paths, because a directory can have several names.
type copyFinder struct {
	disk    vfs.FS
	log     string   // the directory of the raft log
	inUse   []string // the state, the raft log and a SQLite datastore
	visited []string
	copies  []string
}

// findCopies returns the places with files of a state, of a raft log or of an etcd that the member does not use. It leaves such
// copies when it imports an etcd's data or moves its own aside. Operators remove them, so none contains anything that is in use.
func findCopies(disk vfs.FS, c *config.Config) ([]string, error) {
	d := datadir.Dir{FS: disk, Path: c.DataDir, WALDir: c.WALDir}
	f := &copyFinder{disk: disk, log: datadir.RealPath(d.LogDir()), visited: []string{datadir.RealPath(d.StateDir())}}
	f.visited = append(f.visited, datadir.RealPath(storage.CheckpointsDir(d.StateDir()))) // a purge waits for those with its versions
	f.inUse = []string{f.log, datadir.RealPath(d.StateDir())}
	if file, ok := strings.CutPrefix(c.Datastore, "sqlite:"); ok {
		f.inUse = append(f.inUse, datadir.RealPath(file))
	}
	for _, root := range []string{d.Path, d.LogDir(), lostLogDir(d.LogDir())} {
		if err := f.search(root, maxCopyDepth); err != nil {
			return nil, err
		}
	}
	return f.copies, nil
}

func (f *copyFinder) search(dir string, depth int) error {
	realDir := datadir.RealPath(dir)
	if depth < 0 || slices.Contains(f.visited, realDir) {
		return nil
	}
	f.visited = append(f.visited, realDir)
	names, err := f.disk.List(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // such as lost+found, to which the member cannot write either
		return nil
	}
	if err != nil {
		return err
	}
	slices.Sort(names)
	for _, name := range names {
		path := f.disk.PathJoin(dir, name)
		info, err := f.disk.Stat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return err
		case info.IsDir() && name == datadir.LostWritesDir:
			f.add(path)
		case info.IsDir():
			if err := f.search(path, depth-1); err != nil {
				return err
			}
		case !holdsData(name, info.Size()), isSegment(name) && realDir == f.log, f.containsUsed(path):
		case f.containsUsed(dir):
			f.add(path)
		default:
			f.add(dir)
		}
	}
	return nil
}

func (f *copyFinder) add(path string) {
	if !slices.Contains(f.copies, path) {
		f.copies = append(f.copies, path)
	}
}

// containsUsed reports whether a path is in use, or is a directory above one that is.
func (f *copyFinder) containsUsed(path string) bool {
	prefix := datadir.RealPath(path) + "/"
	return slices.ContainsFunc(f.inUse, func(used string) bool { return strings.HasPrefix(used+"/", prefix) })
}

// holdsData reports whether a file is a table, a segment of a raft log, or a database or write-ahead log of etcd.
func holdsData(name string, size int64) bool {
	switch _, suffix, _ := strings.Cut(name, "."); {
	case suffix == "sst", isSegment(name):
		return true
	case name == "db", suffix == "wal", suffix == "wal.broken", strings.HasSuffix(name, ".db"):
		return size >= minEtcdDatabaseBytes
	}
	return false
}

func isSegment(name string) bool {
	stem, suffix, _ := strings.Cut(name, ".")
	return suffix == "log" && len(stem) == 16 && strings.Trim(stem, "0123456789abcdef") == ""
}
