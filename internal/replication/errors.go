package replication

import "errors"

// Errors after which a command may or may not take effect: it was proposed and its outcome is unknown. Reads end with
// ErrTimeout and ErrStopped, too.
var (
	ErrTimeout           = errors.New("request timed out")
	ErrTimeoutLeaderFail = errors.New("request timed out, possibly due to previous leader failure")
	ErrStopped           = errors.New("server stopped")
	// ErrCanceled means that the caller's context was canceled after the command was proposed.
	ErrCanceled = errors.New("request canceled")
)

// Errors after which a command is in no log and never will be, so that the client can send it again. Context errors
// belong here: a Replica returns one only for a command that was not proposed.
var (
	ErrTooManyRequests = errors.New("too many requests are waiting")
	ErrTooLarge        = errors.New("request is too large")
	// ErrNotProposed means that no leader accepted the command in time.
	ErrNotProposed = errors.New("request timed out before a leader accepted it")
	// ErrStopping means that this member is stopping and has not proposed the command.
	ErrStopping = errors.New("server is stopping")
	// ErrNotLeader means that only the leader can do this, and this member does not lead.
	ErrNotLeader = errors.New("not leader")
	// ErrCutOff means that this member is a read replica that reaches no leader. Reads end with it, too.
	ErrCutOff = errors.New("this read replica is cut off from the leader")
	// ErrLevelTooLow means that the release of at least one member does not support the command yet.
	ErrLevelTooLow = errors.New("not every member runs a release that supports this request yet: " +
		"finish the upgrade of the cluster and try again")
)

// ErrRemoved means that the member was removed from the member list and has to stop for good. The text is etcd's.
var ErrRemoved = errors.New("the member has been permanently removed from the cluster")
