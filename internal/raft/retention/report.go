package retention

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/raft/consensus"
	"github.com/keelson-db/keelson/internal/raft/peer"
	"github.com/keelson-db/keelson/internal/state/membership"
)

const (
	// reportInterval is the time between two reports of a hold, and the time limit for one.
	reportInterval = time.Second
	// maxInstallTime is how long the log is held for a member that has received a snapshot and has not connected since.
	// It verifies the snapshot and starts on it meanwhile.
	maxInstallTime = 15 * time.Minute
)

// transfer is a snapshot that this member sends, or has sent.
type transfer struct {
	to, index uint64
	delivered time.Time // zero while it is under way
}

// BeginTransfer makes all voters hold the log for a member that fetches a snapshot from this one. Call it before the
// snapshot is taken, and ended when the transfer is over.
func (k *Keeper) BeginTransfer(to uint64) (ended func(arrived bool)) {
	t := &transfer{to: to, index: k.o.Raft.Status().Applied}
	k.report(context.Background(), k.holderOf(to), t.index)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.transfers = append(k.transfers, t)
	return func(arrived bool) {
		k.mu.Lock()
		defer k.mu.Unlock()
		t.delivered = time.Now()
		if !arrived {
			k.transfers = slices.DeleteFunc(k.transfers, func(other *transfer) bool { return other == t })
		}
	}
}

// Run reports the holds of the members that catch up from this one, until ctx is done.
func (k *Keeper) Run(ctx context.Context) error {
	var before map[uint64]consensus.Progress
	var commits [2]uint64 // the commit index two rounds ago, and one round ago
	for range ctxtime.Ticks(ctx, reportInterval) {
		needs := map[Holder][]uint64{}
		for _, t := range k.openTransfers() {
			needs[k.holderOf(t.to)] = append(needs[k.holderOf(t.to)], t.index)
		}
		led := k.o.Raft.Progress()
		for id, p := range led {
			// Time says who is behind, because entries differ in size by a factor of a million. A member that has not
			// advanced is not reported, so the holds of a stalled one expire.
			if p.Match < commits[0] && p.Match > before[id].Match {
				needs[k.holderOf(id)] = append(needs[k.holderOf(id)], p.Match)
			}
		}
		before, commits = led, [2]uint64{commits[1], k.o.Raft.Status().Commit}
		for holder, indexes := range needs {
			k.report(ctx, holder, slices.Min(indexes))
		}
	}
	return nil
}

// openTransfers forgets the transfers whose receivers have started on their snapshot or are gone, and returns the rest.
func (k *Keeper) openTransfers() []*transfer {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.transfers = slices.DeleteFunc(k.transfers, func(t *transfer) bool {
		if t.delivered.IsZero() {
			return false
		}
		_, member := k.o.Members.Get(membership.ID(t.to))
		since, connected := k.o.Peers.ActiveSince(t.to)
		restarted := connected && since.After(t.delivered)
		return restarted || !member || time.Since(t.delivered) > maxInstallTime
	})
	return slices.Clone(k.transfers)
}

// holderOf returns as what a member holds the log while it catches up.
func (k *Keeper) holderOf(id uint64) Holder {
	if k.o.Members.IsReplica(membership.ID(id)) {
		return Replica
	}
	return CatchingUp
}

// report adds a hold here and on all voters. On the wire, the kind of the request names the holder.
func (k *Keeper) report(ctx context.Context, holder Holder, index uint64) {
	k.table.Add(Hold{holder, index, time.Now().Add(ReportTime)})
	kind := peer.RequestReportTransfer
	if holder == Replica {
		kind = peer.RequestPinLog
	}
	ctx, cancel := context.WithTimeout(ctx, reportInterval)
	defer cancel()
	var asking sync.WaitGroup
	for _, m := range k.o.Members.List() {
		if m.ID == k.o.Members.LocalID() || m.Learner {
			continue
		}
		asking.Go(func() {
			// A voter that misses this report gets the next one.
			_, _ = k.o.Peers.Request(ctx, uint64(m.ID), kind, binary.BigEndian.AppendUint64(nil, index))
		})
	}
	asking.Wait()
}

// HandleReport adds the hold that another member reports with peer.RequestReportTransfer or peer.RequestPinLog.
func (k *Keeper) HandleReport(kind peer.RequestKind, body []byte) error {
	if len(body) != 8 {
		return fmt.Errorf("a request to keep the log with %d bytes", len(body))
	}
	holder := CatchingUp
	if kind == peer.RequestPinLog {
		holder = Replica
	}
	k.table.Add(Hold{holder, binary.BigEndian.Uint64(body), time.Now().Add(ReportTime)})
	return nil
}
