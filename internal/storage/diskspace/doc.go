// Package diskspace keeps a member running on a disk that fills up. A Guard measures the free space, holds a reserve,
// and wraps the file system, so that the raft log and the storage engine never see a write fail for lack of space.
//
// The free space determines the Level. At Short, the member removes optional files; at Full, a member that the cluster
// cannot do without refuses writes that need space. This package only reports the level, and the packages above it act
// on it.
//
// What happens to a write that finds no space depends on the kind of file:
//
//   - An essential write releases part of the reserve and is retried. Once the reserve is used up, it waits for space.
//   - A compaction of the storage engine fails with ErrDeferred, which frees its output. The next one begins after a
//     pause.
//   - A write to a temporary file fails, and does so as soon as the level is Short.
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
