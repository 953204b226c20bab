// Package raftlog stores raft's entries and hard state durably. It implements raft.Storage.
//
// The log consists of fixed-size segment files. They are filled with zeros before their first use and recycled
// afterwards, so an append changes only data blocks, and its single fdatasync does not wait for the file
// system's journal. One Append is one batch: entries and hard state are written with one write and one sync,
// and after a crash a batch is either complete or absent. docs/internals/formats.md specifies the format,
// docs/internals/crash-safety.md explains why no acknowledged data is lost.
//
// # Goroutines
//
// The package starts none. Append and Close are called by one goroutine, the appender. The raft.Storage
// methods, Compact, EvictEntries, SetSnapshot and Size may be called from any goroutine at the same time. Run, if the caller
// starts it, prepares the next segment; without it the append that needs a new segment does this work. Reset
// must not run at the same time as any other call.
//
// # Invariants
//
// Entries are contiguous, from prefix.Index+1 to the last one. A batch is written only after all batches in
// earlier segments are durable. Durable bytes of a segment are never overwritten. A failed write or sync is
// final: the content of the disk is unknown from then on, and every later append returns that error. Only one
// Log can be open on a directory: Open, OpenReadOnly and Create take its lock and Close releases it.
//
// # Limits
//
// A segment has at most MaxSegmentSize bytes, a batch at most MaxBatchBytes. Up to Options.CacheBytes of recent
// entries stay in memory, older ones are read from their file. The position of each entry that is not compacted
// takes 24 bytes of memory. Within one process the lock identifies a directory by its path, so it does not
// notice two spellings of the same path; other processes are locked out with any spelling.
package raftlog
