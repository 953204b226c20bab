package etcdexport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/migrate/etcddir"
	"github.com/keelson-db/keelson/internal/migrate/etcdsnapshot"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
)

const (
	// writeBytes is the size of one write to a database, in bytes.
	writeBytes = 1 << 20
	// otherFilesBytes is an upper bound for the files beside the database in a data directory, in bytes.
	otherFilesBytes = 1 << 20
)

// write writes a data directory for every member.
func (r *Result) write(ctx context.Context, o Options, s *stagingDir, m *state.Machine, term uint64) (err error) {
	version := o.Release + ".0"
	file, err := etcdsnapshot.Open(m, etcdsnapshot.Versions{Cluster: version, Storage: version})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	r.Revision = file.Rev()
	members := m.Members().List()
	if err := storage.CheckDiskSpace(o.FS, s.dir, int64(len(members))*(file.Size()+otherFilesBytes), 0); err != nil {
		return fmt.Errorf("write %d data directories of %d bytes each: %w", len(members), file.Size(), err)
	}
	start := bootstrapOf(m, version, max(term, r.Applied.Term))
	all := databaseWriter{fs: o.FS, total: file.Size(), progress: o.Progress}
	defer func() { err = errors.Join(err, all.close()) }()
	for i, name := range dirNames(members) {
		x := members[i]
		if err := all.add(o.FS.PathJoin(s.resultPath(), name), start, x.ID); err != nil {
			return fmt.Errorf("write the data directory of member %s: %w", x.Label(), err)
		}
		r.Members = append(r.Members, ExportedMember{x, o.FS.PathJoin(o.To, name)})
	}
	if err := all.write(ctx, file); err != nil {
		return err
	}
	return storage.SyncDir(o.FS, s.resultPath())
}

// databaseWriter writes the databases of all members at the same time: their content is the same, so the state is
// read once.
type databaseWriter struct {
	fs    vfs.FS
	files []vfs.File
	dirs  []string // directories to sync

	done, total int64 // bytes of each database
	progress    func(done, total int64)
}

// add creates the data directory of a member with everything except the content of its database.
func (d *databaseWriter) add(dir string, start *etcddir.Bootstrap, id membership.ID) error {
	o := etcddir.Options{DataDir: dir}
	for _, at := range []string{o.Snap(), o.WAL()} {
		if err := d.fs.MkdirAll(at, 0o700); err != nil {
			return err
		}
	}
	d.dirs = append(d.dirs, o.Snap(), o.WAL(), d.fs.PathDir(o.Snap()), dir)
	name, data, err := start.SnapshotFile()
	if err == nil {
		err = storage.WriteFile(d.fs, d.fs.PathJoin(o.Snap(), name), data)
	}
	if err == nil {
		name, data, err = start.WALFile(uint64(id))
	}
	if err == nil {
		err = storage.WriteFile(d.fs, d.fs.PathJoin(o.WAL(), name), data)
	}
	if err != nil {
		return err
	}
	f, err := d.fs.Create(d.fs.PathJoin(o.Snap(), etcddir.DatabaseFile), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	d.files = append(d.files, f)
	return nil
}

// write fills the databases and makes everything durable.
func (d *databaseWriter) write(ctx context.Context, file *etcdsnapshot.File) error {
	out := bufio.NewWriterSize(d, writeBytes)
	err := file.Write(ctx, out)
	if err == nil {
		err = out.Flush()
	}
	for _, f := range d.files {
		if err == nil {
			err = f.Sync()
		}
	}
	for _, dir := range d.dirs {
		if err == nil {
			err = storage.SyncDir(d.fs, dir)
		}
	}
	return err
}

// Write writes b to every database.
func (d *databaseWriter) Write(b []byte) (int, error) {
	for _, f := range d.files {
		if n, err := f.Write(b); err != nil {
			return n, fmt.Errorf("write a database: %w", err)
		}
	}
	if d.done += int64(len(b)); d.progress != nil {
		d.progress(d.done, d.total)
	}
	return len(b), nil
}

func (d *databaseWriter) close() (err error) {
	for _, f := range d.files {
		err = errors.Join(err, f.Close())
	}
	return err
}

// dirNames returns the name of each member's directory below the target: the member's name, or its ID if the
// name is not unique or not a valid file name. A single member gets the target itself.
func dirNames(members []membership.Member) (all []string) {
	if len(members) == 1 {
		return []string{""}
	}
	uses := map[string]int{}
	for _, m := range members {
		uses[m.Label()]++
	}
	for _, m := range members {
		name := m.Label()
		if uses[name] > 1 || filepath.Base(name) != name || !filepath.IsLocal(name) || name == "." {
			name = fmt.Sprintf("%x", uint64(m.ID)) // the name is ambiguous or not a file name
		}
		all = append(all, name)
	}
	return all
}

// bootstrapOf returns the beginning of the exported members' logs: after the last entry that is applied to the
// state.
func bootstrapOf(m *state.Machine, version string, term uint64) *etcddir.Bootstrap {
	at := m.Applied()
	s := &etcddir.Bootstrap{
		ClusterID: m.Members().ClusterID(), ClusterVersion: version,
		HardState:      &raftpb.HardState{Term: &term, Vote: new(uint64(0)), Commit: &at.Index},
		SnapshotRecord: etcddir.SnapshotRecord{EntryID: etcddir.EntryID{Index: at.Index, Term: at.Term}, Conf: m.ConfState()},
	}
	for _, x := range m.Members().List() {
		s.Members = append(s.Members, etcddir.Member{ID: uint64(x.ID), PeerURLs: x.PeerURLs, Learner: x.Learner, Name: x.Name, ClientURLs: x.ClientURLs})
	}
	for _, id := range m.Members().RemovedIDs() {
		s.Removed = append(s.Removed, uint64(id))
	}
	return s
}
