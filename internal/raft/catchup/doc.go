// Package catchup follows members that are catching up: it decides which part of the raft log the cluster keeps for them and
// by how much it slows down for them if the operator asks for that (Pacer), and estimates how long they will take.
//
// A member catches up in three phases. It fetches a snapshot, installs it, and replays the log after it. Any voter may become
// the leader meanwhile, so all of them keep that log. The member that knows what is needed tells them once a second: the source
// of the snapshot in the first two phases, and the leader in the third (Holds). A voter keeps the log for a minute after the last
// such report, which covers the change from one phase or leader to the next.
//
// Read replicas never slow the cluster down, and less log is kept for them (Pins). Each knows how far it is behind (Lag).
//
// The package starts no goroutines and reads no clock.
package catchup
