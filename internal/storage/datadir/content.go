package datadir

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// Content is the kind of data in a data directory.
type Content int

// The kinds of data.
const (
	Empty  Content = iota // no state; the directory may not exist
	Member                // a member of Keelson
	Flat                  // a member of Keelson in the flat layout, or between the two layouts
	Etcd                  // files of an etcd
)

// Errors of Dir.Content, always wrapped with the paths.
var (
	// ErrTwoStates reports that a directory has data of two origins.
	ErrTwoStates = errors.New("it has two competing states")
	// ErrLostState reports that a directory has no state, but files that prove that it had one.
	ErrLostState = errors.New("the member's state is missing")
	// ErrUnfinished reports that a restore, an import or a change of the layout was interrupted.
	ErrUnfinished = errors.New("it is incomplete")
)

var (
	// etcdFileName matches etcd's log files, raft snapshots and received databases.
	etcdFileName = regexp.MustCompile(`^[0-9a-f]{16}(-[0-9a-f]{16}\.(wal|snap)|\.snap\.db)$`)
	// engineFileName matches the files of the storage engine.
	engineFileName = regexp.MustCompile(
		`^(LOCK$|marker\.|MANIFEST-|OPTIONS-|scratch-|temporary\.|\d+\.(sst|blob|log)$)`)
)

// boltMagic is at boltMagicOffset in etcd's database file, and so in a backup snapshot.
const (
	boltMagic       = "\xed\xda\x0c\xed"
	boltMagicOffset = 16
)

// Content reports what the directory contains, without changing it. It returns an error with advice if using the
// directory would mean choosing between two states, or starting with an empty state in place of a lost one.
func (d Dir) Content() (Content, error) {
	s := &survey{Dir: d}
	content, err := s.classify()
	return content, cmp.Or(s.err, err)
}

// Locate returns the paths of a member that is not running, in whichever layout it has, and what Content returns.
func (d Dir) Locate() (Dir, Content, error) {
	d.flat = false
	content, err := d.Content()
	if err != nil || content != Flat {
		return d, content, err
	}
	s := &survey{Dir: d}
	if s.isDir(d.MemberDir()) && s.isDir(d.File(snapName)) {
		return d, content, fmt.Errorf("%w: a change of its layout was interrupted; "+
			"start the member once, which completes it", ErrUnfinished)
	}
	return d.Flat(), content, s.err
}

// survey looks at the files of a directory and keeps the first error.
type survey struct {
	Dir
	err error
}

func (s *survey) classify() (Content, error) {
	if err := s.checkLinks(); err != nil {
		return Empty, err
	}
	flat, own, etcds := s.flatData(), "", ""
	restoring := s.isFile(s.Flat().File(RestoreMarker))
	if s.isDir(s.MemberDir()) {
		own, etcds = s.memberState(), s.etcdFile()
		// A marker in the flat layout's place counts only if there is a flat state. Otherwise it is an operator's file
		// that happens to have the same name.
		restoring = restoring && flat != "" || s.isFile(s.File(RestoreMarker))
	}
	switch {
	case restoring:
		return Empty, fmt.Errorf("%w: a restore into it was interrupted; restore the snapshot again", ErrUnfinished)
	case s.isDir(s.Staging().File(ImportedDir)):
		return Empty, fmt.Errorf("%w: the import of an etcd's data was interrupted; "+
			"start the member, which completes it", ErrUnfinished)
	case flat != "" && (etcds != "" || s.isDir(s.MemberDir()) && s.isDir(s.StateDir())):
		return Empty, s.besideMember(flat, etcds != "")
	case flat != "":
		return Flat, nil
	case own != "" && etcds != "":
		return Empty, s.insideMember(own, etcds)
	case own != "":
		return Member, nil
	case etcds != "" && s.hasLog(s.DefaultLogDir()):
		return Empty, s.insideMember(s.DefaultLogDir(), etcds)
	}
	if sign := s.signOfLostState(etcds != ""); sign != "" {
		return Empty, fmt.Errorf("%w: %s shows that there was one in %s. "+
			"Nothing was changed: put the state back in its place, or restore a backup into another directory. "+
			"To go on without that data, move %[2]s out of the data directory",
			ErrLostState, sign, s.Flat().StateDir())
	}
	if etcds != "" {
		return Etcd, nil
	}
	return Empty, nil
}

// stateDirs returns the places where the state of dir can be. At least one of them exists at all times, even while a
// snapshot is being installed.
func stateDirs(dir string) []string { return []string{dir, dir + readySuffix, dir + waitedSuffix} }

// flatData returns the path of a state of the flat layout, or "". Other programs may use the same names.
func (s *survey) flatData() string {
	flat := s.Flat()
	for _, dir := range stateDirs(flat.StateDir()) {
		if slices.ContainsFunc(s.list(dir), func(name string) bool { return strings.HasPrefix(name, "MANIFEST-") }) {
			return dir
		}
	}
	if s.isFile(flat.File(DatastoreFile)) {
		return flat.File(DatastoreFile)
	}
	return ""
}

// memberState returns the path of Keelson's state in MemberDir, or "".
func (s *survey) memberState() string {
	for _, dir := range stateDirs(s.StateDir()) {
		if s.isDir(dir) {
			return dir
		}
	}
	return ""
}

// etcdFile returns the path of a file of an etcd in MemberDir, or "".
func (s *survey) etcdFile() string {
	if s.isFile(s.StateDir()) {
		return s.StateDir()
	}
	// "cp backup.db member/snap/db" puts the file into the directory.
	for _, name := range s.list(s.StateDir()) {
		if path := s.FS.PathJoin(s.StateDir(), name); !engineFileName.MatchString(name) && s.isEtcdDatabase(path) {
			return path
		}
	}
	for _, dir := range []string{s.DefaultLogDir(), s.File(snapName)} {
		names := s.list(dir)
		if i := slices.IndexFunc(names, etcdFileName.MatchString); i >= 0 {
			return s.FS.PathJoin(dir, names[i])
		}
	}
	return ""
}

// signOfLostState returns the path of a file that exists only beside a state of the flat layout, or "". Beside the
// files of an etcd, only a raft log counts, because it has writes that they may lack.
func (s *survey) signOfLostState(etcds bool) string {
	flat := s.Flat()
	switch {
	case s.LogInMember() && s.hasLog(flat.DefaultLogDir()):
		return flat.DefaultLogDir()
	case etcds:
		return ""
	case s.isFile(s.MemberDir()):
		return s.MemberDir()
	}
	for _, path := range []string{flat.File(ImportedDir), flat.File(PeerURLsFile), flat.StateDir() + LostSuffix} {
		if s.exists(path) {
			return path
		}
	}
	return ""
}

// besideMember returns the error for a state of the flat layout beside another one in MemberDir.
func (s *survey) besideMember(flat string, etcds bool) error {
	origin := "Keelson"
	if etcds {
		origin = "an etcd or etcdutl"
	}
	var files []string
	for _, m := range s.flatMoves() {
		files = append(files, m.from)
	}
	aside := resolve(s.Path) + ".aside"
	return fmt.Errorf("%w: %s, written by an earlier build of Keelson, and %s, written by %s. Nothing was changed. "+
		"To go on with the first: mkdir %[5]s && mv %[3]s %[5]s/ . To go on with the second: "+
		"mkdir %[5]s && mv %[6]s %[5]s/",
		ErrTwoStates, flat, s.MemberDir(), origin, aside, strings.Join(files, " "))
}

// insideMember returns the error for files of Keelson and of an etcd in one MemberDir.
func (s *survey) insideMember(own, etcds string) error {
	return fmt.Errorf("%w: %s of Keelson and %s of an etcd. Nothing was changed. "+
		"To go on with Keelson's data, move etcd's files out of %s. "+
		"To go on with etcd's, move that directory aside and put etcd's in its place, "+
		"or create a new data directory from the database file with \"keelson restore\"",
		ErrTwoStates, own, etcds, s.MemberDir())
}

func (s *survey) note(err error) {
	if !errors.Is(err, fs.ErrNotExist) {
		s.err = cmp.Or(s.err, err)
	}
}

func (s *survey) isDir(path string) bool {
	info, err := s.FS.Stat(path)
	s.note(err)
	return err == nil && info.IsDir()
}

func (s *survey) isFile(path string) bool {
	info, err := s.FS.Stat(path)
	s.note(err)
	return err == nil && !info.IsDir()
}

// list returns the sorted names in a directory, and nil for anything else.
func (s *survey) list(dir string) []string {
	if !s.isDir(dir) {
		return nil
	}
	names, err := s.FS.List(dir)
	s.note(err)
	slices.Sort(names)
	return names
}

func (s *survey) hasLog(dir string) bool {
	if !s.isDir(dir) {
		return false
	}
	there, err := raftlog.Exists(s.FS, dir)
	s.note(err)
	return there
}

func (s *survey) isEtcdDatabase(path string) bool {
	if !s.isFile(path) {
		return false
	}
	f, err := s.FS.Open(path)
	if err != nil {
		s.note(err)
		return false
	}
	head, err := io.ReadAll(io.LimitReader(f, boltMagicOffset+int64(len(boltMagic))))
	s.note(errors.Join(err, f.Close()))
	return len(head) > boltMagicOffset && bytes.Equal(head[boltMagicOffset:], []byte(boltMagic))
}
