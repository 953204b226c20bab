// Package watch delivers the history of keys to any number of clients. A watcher is a cursor over history: a
// key range, filters, and the next revision it needs.
//
// # How events travel
//
// The Hub reads new history once for all watchers. When the store signals a change, the Hub reads the new
// events, matches each one against the watched ranges (watchers of the same range share one group and are
// matched once), and appends it to the queue of every stream with a matching watcher. The goroutine that
// applies commands does not take part in this.
//
// A watcher is detached from the Hub when it needs older history or when its stream does not keep up. The
// goroutine that sends to that client then reads history itself, at the client's pace, and attaches the
// watcher again when it has caught up with the Hub. (etcd calls these watchers unsynced, and the attached ones
// synced.) A slow client therefore slows down only itself: it receives the same events in the same
// order. The history that it reads counts against Stream.Memory, and has no stored records of keys that it does not watch.
//
// # Goroutines
//
// Hub.Run is one goroutine. Each stream has one sender, which calls Next; the other methods may be called from
// any goroutine. The package starts no goroutines.
//
// Run and Next only wait, for new revisions, for queued responses and for time. Hub.Distribute, Stream.Poll and
// Stream.Tick do the work. A simulation calls these three itself: without a clock, from a single goroutine, and with the
// same responses for the same calls.
//
// # Invariants
//
// Hub.pos is the revision up to which all events have been distributed. Everything that an attached watcher
// wants up to pos has been queued on its stream, and its next revision decides which later events it takes. A
// watcher is attached only if next > pos, which is checked under the Hub's mutex, and is detached only between
// two revisions. Together these rules exclude gaps, duplicates and split revisions.
//
// The Hub's mutex guards the range index, the state of every watcher and the queues. It is held only for short,
// in-memory work: never while reading history, encoding or sending.
//
// # Limits
//
// The limits are in options.go. The events queued on a stream are bounded in memory; older events stay in the
// store until the stream's sender reads them.
package watch
