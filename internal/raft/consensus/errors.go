package consensus

import "errors"

// Reasons to refuse a member's connection, besides replication.ErrRemoved. The texts are etcd's where etcd has one.
var (
	// ErrUnknownMember means that this member does not know the other one, perhaps not yet, and follows a known leader.
	ErrUnknownMember = errors.New("error sender not found")
	// ErrDataLost means that a member has lost data that it had acknowledged: its data directory was wiped or
	// replaced by an older copy. It must not take part under its member ID again.
	ErrDataLost = errors.New("the member's data is older than the log it has acknowledged: its data directory was wiped or restored from an old copy")
	// ErrOtherHistory means that the logs of two members contradict each other. It does not say which one is wrong.
	ErrOtherHistory = errors.New("the logs of the two members contradict each other")
	// ErrDiverged means that a member's log contradicts that of a working quorum. It must not take part with it again.
	ErrDiverged = errors.New("the member's log contradicts the cluster's, " +
		"as after machines were restored from copies of different moments")
)
