package backup

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/state/membership"
)

const (
	// offerInterval is the time between two offers of a read replica to write the backup, and offerLife how long one counts.
	offerInterval, offerLife = time.Second, 3 * time.Second
	// maxReplicaLag is how far behind the cluster a read replica may be while it writes the backup. One that keeps up reports up
	// to a second and a round trip.
	maxReplicaLag = 2 * time.Second
	// offerPause is how long a read replica that had to withdraw its offer must keep up before it offers again.
	offerPause = time.Minute
)

// Turns is the order in which the members write the backup in one store. It is safe for concurrent use, and its zero value is ready.
type Turns struct {
	mu     sync.Mutex
	offers map[membership.ID]time.Time
}

// Offer records that a read replica offers to write the backup.
func (t *Turns) Offer(replica membership.ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.offers == nil {
		t.offers = map[membership.ID]time.Time{}
	}
	t.offers[replica] = time.Now()
}

// preferred returns the lowest ID of the read replicas whose offers count; 0 if there is none.
func (t *Turns) preferred() (first membership.ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.offers, func(_ membership.ID, at time.Time) bool { return time.Since(at) > offerLife })
	for id := range t.offers {
		first = min(id, cmp.Or(first, id))
	}
	return first
}

// Of returns how many members should rather write the backup than one. A read replica that offers it comes first, then the
// followers in the order of their IDs, the leader, and all others.
func (t *Turns) Of(self, leader membership.ID, members []membership.Member) (turn int) {
	preferred := t.preferred()
	rank := func(m membership.Member) int {
		switch {
		case m.Replica && m.ID == preferred:
			return -1
		case m.Learner:
			return 2
		case m.ID == leader:
			return 1
		}
		return 0
	}
	own := 0
	for _, m := range members {
		if m.ID == self {
			own = rank(m)
		}
	}
	for _, m := range members {
		if cmp.Or(cmp.Compare(rank(m), own), cmp.Compare(m.ID, self)) < 0 {
			turn++
		}
	}
	return turn
}

// RunOffers offers that this read replica writes the backup, whenever it can and no replica before it does, until the context is done.
// announce passes an offer to the Turns of the other members.
func (a *Archiver) RunOffers(ctx context.Context, turns *Turns, self membership.ID, announce func(context.Context)) {
	var offered bool
	var withdrawn time.Time
	var announcing sync.WaitGroup
	defer announcing.Wait()
	for range ctxtime.Ticks(ctx, offerInterval) {
		if !a.canTakeOver() {
			if offered {
				withdrawn = time.Now()
			}
			continue
		}
		if first := turns.preferred(); time.Since(withdrawn) < offerPause || first != 0 && first < self {
			continue
		}
		offered = true
		turns.Offer(self)
		announcing.Go(func() {
			limited, cancel := context.WithTimeout(ctx, offerInterval)
			defer cancel()
			announce(limited)
		})
	}
}

// canTakeOver reports whether this member keeps up with the cluster, reads the store, and has the log from where the backup ends.
func (a *Archiver) canTakeOver() bool {
	s := a.health.Status()
	if a.replicaLag() > maxReplicaLag || s.Problem != nil || s.Seen.IsZero() {
		return false
	}
	if s.Stored == 0 || s.Stored >= a.o.Machine.Applied().Index {
		return true
	}
	_, err := a.o.Log.Term(s.Stored)
	return err == nil
}

func (a *Archiver) replicaLag() time.Duration {
	if a.o.ReplicaLag == nil {
		return 0
	}
	return a.o.ReplicaLag()
}

// Status returns what is known about the store. It may be called at any time. A read replica that is behind does not know what the
// backup lacks, so there the backup counts as behind since the last moment that is known to be in it.
func (a *Archiver) Status() Status {
	s := a.health.Status()
	lag := a.replicaLag()
	if lag <= maxReplicaLag {
		return s
	}
	since := time.Now().Add(-lag)
	if seen := a.survey.Load(); seen != nil {
		since = latest(since, seen.usable.Until())
	}
	if time.Since(since) > s.Lag() {
		s.BehindSince = since
	}
	return s
}
