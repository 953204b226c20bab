package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/raft/consensus"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// Receive passes messages of a member that CheckGreeting has accepted to Run and takes ownership of them. It never
// blocks. It has no limit of its own: raft bounds what the members have in flight.
func (r *Replica) Receive(from uint64, messages []*raftpb.Message) {
	r.report(func(now time.Time) { r.core.Receive(now, from, messages) })
}

// Connected reports that new connections to a member are established. Messages in flight on earlier ones are lost.
func (r *Replica) Connected(id uint64) {
	r.report(func(now time.Time) { r.core.Connected(now, id) })
}

// Disconnected reports that the connection to a member broke. dead means that its address refuses new connections:
// its process has probably exited.
func (r *Replica) Disconnected(id uint64, dead bool) {
	r.report(func(now time.Time) { r.core.Disconnected(now, id, dead) })
}

// Greeting returns what this member sends about itself.
func (r *Replica) Greeting() Greeting { return r.core.Greeting() }

// Mark identifies a log entry in a Greeting.
type Mark = consensus.Mark

// CheckGreeting checks the greeting of another member. If it returns an error, no message of that member may be
// passed to Receive. If the two logs contradict each other, it waits for up to two election timeouts to learn whether
// the cluster is on this member's side.
func (r *Replica) CheckGreeting(g Greeting) error {
	conflict := r.askError(func() error { return r.core.CompareLogs(g) })
	if conflict != nil {
		if !r.confirmedByQuorum() {
			return conflict
		}
		conflict = r.askError(func() error { return r.core.CompareLogs(g) })
	}
	if err := r.askError(func() error { return r.core.CheckGreeting(g) }); err != nil {
		return err
	}
	// A member whose data directory was never recorded here shares no past with this cluster. It may be the only one
	// that has kept its data while the others began anew, so it is not told to give it up.
	known, _ := r.machine.Members().Get(membership.ID(g.From))
	if errors.Is(conflict, ErrOtherHistory) && known.Incarnation == g.Incarnation {
		return fmt.Errorf("%w (its log is committed up to entry %d of term %d)",
			ErrDiverged, g.Committed.Index, g.Committed.Term)
	}
	return conflict
}

// askError is ask for a function that returns an error.
func (r *Replica) askError(f func() error) error {
	err := replication.ErrStopped
	r.ask(func(time.Time) { err = f() })
	return err
}

// confirmedByQuorum reports whether this member has applied everything that the cluster had committed before the call.
func (r *Replica) confirmedByQuorum() bool {
	if r.opts.LeaseReads {
		// A machine that is restored with its memory still believes in the read lease that it had.
		time.Sleep(r.opts.Election)
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.opts.Election)
	defer cancel()
	return r.LinearizableReadNotify(ctx) == nil
}
