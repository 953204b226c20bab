// Package replica replicates commands: it puts them into one order with the other members and applies them to the state
// machine. Its Replica implements replication.Replica, and adds what only a cluster has: ChangeMembership, TransferLeader
// and Progress.
//
// Package consensus takes all decisions. This package carries them out: it passes what happens to the core, and what the
// core wants to the disk, the state machine, the other members and the callers.
//
// Package peer owns the connections to the other members. It takes outgoing messages from an Outbox, passes incoming
// ones to Receive and reports connections with Connected and Disconnected. CheckGreeting checks the Greeting with
// which a member begins each connection.
//
// # Goroutines
//
// The server starts three goroutines, once each. Each owns one thing:
//
//	Run        the core; it never waits for a write or for the state machine       loop.go
//	RunAppend  the tail of the raft log: one synced write per batch, the only      append.go
//	           wait for a disk
//	RunApply   the write side of the state machine; it answers the callers         apply.go
//
// They exchange values through mailboxes that never block the sender. A new command wakes Run only if Run can propose it:
// on a busy leader, waking it for every command would be most of its work. Requests about other members, such as
// CheckGreeting and CompactableIndex, wait for Run.
//
// # Invariants
//
// Every call of Propose and ChangeMembership returns: with the result, or with an error that says whether the command can
// still take effect (package replication). Package consensus lists the invariants of replication.
//
// # Limits
//
// Package replication bounds the waiting proposals; further ones fail with ErrTooManyRequests.
// MaxOutboxMessages and MaxOutboxBytes bound what is sent to other members; messages above these limits are dropped, as if
// the network had lost them.
package replica
