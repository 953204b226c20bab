package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
	"syscall"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/migrate/etcdexport"
	"github.com/keelson-db/keelson/internal/migrate/etcdimport"
	"github.com/keelson-db/keelson/internal/raft/catchup"
	"github.com/keelson-db/keelson/internal/raft/quorumloss"
	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

var errEtcdDirectory = errors.New("it belongs to etcd, and there is no database in it that could be imported; nothing was changed: " +
	"name another directory with --data-dir")

// Half of a member's data is missing.
var (
	errLogMissing = errors.New("the last acknowledged writes may be lost; " +
		"put the log back in its place (was it named with --wal-dir?), or restore a backup")
	errStateMissing = errors.New("the state before it is not there: put the state back in its place, or restore a backup")
)

// quietHistoryBytes is the size of the recent history that a quiet member keeps in memory.
const quietHistoryBytes = 1 << 20

// localState is the open state in the data directory.
type localState struct {
	config  *config.Config
	env     Env
	engine  *storage.Engine
	machine *state.Machine
}

// data is the open data directory of a member: its state and its raft log.
type data struct {
	localState
	peers           *peerListeners
	log             *raftlog.Log
	firstStart      bool                           // this start created the initial state
	installed       bool                           // this start installed a snapshot
	changedPeerURLs []string                       // new peer URLs to publish, or nil
	fetching        atomic.Pointer[catchup.Status] // nil unless a snapshot is being fetched
}

// openData opens the data directory. If it is empty, openData initializes it with the state of a new cluster or with a
// snapshot from another member.
func openData(ctx context.Context, c *config.Config, env Env, p *peerListeners) (_ *data, err error) {
	d := &data{localState: localState{config: c, env: env}, peers: p}
	dir := c.DataDir
	if err := d.dir().CheckWALDir(); err != nil {
		return nil, err
	}
	if err := importEtcd(ctx, c, env, p); err != nil {
		return nil, err
	}
	content, err := d.upgradeLayout()
	if err != nil {
		return nil, fmt.Errorf("open the data directory %s: %w%s", dir, err, hintDisk(err))
	}
	if content == datadir.Empty {
		// At a first start, an invalid configuration is rejected before anything is written.
		if err := c.CheckBootstrap(); err != nil {
			return nil, err
		}
	}
	if err := d.dir().Create(); err != nil {
		return nil, fmt.Errorf("create the data directory %s: %w%s", dir, err, hintDisk(err))
	}
	d.writeNotices()
	if err := p.openAutoTLS(c, env); err != nil {
		return nil, err
	}
	if d.changedPeerURLs, err = d.detectPeerURLChange(); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, d.close())
		}
	}()
	if err := d.open(ctx); err != nil {
		return nil, fmt.Errorf("open the data directory %s: %w%s", dir, err, hintDisk(err))
	}
	return d, nil
}

func (d *data) open(ctx context.Context) (err error) {
	if err := d.checkNoDatastore(); err != nil {
		return err
	}
	waits, err := storage.RecoverSnapshot(d.env.FS, d.stateDir())
	if err == nil && !waits {
		waits, err = d.replaceDiscarded(ctx)
	}
	if err != nil {
		return err
	}
	if waits {
		if err := d.installSnapshot(); err != nil {
			return err
		}
	}
	if err := etcdexport.CheckNotExported(d.dir()); err != nil {
		return err
	}
	if err := d.openLog(); err != nil {
		return err
	}
	if err := d.openEngine(); err != nil {
		return err
	}
	if err := d.createIfMissing(ctx); err != nil {
		return err
	}
	if err := d.takeFoundingLevel(); err != nil {
		return err
	}
	if err := d.openMachine(); err != nil {
		return err
	}
	// A new state already has the members that it should have, and after a restart in the same process, the flag would
	// remove members that have joined since.
	if d.config.ForceNewCluster && !d.firstStart && !d.env.restarted {
		all := d.machine.Members()
		if err := etcdimport.CheckPeersStopped(ctx, d.peers.etcdRunsAt, all.ClusterID(), uint64(all.LocalID()), all.List()); err != nil {
			return fmt.Errorf("--force-new-cluster: %w", err)
		}
		removed, err := quorumloss.ForceNewCluster(d.engine, d.log, d.machine)
		if err != nil {
			return err
		}
		d.env.Log.Warn("--force-new-cluster: this member is the only one of its cluster now; remove the flag before the next start", "removed", len(removed))
	}
	if members := d.machine.Members(); members.Removed(members.LocalID()) {
		return fmt.Errorf("%w; %s", replication.ErrRemoved, hintRemoved)
	}
	return nil
}

// dir returns the paths of the data directory.
func (d *localState) dir() datadir.Dir {
	return datadir.Dir{FS: d.env.FS, Path: d.config.DataDir, WALDir: d.config.WALDir}
}

func (d *localState) stateDir() string { return d.dir().StateDir() }

func (d *data) logOptions() raftlog.Options {
	return raftlog.Options{FS: d.env.FS, Dir: d.dir().LogDir(), SegmentSize: d.env.LogSegmentBytes, Logger: d.env.Log}
}

func (d *localState) openEngine() error {
	files, err := divideFileLimit(metrics.DescriptorLimit())
	if err != nil {
		return err
	}
	d.engine, err = storage.Open(storage.Options{
		FS: d.env.FS, Dir: d.stateDir(), OpenFiles: files.tables, Space: d.env.space, Logger: d.env.Log,
		CacheBytes: d.env.memory.Cache(storage.DefaultCacheBytes), MemTableBytes: d.env.memory.Cache(storage.DefaultMemTableBytes),
	})
	return err
}

func (d *localState) openMachine() (err error) {
	o := mvcc.Options{HashCompactions: d.config.FeatureGates["CompactHashCheck"], Archive: d.config.History}
	o.HistoryBytes, o.LeafCacheBytes = d.env.memory.Cache(mvcc.DefaultHistoryBytes), d.env.memory.Cache(mvcc.DefaultLeafCacheBytes)
	d.machine, err = state.Open(d.engine, o)
	return err
}

// upgradeLayout moves a member of the flat layout into its directory, and returns datadir.Member or datadir.Empty. Files of an
// etcd are an error.
func (d *localState) upgradeLayout() (datadir.Content, error) {
	moved, err := d.dir().Upgrade()
	if err != nil {
		return datadir.Empty, err
	}
	if moved {
		d.env.Log.Info("moved the member's files into one directory; an earlier build starts here only after \"keelson revert-layout\"",
			"directory", d.dir().MemberDir())
	}
	content, err := d.dir().Content()
	if content == datadir.Etcd {
		err = errors.Join(err, errEtcdDirectory)
	}
	return content, err
}

// writeNotices writes the notices of the data directory. A member works without them, for example on a full disk.
func (d *localState) writeNotices() {
	if err := d.dir().WriteNotices(); err != nil {
		d.env.Log.Warn("could not write the files that explain the data directory: the next start tries again", "error", err.Error())
	}
}

// hintDisk returns advice for common disk errors.
func hintDisk(err error) string {
	switch {
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return "; make it writable for this user, or name another directory with --data-dir"
	case errors.Is(err, syscall.ENOSPC):
		return "; free some space: nothing that was acknowledged is lost"
	case errors.Is(err, syscall.ENOTDIR):
		return "; a file is in its place: name another directory with --data-dir"
	}
	return ""
}

// openLog opens the log, if there is one, and checks that it continues the state. That comes before the engine is
// opened for writing, which deletes the tables that a damaged MANIFEST has forgotten.
func (d *data) openLog() error {
	o := d.logOptions()
	view, err := d.readState()
	if err != nil {
		return err
	}
	founded := view != nil
	exists, err := raftlog.Exists(o.FS, o.Dir)
	switch {
	case err != nil:
		return err
	case founded && !exists:
		return fmt.Errorf("the state exists, but its raft log %s does not: %w", o.Dir, errLogMissing)
	case !exists:
		return nil
	}
	if d.log == nil {
		if d.log, err = raftlog.Open(o); err != nil {
			return err
		}
	}
	if !founded {
		return d.checkNewLog()
	}
	if view.LogID != d.log.ID() {
		return fmt.Errorf("the raft log %s belongs to another member's state than %s; nothing was changed: "+
			"put the right one in its place, or name it with --wal-dir", o.Dir, d.stateDir())
	}
	return replica.CheckContinues(d.log, view.Applied)
}

// checkNewLog returns an error if a log without a state belongs to one that is missing or unreadable. A first start
// that was interrupted leaves a log without entries.
func (d *data) checkNewLog() error {
	first, last := d.log.Bounds()
	hasTables, err := storage.HasTables(d.env.FS, d.stateDir())
	if first != origin.Index+1 || hasTables && last > origin.Index {
		return fmt.Errorf("the raft log %s begins at entry %d and %w", d.logOptions().Dir, first, errStateMissing)
	}
	return err
}

// createIfMissing creates the state and the log at the first start.
func (d *data) createIfMissing(ctx context.Context) error {
	founded, err := state.Exists(d.engine)
	if err != nil || founded {
		return err
	}
	d.firstStart = true
	return d.bootstrap(ctx)
}

// readState reads the state without changing any file. It returns nil if there is none.
func (d *localState) readState() (_ *state.View, err error) {
	hasTables, err := storage.HasTables(d.env.FS, d.stateDir())
	if err != nil || !hasTables {
		return nil, err
	}
	e, err := storage.Open(storage.Options{FS: d.env.FS, Dir: d.stateDir(), ReadOnly: true, Logger: d.env.Log})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	founded, err := state.Exists(e)
	if err != nil || !founded {
		return nil, err
	}
	return state.OpenView(e)
}

// evictRecent removes the copies of recent writes from memory.
func (d *localState) evictRecent() { d.machine.KV().TrimHistory(quietHistoryBytes) }

// close closes the state. It flushes it first, so that the next start has few entries to apply.
func (d *localState) close() error {
	if d.engine == nil {
		return nil
	}
	var flushed error
	if d.machine != nil && d.engine.Err() == nil {
		flushed = d.engine.Flush()
	}
	return errors.Join(flushed, d.engine.Close())
}

// close closes the log and the state.
func (d *data) close() error {
	var closed error
	if d.log != nil {
		closed = d.log.Close()
	}
	return errors.Join(closed, d.localState.close())
}
