package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/keelson-db/keelson/internal/storage"
)

// FlatLevel is the highest feature level of the builds that have the flat layout.
const FlatLevel = 4

// Suffixes of the directories that stand beside a state while a snapshot is received and installed.
const (
	nextSuffix   = ".next"
	oldSuffix    = ".old"
	waitedSuffix = ".waited"
	readySuffix  = ".ready"
)

// move is one rename between the two layouts.
type move struct{ from, to string }

// LogInMember reports whether the raft log is below the directory "member". If so, the flat layout has it in its
// default place.
func (d Dir) LogInMember() bool {
	_, inside := d.relativeLogDir()
	return inside
}

// pairs returns the paths of a member's files in the flat layout (from) and in the current one (to), with the state
// last. imported lists the names of the directories that hold an etcd's files.
func (d Dir) pairs(imported []string) (all []move) {
	flat := d.Flat()
	if d.LogInMember() {
		all = append(all,
			move{flat.DefaultLogDir(), d.LogDir()},
			move{flat.DefaultLogDir() + LostSuffix, d.LogDir() + LostSuffix})
	}
	for _, name := range append(imported, PeerURLsFile, WatermarkFile, LostWritesDir, ExportMarker, BackupVerifyDir) {
		all = append(all, move{flat.File(name), d.File(name)})
	}
	all = append(all,
		move{flat.StateDir() + LostSuffix, d.StateDir() + LostSuffix},
		move{flat.File(DatastoreFile), d.File(DatastoreFile)})
	for _, suffix := range []string{nextSuffix, oldSuffix, waitedSuffix, readySuffix, ""} {
		all = append(all, move{flat.StateDir() + suffix, d.StateDir() + suffix})
	}
	return all
}

// importedDirs returns the names in a directory that begin with ImportedDir: the flat layout numbers them.
func (s *survey) importedDirs(dir string) []string {
	return slices.DeleteFunc(s.list(dir), func(name string) bool { return !strings.HasPrefix(name, ImportedDir) })
}

// flatMoves returns the moves of the files of the flat layout that exist.
func (s *survey) flatMoves() []move {
	log := s.Flat().DefaultLogDir()
	return slices.DeleteFunc(s.pairs(s.importedDirs(s.Path)), func(m move) bool {
		if m.from == log {
			return !s.hasLog(log)
		}
		return !s.exists(m.from)
	})
}

func (s *survey) exists(path string) bool { return s.isDir(path) || s.isFile(path) }

// lockState takes the lock that the storage engine holds on a state, if the directory exists.
func (d Dir) lockState(dir string) (release func() error, err error) {
	lock, err := d.FS.Lock(d.FS.PathJoin(dir, "LOCK"))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return func() error { return nil }, nil
	case storage.IsLocked(err):
		return nil, storage.ErrLocked
	case err != nil:
		return nil, err
	}
	return lock.Close, nil
}

// Upgrade durably moves a member from the flat layout into MemberDir, and reports whether there was one. The error may
// be one of Content, or wrap storage.ErrLocked.
func (d Dir) Upgrade() (moved bool, err error) {
	if content, err := d.Content(); err != nil || content != Flat {
		return false, err
	}
	release, err := d.lockState(d.Flat().StateDir())
	if err != nil {
		return false, err
	}
	if err := errors.Join(d.upgrade(), release()); err != nil {
		return false, fmt.Errorf("move its files into %s: %w", d.MemberDir(), err)
	}
	return true, nil
}

func (d Dir) upgrade() error {
	s := &survey{Dir: d}
	moves, marker := s.flatMoves(), s.isFile(d.MemberDir())
	if s.err != nil {
		return s.err
	}
	if log := d.Flat().DefaultLogDir(); len(moves) > 0 && moves[0].from == log {
		if err := writeNotice(d.FS, d.FS.PathJoin(log, walGuardName)); err != nil {
			return err
		}
	}
	if marker {
		if err := d.FS.Remove(d.MemberDir()); err != nil {
			return err
		}
	}
	if err := d.FS.MkdirAll(d.File(snapName), dirMode); err != nil {
		return err
	}
	return d.moveAll(moves)
}

// Revert durably moves a member from MemberDir to the flat layout. It also undoes an interrupted Upgrade and completes
// an interrupted Revert, and does nothing if the layout is flat. The error may be one of Content, or wrap
// storage.ErrLocked.
func (d Dir) Revert() error {
	content, err := d.Content()
	if err != nil {
		return err
	}
	if content != Member && content != Flat {
		return errors.New("it contains no member of Keelson")
	}
	s := &survey{Dir: d}
	if !s.isDir(d.MemberDir()) {
		return s.err
	}
	state := d.StateDir()
	if content == Flat {
		state = d.Flat().StateDir()
	}
	release, err := d.lockState(state)
	if err != nil {
		return err
	}
	return errors.Join(d.revert(), release())
}

func (d Dir) revert() error {
	s, flat := &survey{Dir: d}, d.Flat()
	if !s.hasLog(d.LogDir()) && !s.hasLog(flat.DefaultLogDir()) &&
		!s.isFile(d.File(DatastoreFile)) && !s.isFile(flat.File(DatastoreFile)) {
		return errors.Join(s.err, fmt.Errorf("there is no raft log in %s: name its directory with --wal-dir",
			d.LogDir()))
	}
	var moves []move
	for _, m := range slices.Backward(d.pairs(s.importedDirs(d.MemberDir()))) {
		if s.exists(m.to) && (m.to != d.LogDir() || s.hasLog(m.to)) {
			moves = append(moves, move{m.to, m.from})
		}
	}
	if s.err != nil {
		return s.err
	}
	if err := d.moveAll(moves); err != nil {
		return err
	}
	return d.removeMemberDir()
}

// removeMemberDir removes MemberDir after the member has left it. Files that Revert does not know move to the data
// directory.
func (d Dir) removeMemberDir() error {
	for _, path := range slices.Concat(d.notices(), []string{d.File(ClockFile), d.DefaultLogDir(), d.File(snapName)}) {
		if err := d.FS.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	s := &survey{Dir: d}
	var rest []move
	for _, name := range s.list(d.MemberDir()) {
		rest = append(rest, move{d.File(name), d.Flat().File(name)})
	}
	if err := errors.Join(s.err, d.moveAll(rest)); err != nil {
		return err
	}
	if err := d.FS.Remove(d.MemberDir()); err != nil {
		return err
	}
	return storage.SyncDir(d.FS, d.Path)
}

// moveAll carries out moves, each durably before the next one. It moves nothing if one of them would replace data.
func (d Dir) moveAll(moves []move) error {
	s := &survey{Dir: d}
	for _, m := range moves {
		if s.isFile(m.to) || slices.ContainsFunc(s.list(m.to), func(name string) bool { return name != walGuardName }) {
			return fmt.Errorf("%w: both %s and %s exist; "+
				"move the one that does not belong to this member out of the data directory",
				ErrTwoStates, m.from, m.to)
		}
	}
	if err := errors.Join(s.err, d.syncDirs()); err != nil {
		return err
	}
	for _, m := range moves {
		if err := d.rename(m); err != nil {
			return fmt.Errorf("%w; no data is lost, and the next attempt continues here. "+
				"A mount point or a relative symbolic link cannot be moved: "+
				"put it at %s yourself, or name a raft log with --wal-dir", err, m.to)
		}
	}
	return nil
}

// rename carries out a move. The target must be absent or a directory without data, because it is removed.
func (d Dir) rename(m move) error {
	if err := errors.Join(d.FS.RemoveAll(m.to), d.FS.MkdirAll(d.FS.PathDir(m.to), dirMode)); err != nil {
		return err
	}
	if err := d.FS.Rename(m.from, m.to); err != nil {
		return err
	}
	if _, err := d.FS.Stat(m.to); errors.Is(err, fs.ErrNotExist) {
		return errors.Join(fmt.Errorf("%s is a relative symbolic link", m.from), d.FS.Rename(m.to, m.from))
	}
	return errors.Join(storage.SyncDir(d.FS, d.FS.PathDir(m.to)), d.syncDirs())
}
