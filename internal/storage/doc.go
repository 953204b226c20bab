// Package storage is an ordered key-value engine: Pebble without its write-ahead log. It owns the directory
// of the state and defines every key prefix in it (keys.go). Most values belong to other packages.
//
// # Durability
//
// A commit is atomic but not synced. Data becomes durable when a memtable is flushed, and memtables are
// flushed in the order in which they were filled. So the data that survives a crash is a prefix of the
// committed batches. The replicated commands are in the raft log, which is the only file that is synced per
// command; a second log here would double the written bytes and the syncs without any benefit. Before the
// raft log is truncated, GetDurable tells how far the durable prefix reaches.
//
// # Snapshots of other members
//
// The snapshot of another member's state is written to a directory beside the engine's. A Loader fills it, and
// CompleteSnapshot and InstallSnapshot replace the engine's directory with it, so that a crash leaves either the
// old state or the new one.
//
// # Simulations
//
// With Options.Memory the engine keeps its rows on a MemoryDisk instead of Pebble: without files, goroutines and
// randomness. Package storagetest has the tests that both must pass.
//
// # Other access
//
// ScanTables reads rows without snapshot isolation, faster than an iterator. Scratch provides temporary files
// for data that does not fit into memory. Reclaim frees the space of deleted rows sooner than Pebble would.
// Settle keeps compactions cheap where large records outweigh the others.
//
// # Goroutines
//
// With Pebble, Open, Flush, Close and Loader.Finish run the corresponding call of Pebble in a goroutine, so that a failing
// disk cannot block them forever. Pebble flushes and compacts in the background. An Engine may be used
// concurrently; a Batch or an Iter belongs to one goroutine at a time.
//
// # Failure
//
// The first error of background work, and the first error that Pebble considers fatal, is final: Failed is
// closed, Err returns the error, and Commit and Flush return it, too. A Commit that is already waiting for a
// flush inside Pebble may then never return, so nothing may wait for it without a limit. No data is lost, because
// acknowledged writes are in the raft log and are applied again at the next start: of the process or, if Close could release
// the directory, of an engine in the same process. A compaction that a diskspace.Guard defers is no failure.
//
// # Limits
//
// The sizes of keys and values are limited by the request limits of the API. Memory is limited by the sizes
// in options.go. A scratch file is created only if it leaves DiskReserve free on the disk. A Loader needs
// memory for one block and the index of one table.
package storage
