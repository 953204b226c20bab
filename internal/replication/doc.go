// Package replication is the contract of a replicated log, and the code that its two implementations share: package
// replica, which uses raft, and package sqlreplica, which uses a SQL database.
//
// The rest of a server sees a Replica. Package replicationtest checks the contract against both implementations. What
// only a raft cluster has, such as membership changes, leadership transfers and the progress of followers, is not part
// of it.
//
// # For implementations
//
// An Intake encodes commands and limits how many may wait. A Caller ensures that a request is answered exactly once,
// even if it is cancelled at the same moment. Apply applies log entries to the state machine, and an Applier measures
// how long that takes.
//
// The package starts no goroutines.
package replication
