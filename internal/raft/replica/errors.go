package replica

import (
	"errors"

	"github.com/keelson-db/keelson/internal/raft/consensus"
)

// ErrBadLeaderTransferee means that leadership cannot be transferred to a member that is not a voter.
var ErrBadLeaderTransferee = errors.New("bad leader transferee")

// ErrLogMismatch means that a raft log does not continue a state: one of them has lost its end, or is from another
// time.
var ErrLogMismatch = errors.New("they do not belong together; move both aside, then restore them from the same backup")

// Reasons to refuse a member's connection; package consensus describes them.
var (
	ErrUnknownMember = consensus.ErrUnknownMember
	ErrDataLost      = consensus.ErrDataLost
	ErrOtherHistory  = consensus.ErrOtherHistory
	ErrDiverged      = consensus.ErrDiverged
)
