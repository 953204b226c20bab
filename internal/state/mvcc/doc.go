// Package mvcc is the multi-version store: revisions, ranges, the reads and writes of transactions, history
// and compaction.
//
// Records are stored in the engine by key, newest version first. A record is the encoded mvccpb.KeyValue, so
// a range copies records into the response without decoding them. A second table, the revision index, lists
// the change at each position, so history is read in order and the cost of a compaction depends on what it
// removes, not on what is stored.
//
// A large record is stored under its position instead, with a reference under its key (large.go). Open and GC do not
// read it.
//
// The metadata of live keys is also in memory: a copy-on-write B+tree of Items that counts the keys under
// each node. It answers counts, limits, compares and the lookup of the previous version without the engine.
// Ranges at the current revision iterate over it and read only values from the engine. An engine snapshot per
// reader was rejected: opening one costs several microseconds, and counting with it costs a scan of the whole
// range.
//
// Recent changes are in a ring of Events, each encoded once in the form that watchers receive. An Item leads
// to its Event while that is in the ring, so recent records are read from memory. The changes of an
// unpublished group are always in memory, so the engine's batch need not be readable.
//
// Repeated reads use two caches: the encoded records of leaves that were read before (leafcache.go), and indexes
// of older revisions that were requested repeatedly, made from the current index by undoing history
// (oldindex.go). Both cache immutable data and need no invalidation.
//
// Goroutines. The package starts none. One goroutine writes (Begin to Publish), any number read, one calls
// GC, and any may call TrimHistory. A reader loads one atomic pointer to a published state, which is immutable,
// and holds no lock that the writer needs.
//
// Physical compaction. GC must not remove rows that an open View can read. Views register in the current generation, a
// reader count. After a compaction is published, GC begins a new generation and waits until the older ones
// have no readers. Later views cannot read what the compaction removes. A view that is never closed therefore
// blocks physical compaction, and nothing else. The Rest of a large result reads a snapshot of the engine instead.
//
// History for people. GC passes what it removes on to package archive, where nothing of etcd's API reads it. A HistoryView from
// Store.History reads both, from one snapshot of the engine, and therefore does not block GC.
//
// Invariants. Each command that changes keys increases the revision by one. All changes of a command share
// its revision and are ordered by sub-revision. Rows at or after the compact revision are never removed.
//
// Limits. The index needs about 70 bytes of memory per key, plus the key. Options bounds the ring and the
// cached records. There are at most maxOldIndexes indexes of older revisions, with at most maxUndoneChanges
// changes each. One revision has fewer than 2^31 changes.
package mvcc
