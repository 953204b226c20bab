package server

import (
	"context"
	"encoding/binary"
	"fmt"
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
		for _, replicas := range []bool{false, true} {
			index, ok := ms.holdsOf(replicas).Oldest(time.Now(), ms.replica.Status().Commit, ms.catchUpPeers(replicas))
			sent, sending := ms.transfers.OldestIndex(func(to uint64) bool { return ms.isReplica(to) == replicas })
			if sending && (!ok || sent < index) {
				index, ok = sent, true
			}
			if ok {
				ms.reportHold(ctx, index, replicas)
			}
		}
	}
	return nil
}

// holdsOf returns the holds of the read replicas, or those of all other members.
func (ms *members) holdsOf(replicas bool) *catchup.Holds {
	if replicas {
		return &ms.replicaHolds
	}
	return &ms.holds
}

// snapshotDelivered records that a member has received a snapshot that reaches up to index.
func (ms *members) snapshotDelivered(now time.Time, to, index uint64) {
	ms.holdsOf(ms.isReplica(to)).Delivered(now, to, index)
}

// pinLog handles a peer.RequestPinLog.
func (ms *members) pinLog(body []byte) error {
	if len(body) != 8 {
		return fmt.Errorf("a request to keep the log with %d bytes", len(body))
	}
	ms.pins.Add(time.Now(), binary.BigEndian.Uint64(body))
	return nil
}

// replicaNeeds returns the indexes after which read replicas need the log of this member.
func (ms *members) replicaNeeds() []uint64 {
	now := time.Now()
	indexes := ms.pins.Indexes(now)
	for _, p := range ms.replica.Progress() {
		if p.Replica && p.NeedsLog(now) {
			indexes = append(indexes, p.Match)
		}
	}
	return indexes
}

// catchUpPeers returns what this member knows about the read replicas, or about all other members.
func (ms *members) catchUpPeers(replicas bool) (all []catchup.Peer) {
	members, progress := ms.data.machine.Members(), ms.replica.Progress()
	for _, m := range members.List() {
		if m.ID == members.LocalID() || m.Replica != replicas {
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

// reportHold makes this member and all voters keep the log after an entry, for a read replica or for another member.
func (ms *members) reportHold(ctx context.Context, index uint64, replica bool) {
	members, tell := ms.data.machine.Members(), ms.mesh.HoldLog
	if replica {
		ms.pins.Add(time.Now(), index)
		tell = ms.mesh.PinLog
	} else {
		ms.replica.ReportSnapshotTransfer(uint64(members.LocalID()), index)
	}
	ctx, cancel := context.WithTimeout(ctx, holdInterval)
	defer cancel()
	var asking sync.WaitGroup
	for _, m := range members.List() {
		if m.ID == members.LocalID() || m.Learner {
			continue
		}
		asking.Go(func() {
			if err := tell(ctx, uint64(m.ID), index); err != nil {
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
			ms.reportHold(r.Context(), ms.replica.Status().Applied, ms.isReplica(uint64(to))) // the snapshot is not older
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
