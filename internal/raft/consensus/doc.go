// Package consensus decides what a member of the cluster does: it puts commands into one order with raft.
//
// Core is a state machine that one goroutine steps. Each event is a method with the time at which it happened: a tick, a
// proposal, a read, messages of another member, a finished write. Advance then returns Effects: what to write, to send, to
// apply and to answer. Package replica carries events and effects between the core and the goroutines, the disk and the
// network of a server. A simulator does the same in one loop.
//
// # From Propose to the result
//
//	Core.Propose            queues a command                                       proposals.go
//	Core.Advance: propose   makes one raft entry of all queued commands            proposals.go
//	Effects.Appends         the entry is written, on every member                  advance.go
//	Effects.Applies         a quorum has it: it is applied, and clients get        apply.go
//	                        their results
//
// On a follower raft sends the entry to the leader, which adds its commands to an entry of its own (queueForwarded in
// receive.go). The follower answers its clients when it has applied that entry itself.
//
// # Batching
//
// All queued commands become one raft entry, but only while no append of entries is under way. So the command of a single
// client is proposed at once, and under load a batch is what arrived during the last sync. Commands that followers forward
// to the leader join its batch. A leader that waits only for its own disk proposes its next batch when the other members
// have committed the last one; under load it then delays the next batch slightly, so that clients that are just receiving
// their results can join it (batchdelay.go).
//
// A follower acknowledges an entry once, and not again when it learns that the entry is committed (lastack.go). It
// forwards commands that arrive together in one message.
//
// # Linearizable reads
//
// A read waits until a quorum has confirmed the leader and this member has applied the leader's commit index. One ReadIndex
// round serves all reads that have arrived since the last one (readindex.go, docs/internals/decisions/consensus.md).
//
// # Leadership
//
// An election timeout starts elections (election.go). Two mechanisms are faster. A follower that detects that the leader's
// process has exited starts an election without waiting for the timeout. A leader whose log falls behind what the others
// have committed transfers leadership, and one whose log is stalled stops sending heartbeats (stepdown.go). A member becomes
// leader only by winning a vote.
//
// # Members that are behind
//
// Raft never carries a snapshot. A member that would get one is notified (Effects.NeededSnapshot) and fetches the state
// itself, by a snapshot transfer. Package retention decides how much of the log is kept for others.
//
// # Read replicas
//
// To raft a read replica is a learner. The leader sends it fewer and larger messages (feed.go), and one that is cut off
// refuses what needs a leader (readreplica.go).
//
// # Determinism
//
// The package has no clock, goroutine, channel or lock, and Config.Seed decides all random choices. The same events have the
// same effects. Raft draws election timeouts from a random source of the process, which decides nothing here: the core
// counts them itself and passes ticks to raft only while it leads.
//
// # Invariants
//
// They are checked while the member runs, also in production (package invariant).
//
// Every proposal is answered once: with its result when its command is applied and visible, or with an error that says
// whether the command can still take effect (package replication). Only a command that is certainly in no log may be proposed
// again.
//
// Entries are applied in the order of the log, without gaps, and only after they are durable on a quorum. The term and the
// commit index never decrease. A change of the commit index alone is not written, unless it commits a membership change
// (hold.go): a restarted member learns the index again from the leader, and it is written with the next entries.
//
// Whatever a member has sent to another one (a vote, a term, an acknowledged entry) was durable before: such messages are
// part of the Append that writes it. A member that comes back without it is refused (greeting.go), so no election and no
// commit relies on lost data. Members whose logs contradict each other exchange no messages (history.go).
//
// Raft and the state have the same voters.
//
// # Limits
//
// MaxForwardedBytes and MaxPendingChanges bound what waits for a leader. Above these limits, what another member has
// forwarded is dropped, as if the network had lost it. A proposal or linearizable read that has waited for RequestTimeout
// plus two election timeouts ends with ErrTimeout, and a proposal that no leader has accepted by then with ErrNotProposed.
package consensus
