// Package backup backs up a cluster continuously and restores it to any point in time.
//
// An Archiver copies the entries of the raft log into a blob.Store as soon as they are applied, at most once a second, and
// from time to time a base: all rows of the state after one entry. Restore builds a member's data from the newest base
// before the requested time or revision and applies the entries that follow.
//
// # Objects
//
// docs/internals/formats.md specifies them. Their names alone tell what can be restored, so nothing else has to be kept consistent:
// bases and the log (object.go), heartbeats of an idle cluster (heartbeat.go), marks of damaged objects (damage.go) and proofs.
//
// # Lives
//
// All objects of one life of a cluster share a prefix, its History. A cluster that is founded again has another one. If the
// log of the cluster diverges from the backup, because a database, a disk or a recovery went back, the members begin a new life
// (life.go). The old one is not touched, and ChooseLife finds it by a time.
//
// # Health
//
// Status is computed when it is requested, from the applied index and the last index that a restore with this member's keys
// reaches (status.go). That index comes from looks at the store (survey.go, keys.go) and from this member's own uploads. A look
// that disproves an upload wins.
//
// # One member writes
//
// Every member runs an Archiver, and one of them writes (writer.go). If the backup is behind, and nothing is added to it for as long
// as a member's turn takes, that member begins to write: a dead or cut off one is replaced without an election. Two writers do no
// harm. They store the same committed entries under names that say which, and objects are never replaced. The one with the later
// turn stops when it sees objects of the other.
//
// A read replica has the first turn only while it offers to write, which it does every second while it keeps up (turns.go). One that
// is dead, behind or without the store therefore delays no other member.
//
// If objects are missing, damaged or need a key that is gone, the writer continues the log where it breaks off, or stores a new base.
// Most looks list only new objects, so it notices the loss of an older one within a minute, or within seconds if someone requests
// the status.
//
// # Invariants
//
// Only applied entries are stored, so all of them are committed. Within a life, two entries with the same index and term are equal;
// a chain of objects is valid if each continues at the index and the term where the one before it ends.
//
// # Proofs
//
// A Verifier on the active member restores the backup now and then into a scratch directory, and compares its hash with that of
// the running cluster. An object records each success, so that all members know it, also after a restart.
//
// # Goroutines
//
// Archiver.Run looks at the store in the caller's goroutine, and starts one that reads the applied index. On the member that writes,
// one goroutine each uploads the log, stores a base, stores heartbeats, and merges and removes objects, so that the log never
// waits for anything else. Verifier.Run and Archiver.RunOffers run in the caller's goroutine.
//
// # Limits
//
// Memory: the entries of one object (maxLogObjectBytes, or one entry if that is larger), and some MiB for compression. An
// Archiver reads the log and a snapshot of the state and makes no request wait. While the store does not accept
// anything, the raft log is kept up to a limit (package retention). Above it, the log is truncated; afterwards a new base is
// necessary, and the time between cannot be restored.
package backup
