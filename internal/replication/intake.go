package replication

import (
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
)

const (
	// MaxPending bounds the proposals that wait for their result.
	MaxPending = 50_000
	// MaxPendingBytes bounds the encoded proposals that wait for their result, in bytes.
	MaxPendingBytes = 128 << 20
	// framingBytes is an upper bound on what a command needs besides its keys and values. A request this close to the
	// size limit is not shrunk to a delta, so that the limit applies to what the client sent.
	framingBytes = 4 << 10
)

// Proposal is a command or a membership change on its way into the log.
type Proposal struct {
	// ID is unique among the proposals of a run. It starts at a random number, so that an entry of an earlier run of
	// this member that is applied now matches no waiting proposal.
	ID       uint64
	Op       command.Op // what Encoded holds, so that it need not be decoded again; nil for a membership change
	Encoded  []byte     // written by command.AppendEncoded or, for a membership change, EncodeConfChange
	IsChange bool       // a membership change
	// RequiredTerm, unless it is 0, allows the proposal only while this member is the leader of that term.
	RequiredTerm uint64
	QueuedAt     time.Time
	Waiter       any // for the caller's use
}

// Matches reports whether a command of an entry is this proposal. Two members, or two runs of one member, could choose
// the same ID, although that is very improbable, and the command in the log is the one that must be applied.
func (p *Proposal) Matches(c command.Encoded) bool {
	return p.ID == c.ID && !p.IsChange && c.Equal(p.Encoded)
}

// Intake encodes commands and bounds how many wait for their result.
type Intake struct {
	machine         *state.Machine
	maxRequestBytes int

	lastID atomic.Uint64 // of a proposal
	count  atomic.Int64  // proposals that wait
	bytes  atomic.Int64  // their encoded commands
}

// NewIntake returns an Intake for a state machine. maxRequestBytes bounds one encoded command, and seed is a random number that
// identifies this run and its proposals.
func NewIntake(m *state.Machine, maxRequestBytes int, seed uint64) *Intake {
	in := &Intake{machine: m, maxRequestBytes: maxRequestBytes}
	in.lastID.Store(seed)
	return in
}

// Encode returns the proposal of a command. It may only be proposed in the given term; 0 allows any.
func (in *Intake) Encode(term uint64, op command.Op) (p Proposal, err error) {
	if !command.Supported(op, in.machine.Level()) {
		return p, ErrLevelTooLow
	}
	op = in.machine.Shrink(op, in.maxRequestBytes-framingBytes)
	id := in.lastID.Add(1)
	encoded, err := command.AppendEncoded(nil, command.Command{ID: id, Op: op})
	if err != nil {
		return p, err
	}
	// The limit applies to requests of clients. The commands of Keelson itself are bounded where they are built.
	if isClientRequest(op) && len(encoded) > in.maxRequestBytes {
		return p, ErrTooLarge
	}
	return Proposal{ID: id, Op: op, Encoded: encoded, RequiredTerm: term}, nil
}

// EncodeChange returns the proposal of a membership change. It may only be proposed in the given term; 0 allows any.
func (in *Intake) EncodeChange(term uint64, c command.MemberChange) (p Proposal, err error) {
	id := in.lastID.Add(1)
	encoded, err := EncodeConfChange(id, c)
	return Proposal{ID: id, Encoded: encoded, IsChange: true, RequiredTerm: term}, err
}

// Admit counts a proposal that begins to wait. It returns ErrTooManyRequests if there is no room. Otherwise the caller must call
// Release when the proposal has its answer.
func (in *Intake) Admit(p *Proposal) error {
	count, bytes := in.count.Add(1), in.bytes.Add(int64(len(p.Encoded)))
	if count > MaxPending || bytes > MaxPendingBytes {
		in.Release(p)
		return ErrTooManyRequests
	}
	return nil
}

// Release makes room for another proposal.
func (in *Intake) Release(p *Proposal) {
	in.count.Add(-1)
	in.bytes.Add(-int64(len(p.Encoded)))
}

// Pending returns how many proposals wait.
func (in *Intake) Pending() int { return int(in.count.Load()) }

// isClientRequest reports whether a command is the request of a client, unchanged.
func isClientRequest(op command.Op) bool {
	if a, ok := op.(command.Authenticated); ok {
		op = a.Op
	}
	_, ok := op.(proto.Message)
	return ok
}
