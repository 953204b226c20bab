// Package catchup follows members that are catching up. A member fetches a snapshot, installs it, and replays the log
// after it. Its Status says how long that will take, or what is in the way. If the operator asks for it, the leader
// slows writes down for a member that replays too slowly (Pacer), but never for a read replica, which only measures
// how far it is behind (Lag). Package retention keeps the log for all of them.
//
// The package starts no goroutines and reads no clock.
package catchup
