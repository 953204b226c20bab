package server

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/raft/catchup"
	"github.com/keelson-db/keelson/internal/raft/snaptransfer"
	"github.com/keelson-db/keelson/internal/state/membership"
)

const (
	// holdInterval is how often the voters are told which log to keep for members that are catching up.
	holdInterval = time.Second
	// holdStartDelay is how long a member that starts waits for these reports before it truncates its log.
	holdStartDelay = 5 * time.Second
	// newMemberWait is how long a request for a snapshot waits until this member has applied that its sender was added.
	newMemberWait = 2 * time.Second
)

// holdLog regularly tells the voters which log the members need that catch up from this one: see package catchup.
func (ms *members) holdLog(ctx context.Context) error {
	for ctxtime.Sleep(ctx, holdInterval) {
		index, ok := ms.holds.Oldest(time.Now(), ms.replica.Status().Commit, ms.catchUpPeers())
		if sent, sending := ms.transfers.OldestIndex(); sending && (!ok || sent < index) {
			index, ok = sent, true
		}
		if ok {
			ms.reportHold(ctx, index)
		}
	}
	return nil
}

// catchUpPeers returns what this member knows about the others.
func (ms *members) catchUpPeers() (all []catchup.Peer) {
	members, progress := ms.data.machine.Members(), ms.replica.Progress()
	for _, m := range members.List() {
		if m.ID == members.LocalID() {
			continue
		}
		p := catchup.Peer{ID: uint64(m.ID)}
		if since, connected := ms.mesh.ActiveSince(p.ID); connected {
			p.Connected = since
			if known := progress[p.ID]; !known.NeedsSnapshot {
				p.Match = known.Match
			}
		}
		all = append(all, p)
	}
	return all
}

// reportHold makes this member and all voters keep the log after an entry.
func (ms *members) reportHold(ctx context.Context, index uint64) {
	members := ms.data.machine.Members()
	ms.replica.ReportSnapshotTransfer(uint64(members.LocalID()), index)
	ctx, cancel := context.WithTimeout(ctx, holdInterval)
	defer cancel()
	var asking sync.WaitGroup
	for _, m := range members.List() {
		if m.ID == members.LocalID() || m.Learner {
			continue
		}
		asking.Go(func() {
			if err := ms.mesh.HoldLog(ctx, uint64(m.ID), index); err != nil {
				ms.log.Debug("could not tell a voter to keep its log", "member", hex(uint64(m.ID)), "error", err.Error())
			}
		})
	}
	asking.Wait()
}

// prepareTransfer makes the voters keep the log from the current entry on before a new snapshot is sent. A snapshot from before
// its receiver was added would be useless, so it first waits for that.
func (ms *members) prepareTransfer(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if to, ok := snaptransfer.NewSnapshotFor(r); ok {
			ms.awaitMember(r.Context(), to)
			ms.reportHold(r.Context(), ms.replica.Status().Applied) // the snapshot is not older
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
