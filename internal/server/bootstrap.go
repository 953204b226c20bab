package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/server/bootstrap"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// origin is the position at which the log of a new cluster begins, as if the initial state had been the first entry.
var origin = state.Position{Index: 1, Term: 1}

// bootstrap creates the initial state of a member whose data directory is empty: the state of a new cluster, or a
// snapshot of a running one. The log is open if an earlier start was interrupted after it had created it.
func (d *data) bootstrap(ctx context.Context) error {
	if d.env.rejoined != nil {
		return d.join(ctx, *d.env.rejoined)
	}
	plan, err := bootstrap.Resolve(ctx, d.config, bootstrap.Options{Client: d.peers.client, PinnedClient: d.peers.pinnedClient, Log: d.env.Log})
	if err != nil {
		return err
	}
	if plan.Existing {
		return d.join(ctx, plan)
	}
	if d.log == nil {
		if d.log, err = raftlog.Create(d.logOptions(), raftlog.Origin{ID: d.env.Seed, Index: origin.Index, Term: origin.Term}); err != nil {
			return err
		}
	}
	return state.Create(d.engine, state.InitialState{
		Origin: origin, LogID: d.log.ID(), Cluster: plan.Cluster, Local: plan.Local, Members: plan.Members,
	})
}

// join fetches a snapshot of the state of a running cluster.
func (d *data) join(ctx context.Context, plan bootstrap.Plan) error {
	log := d.env.Seed
	if d.log != nil {
		log = d.log.ID()
	}
	d.env.Log.Info("joining the cluster: fetching a snapshot of its state", "cluster", hex(plan.Cluster), "member", hex(uint64(plan.Local)))
	d.env.reportProgress("found cluster %x with %d members, this one among them as %x", plan.Cluster, len(plan.Members), uint64(plan.Local))
	if err := d.fetchWithLocalMember(ctx, fetchRequest{local: plan.Local, cluster: plan.Cluster, log: log, sources: plan.Sources}); err != nil {
		return err
	}
	if err := d.engine.Close(); err != nil {
		return err
	}
	d.engine = nil
	if err := d.installSnapshot(); err != nil {
		return err
	}
	return d.openEngine()
}

// fetchWithLocalMember fetches a snapshot whose member list contains this member.
func (d *data) fetchWithLocalMember(ctx context.Context, w fetchRequest) error {
	for try := 1; ; try++ {
		if err := d.fetchWhenRoom(ctx, w); err != nil {
			return err
		}
		view, err := state.ReadDir(storage.Options{FS: d.env.FS, Dir: storage.SnapshotReadyDir(d.stateDir()), Logger: d.env.Log})
		if err != nil {
			return err
		}
		if _, ok := view.Members.Get(w.local); ok {
			return nil
		}
		if view.Members.Removed(w.local) {
			return fmt.Errorf("%w: add it again as a new member", replication.ErrRemoved)
		}
		if try == maxJoinFetches {
			return fmt.Errorf("the snapshot from the cluster does not contain this member (%x): was it added to this cluster?", uint64(w.local))
		}
		if !ctxtime.Sleep(ctx, joinPause) {
			return ctx.Err()
		}
	}
}

// installSnapshot replaces the state by the fetched snapshot. Unless the log reaches the end of the snapshot, the log
// then begins there; the entries that it drops were committed before the snapshot was created. If this is interrupted
// by a crash, the next start completes it.
func (d *data) installSnapshot() error {
	view, err := state.ReadDir(storage.Options{FS: d.env.FS, Dir: storage.SnapshotReadyDir(d.stateDir()), Logger: d.env.Log})
	if err != nil {
		return err
	}
	o := d.logOptions()
	exists, err := raftlog.Exists(o.FS, o.Dir)
	if err != nil {
		return err
	}
	if d.log == nil && exists {
		if d.log, err = raftlog.Open(o); err != nil {
			return err
		}
	}
	at := view.Applied
	switch {
	case d.log == nil:
		if d.log, err = raftlog.Create(o, raftlog.Origin{ID: view.LogID, Index: at.Index, Term: at.Term}); err != nil {
			return err
		}
	case d.log.ID() != view.LogID:
		return errors.New("a fetched snapshot belongs to another raft log, so nothing was changed: " +
			"was the log moved or --wal-dir changed? To start without the snapshot, move this directory aside: " + storage.SnapshotReadyDir(d.stateDir()))
	default:
		err := d.log.Reset(at.Index, at.Term)
		if errors.Is(err, raftlog.ErrStateTooOld) {
			d.env.Log.Warn("the fetched snapshot is older than the data of this member: continuing without it", "index", at.Index)
			return storage.RejectSnapshot(d.env.FS, d.stateDir())
		}
		if err != nil {
			return err
		}
	}
	if _, err := storage.InstallSnapshot(d.env.FS, d.stateDir()); err != nil {
		return err
	}
	d.installed = true
	d.env.Log.Info("installed a fetched snapshot", "index", at.Index, "term", at.Term)
	return nil
}
