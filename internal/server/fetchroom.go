package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/raft/catchup"
	"github.com/keelson-db/keelson/internal/raft/snaptransfer"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

const (
	// roomPoll is the time between two looks at the free space while a snapshot does not fit.
	roomPoll = time.Second
	// maxRoomWait is how long a member waits for space before it asks again, because the state may have shrunk.
	maxRoomWait = time.Minute
	// refetchPause is the time between two attempts to replace a discarded state.
	refetchPause = time.Second
	// discardedFile, in the directory of the state, marks that state as discarded. It holds a discardState.
	discardedFile = "discarded"
)

// awaitRoom reports that a snapshot does not fit, and waits until another attempt is worthwhile or needless.
func (d *data) awaitRoom(ctx context.Context, noRoom *snaptransfer.NoRoomError, needless func() bool) {
	defer d.fetching.Store(nil)
	missing := func() int64 { return noRoom.Missing(d.env.FS, d.stateDir()) }
	// A user's disk quota does not show in the free space. Then only time can tell.
	hidden := missing() == 0
	status := catchup.Status{Phase: catchup.Fetching, MissingBytes: missing()}
	if hidden {
		status.MissingBytes = noRoom.Need
	}
	d.env.reportObstacle(status)
	for end := time.Now().Add(maxRoomWait); status.MissingBytes > 0 && time.Now().Before(end) && !needless(); {
		d.fetching.Store(new(status))
		if !ctxtime.Sleep(ctx, roomPoll) {
			return
		}
		if !hidden {
			status.MissingBytes = missing()
		}
	}
}

// fetchWhenRoom is fetch for a member without a state, which can do nothing but wait if the disk is too small.
func (d *data) fetchWhenRoom(ctx context.Context, w fetchRequest) error {
	for {
		err := d.fetch(ctx, w)
		noRoom, tooLarge := errors.AsType[*snaptransfer.NoRoomError](err)
		if !tooLarge {
			return err
		}
		d.awaitRoom(ctx, noRoom, func() bool { return false })
		if ctx.Err() != nil {
			return err
		}
	}
}

// discardState ends a run because the member's outdated state takes the room that the current one needs. It says
// what the next start must know to fetch a snapshot without a state.
//
// Raft allows this: the log, with the member's term, its vote and every entry that it has acknowledged, stays, and the
// member is down until a snapshot replaces the state.
type discardState struct {
	Cluster  uint64        `json:"cluster"`
	Member   membership.ID `json:"member"`
	MinIndex uint64        `json:"min_index"`
	Sources  []string      `json:"sources"`
}

// Error implements error.
func (*discardState) Error() string {
	return "this member's outdated state takes the disk space that the cluster's state needs"
}

// mayDiscardState reports whether a snapshot would fit without this member's state, and the cluster can spare that
// state: a quorum of other voters is connected. Otherwise it might be needed to recover from a disaster.
func (ms *members) mayDiscardState(noRoom *snaptransfer.NoRoomError) bool {
	missing := noRoom.Missing(ms.env.FS, ms.data.stateDir())
	if missing == 0 || missing > ms.data.engine.Stats().DiskBytes {
		return false
	}
	voters, connected := ms.data.machine.ConfState().GetVoters(), 0
	for _, id := range voters {
		if _, ok := ms.mesh.ActiveSince(id); ok {
			connected++
		}
	}
	return connected > len(voters)/2
}

// planDiscard returns the error that makes this member replace its state by a snapshot that reaches minIndex.
func (ms *members) planDiscard(minIndex uint64) error {
	members := ms.data.machine.Members()
	plan := &discardState{Cluster: members.ClusterID(), Member: members.LocalID(), MinIndex: minIndex}
	for _, m := range ms.fetchSources() {
		plan.Sources = append(plan.Sources, m.PeerURLs...)
	}
	return plan
}

// markDiscarded durably marks the closed state as discarded. Installing a snapshot removes the mark with its directory.
func (d *data) markDiscarded(plan *discardState) error {
	text, err := json.Marshal(plan)
	if err == nil {
		err = storage.ReplaceFile(d.env.FS, d.env.FS.PathJoin(d.stateDir(), discardedFile), text)
	}
	if err != nil {
		return fmt.Errorf("discard the outdated state: %w%s", err, hintDisk(err))
	}
	return nil
}

// replaceDiscarded deletes the state if it is marked as discarded, and fetches a snapshot, which the caller installs.
// It may be interrupted at any point: the next start begins again.
func (d *data) replaceDiscarded(ctx context.Context) (fetched bool, err error) {
	path := d.env.FS.PathJoin(d.stateDir(), discardedFile)
	text, err := storage.ReadFile(d.env.FS, path)
	if err != nil || text == nil {
		return false, err
	}
	var plan discardState
	if err := json.Unmarshal(text, &plan); err != nil {
		return false, fmt.Errorf("read %s: %w", path, err)
	}
	if d.log, err = raftlog.Open(d.logOptions()); err != nil { // its lock keeps other processes out
		return false, err
	}
	d.env.Log.Warn("deleting this member's outdated state to make room: it serves nothing until it has a snapshot")
	if err := d.emptyStateDir(); err != nil {
		return false, fmt.Errorf("delete the outdated state: %w", err)
	}
	first, _ := d.log.Bounds()
	request := fetchRequest{
		local: plan.Member, cluster: plan.Cluster, log: d.log.ID(), minIndex: max(plan.MinIndex, first-1),
		sources: plan.Sources,
	}
	for {
		err := d.fetchWithLocalMember(ctx, request)
		if err == nil || errors.Is(err, replication.ErrRemoved) {
			return err == nil, err
		}
		d.env.Log.Warn("fetching a snapshot failed: trying again", "error", err.Error())
		if !ctxtime.Sleep(ctx, refetchPause) {
			return false, err
		}
	}
}

// emptyStateDir deletes everything in the directory of the state except the mark.
func (d *data) emptyStateDir() error {
	names, err := d.env.FS.List(d.stateDir())
	if err != nil {
		return err
	}
	for _, name := range names {
		if name == discardedFile {
			continue
		}
		if err := d.env.FS.RemoveAll(d.env.FS.PathJoin(d.stateDir(), name)); err != nil {
			return err
		}
	}
	return nil
}
