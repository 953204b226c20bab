package replication

import (
	"context"
	"fmt"
	"time"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
)

const (
	// RequestTimeout is how long a request waits; two election timeouts are added to it.
	RequestTimeout = 5 * time.Second
	// StateStallTimeouts is how many election timeouts a write to the state's files may take before health checks fail.
	// It is generous because reads and writes continue beside such a write for a while.
	StateStallTimeouts = 10
)

// Replica orders commands consistently with the other servers and applies them to this server's state.
type Replica interface {
	// Propose submits a command and waits until this server has applied it. The error says whether the command can
	// still take effect (errors.go); an error of the command itself is in the Result.
	Propose(ctx context.Context, op command.Op) (state.Result, error)
	// ProposeInTerm is Propose for a decision that this server makes as the leader of a term, such as the expiry of a
	// lease. Once that term has ended, the command is refused with ErrNotLeader. Term 0 allows any term and leader.
	ProposeInTerm(ctx context.Context, term uint64, op command.Op) (state.Result, error)
	// LinearizableReadNotify waits until this server has applied everything that any server acknowledged before the
	// call.
	LinearizableReadNotify(ctx context.Context) error
	// ProposeNotify and ReadNotify are Propose and LinearizableReadNotify without waiting: w gets the answer. After an
	// error, it gets none.
	ProposeNotify(op command.Op, w Waiter) (Waiting, error)
	ReadNotify(w Waiter) (Waiting, error)
	// CanReadNow reports whether a read is linearizable without waiting.
	CanReadNow() bool

	// Status returns the current status without blocking.
	Status() Status
	// LeaderChanged returns a channel that is closed when this server sees another leader, and when it has itself
	// become able to act as the leader by applying an entry of its own term.
	LeaderChanged() <-chan struct{}
	// Stalled returns an error if this server cannot make progress because a disk or the state machine is stuck.
	Stalled() error

	// RefuseQueued fails all waiting reads and the commands that are not in any log yet. A stopping server calls it
	// while its clients are still connected, so that they can retry on another server.
	RefuseQueued()
	// StepDown lets another server lead, before this one stops.
	StepDown(ctx context.Context) error
}

// Status is a server's view of the replication.
type Status struct {
	ID      uint64
	Leader  uint64 // 0 if none is known
	Term    uint64
	Commit  uint64
	Applied uint64
	Role    string // in raft's terms: StateLeader, StateFollower, ...
	Pending int    // proposals waiting for their result
	CutOff  bool   // this member is a read replica that answers with ErrCutOff
}

// StateStalled returns an error if a write to the state's files has taken too long.
func StateStalled(took, election time.Duration) error {
	if took > StateStallTimeouts*election {
		return fmt.Errorf("a write to the state's files has taken %v so far: the disk does not respond",
			took.Round(time.Millisecond))
	}
	return nil
}
