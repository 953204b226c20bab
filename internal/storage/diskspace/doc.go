// Package diskspace keeps a member running on a disk that fills up. A Guard measures the free space, holds a reserve, and
// wraps the file system, so that the raft log and the storage engine never see a write fail for lack of space.
//
// The free space determines the Level. At Short, everything optional gives way; at Full, a member that the cluster
// cannot do without refuses writes that need space. The packages above act on the level: this package only reports it.
//
// A write that finds no space is treated by its kind:
//
//   - An essential write releases a part of the reserve and is repeated. Without a reserve it waits until there is space.
//   - A compaction of the storage engine fails with ErrDeferred, which frees its output. The next one begins after a pause.
//   - A write to a temporary file fails, already at Short.
//
// A sync that fails is never repeated, because the content of the file is unknown afterwards.
//
// # Goroutines
//
// The package starts none. The server runs Guard.Run; all other methods may be called from any goroutine.
//
// # Limits
//
// Before Run is called, a write waits for startPatience at most. After Run has returned, it does not wait.
package diskspace
