package server

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/raft/catchup"
	"github.com/keelson-db/keelson/internal/raft/snaptransfer"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// ErrSnapshotFetched ends a run because a snapshot of the state was fetched. The next Open installs it.
var ErrSnapshotFetched = errors.New("a snapshot was fetched and will be installed by a restart")

const (
	// maxJoinFetches is how many snapshots a new member fetches until one contains it (count), and joinPause the time
	// between two: the source may not have applied yet that the member was added.
	maxJoinFetches = 20
	joinPause      = 500 * time.Millisecond
	// newMemberWait is how long a request for a snapshot waits until this member has applied that its sender was added.
	newMemberWait = 2 * time.Second
)

// completedTransfer is a snapshot that was fetched. The run that fetched it ends, and the next run records it in its
// metrics.
type completedTransfer struct {
	from string // member ID
	took time.Duration
}

// record adds the transfer to the metrics. c may be nil.
func (c *completedTransfer) record(m metrics.SnapshotTransfer) {
	if c != nil {
		m.Success.WithLabelValues(c.from).Inc()
		m.Duration.WithLabelValues(c.from).Observe(c.took.Seconds())
	}
}

// awaitReceiver makes a request for a new snapshot wait until its sender is a member here. A snapshot from before it
// was added would be useless to it.
func (ms *members) awaitReceiver(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if to, ok := snaptransfer.NewSnapshotFor(r); ok {
			ms.awaitMember(r.Context(), to)
		}
		next.ServeHTTP(w, r)
	})
}

// awaitMember waits up to newMemberWait until a member is known, or known to be removed.
func (ms *members) awaitMember(ctx context.Context, id membership.ID) {
	members, timeout := ms.data.machine.Members(), time.After(newMemberWait)
	for {
		changed := members.Changed()
		if _, known := members.Get(id); known || members.Removed(id) {
			return
		}
		select {
		case <-changed:
		case <-timeout:
			return
		case <-ctx.Done():
			return
		}
	}
}

// beginTransfer implements snaptransfer.Options.OnStart.
func (ms *members) beginTransfer(to uint64) (ended func(arrived bool)) {
	held, counted := ms.retention.BeginTransfer(to), ms.countTransfer(to)
	return func(arrived bool) {
		held(arrived)
		counted(arrived)
	}
}

// countTransfer records in the metrics that a member begins to fetch a snapshot. The returned function records the end.
// IDs of unknown members are ignored.
func (ms *members) countTransfer(to uint64) (ended func(arrived bool)) {
	if _, known := ms.data.machine.Members().Get(membership.ID(to)); !known {
		return func(bool) {}
	}
	sent, name, began := ms.metrics.Network.SnapshotSend, hex(to), time.Now()
	sent.Inflight.WithLabelValues(name).Inc()
	return func(arrived bool) {
		sent.Inflight.WithLabelValues(name).Dec()
		if !arrived {
			sent.Failures.WithLabelValues(name).Inc()
			return
		}
		sent.Success.WithLabelValues(name).Inc()
		sent.Duration.WithLabelValues(name).Observe(time.Since(began).Seconds())
	}
}

// fetchRequest describes the snapshot to fetch.
type fetchRequest struct {
	local    membership.ID
	cluster  uint64
	log      uint64 // ID of the raft log that continues the snapshot
	minIndex uint64 // minimum applied index
	sources  []string
	outpaced bool // the member has not caught up since its last snapshot
}

// catchUp fetches a snapshot when the leader reports that its log no longer has the entries that this member needs. It
// then returns ErrSnapshotFetched, or a *discardState if the member's own state has to make room first.
func (ms *members) catchUp(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ms.replica.SnapshotNotify():
		}
		behind := ms.replica.NeededSnapshot()
		reached := func() bool { return ms.replica.Status().Applied >= behind.Index }
		if reached() {
			continue // another leader's log went back far enough
		}
		ms.log.Warn("this member has fallen behind the leader's raft log: fetching a snapshot, and serving its present data until then",
			"leader", hex(behind.From), "index", behind.Index, "applied", ms.replica.Status().Applied)
		err := ms.fetchState(ctx, behind.Index)
		noRoom, tooLarge := errors.AsType[*snaptransfer.NoRoomError](err)
		switch {
		case err == nil:
			return ErrSnapshotFetched
		case ctx.Err() != nil:
			return nil
		case tooLarge && ms.mayDiscardState(noRoom):
			return ms.planDiscard(behind.Index)
		case tooLarge:
			ms.data.awaitRoom(ctx, noRoom, reached)
		default:
			ms.log.Warn("fetching a snapshot failed: trying again when the leader asks for it", "error", err.Error())
		}
	}
}

// fetchState fetches a snapshot from one of the other members. If all fail, the error joins theirs.
func (ms *members) fetchState(ctx context.Context, least uint64) error {
	members, received := ms.data.machine.Members(), ms.metrics.Network.SnapshotReceive
	request := fetchRequest{
		local: members.LocalID(), cluster: members.ClusterID(), log: ms.data.log.ID(), minIndex: least,
		outpaced: ms.data.installed && !ms.hasCaughtUp() && !members.LocalIsReplica(),
	}
	if request.outpaced {
		ms.env.reportObstacle(catchup.Status{Phase: catchup.Fetching, Outpaced: true})
	}
	var failures error
	for _, m := range ms.fetchSources() {
		from, start := hex(uint64(m.ID)), time.Now()
		request.sources = m.PeerURLs
		received.Inflight.WithLabelValues(from).Inc()
		err := ms.data.fetch(ctx, request)
		received.Inflight.WithLabelValues(from).Dec()
		if err == nil {
			ms.lastTransfer = &completedTransfer{from: from, took: time.Since(start)}
			return nil
		}
		if ctx.Err() != nil {
			return err
		}
		received.Failures.WithLabelValues(from).Inc()
		failures = errors.Join(failures, err)
	}
	return cmp.Or(failures, errors.New("fetch a snapshot: there is no other member to fetch it from"))
}

// fetchSources returns the other voters in the order in which they are tried: followers first, to spare the leader, and
// members without a connection last.
func (ms *members) fetchSources() []membership.Member {
	members, leader := ms.data.machine.Members(), ms.replica.Status().Leader
	local := members.LocalID()
	var first, leading, absent []membership.Member
	if _, ok := members.Get(membership.ID(leader)); !ok && leader != 0 {
		// It has joined while this member was down.
		leading = append(leading, membership.Member{ID: membership.ID(leader), PeerURLs: []string{"http://" + reverseAddress(leader)}})
	}
	for _, m := range members.List() {
		_, connected := ms.mesh.ActiveSince(uint64(m.ID))
		switch {
		case m.ID == local, m.Learner:
		case !connected:
			absent = append(absent, m)
		case uint64(m.ID) == leader:
			leading = append(leading, m)
		default:
			first = append(first, m)
		}
	}
	return slices.Concat(first, leading, absent)
}

// fetch fetches a snapshot into the directory beside the state.
func (d *data) fetch(ctx context.Context, w fetchRequest) error {
	progress := new(snaptransfer.Progress)
	ended := d.reportTransferProgress(progress, w.outpaced)
	_, err := snaptransfer.Fetch(ctx, d.peers.client, w.sources, snaptransfer.FetchOptions{
		FS: d.env.FS, Dir: d.stateDir(), Cluster: w.cluster, Local: w.local, Log: w.log, MinIndex: w.minIndex,
		Files: true, RowBytes: maxRowBytes(d.config), Progress: progress, Logger: d.env.Log,
	})
	ended(err)
	return err
}

// maxRowBytes returns the maximum size of a row in a snapshot (bytes). The limit for requests may be higher on other
// members.
func maxRowBytes(c *config.Config) int {
	return max(snaptransfer.DefaultRowBytes, 2*int(c.MaxRequestBytes))
}
