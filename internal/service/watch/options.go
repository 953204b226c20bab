package watch

import (
	"errors"
	"math"
	"time"
)

// Limits. A stream that exceeds DefaultStreamEvents or DefaultStreamBytes is not refused: its watchers are
// detached and read history later.
const (
	// DefaultStreamEvents is how many events may wait in the queue of one stream (count).
	DefaultStreamEvents = 8192
	// DefaultStreamBytes is how many bytes of events may wait in the queue of one stream (bytes, estimated).
	DefaultStreamBytes = 8 << 20
	// maxResponseEvents is how many events, and therefore at most how many revisions, are combined in one
	// response (count). A single revision is never split, even if it has more events.
	maxResponseEvents = 1000
	// maxResponseBytes is the size from which on a response takes no further revision (bytes, estimated).
	maxResponseBytes = 1 << 20
	// maxPendingReplies is how many answers to requests may be pending on one stream before WaitCapacity blocks
	// (count).
	maxPendingReplies = 64
	// maxWatchers is how many watchers one stream may hold (count).
	maxWatchers = 1 << 20
	// distributeEvents is how many events the Hub reads and distributes at a time while it holds its mutex (count).
	distributeEvents = 256
	// minReadEvents and maxReadEvents bound one read of history for watchers that are behind (count).
	minReadEvents, maxReadEvents = 8, maxResponseEvents
	// firstReadEvents is the size of a stream's first read, before the size of its events is known (count).
	firstReadEvents = 32
	// readTargetBytes is the size after which one such read takes no further revision (bytes).
	readTargetBytes = 1 << 20
	// laggingBytes is the size of a stream's queue from which Options.QueueBytes applies to it (bytes, estimated).
	laggingBytes = 256 << 10
	// readTargetMatches is the intended number of matches in one such read, summed over all watchers of the
	// stream (count).
	readTargetMatches = 2 * DefaultStreamEvents
	// nextMaxResponses and nextMaxBytes limit what one call of Next returns (count; bytes, estimated). With higher
	// limits the mutex is taken less often, but returned responses no longer count towards the stream's limits.
	nextMaxResponses, nextMaxBytes = maxSpareItems, 64 << 10
	// responsesPerCatchUp is how many responses a stream sends before it reads history again for its watchers that
	// are behind (count).
	responsesPerCatchUp = 16
	// maxSpareItems and maxSpareEvents bound the items, and the events per item, that a stream keeps for reuse (count).
	maxSpareItems, maxSpareEvents = 128, 64

	// DefaultProgressInterval is the time between two progress notices if none is configured.
	DefaultProgressInterval = 10 * time.Minute
	// MinProgressInterval is the shortest time between two progress notices.
	MinProgressInterval = 100 * time.Millisecond
	// progressJitter limits the random part of a progress interval to 1/progressJitter of the interval.
	progressJitter = 10
)

// Reasons for refusing a watcher, with etcd's texts where etcd has one. The client reads them in the response's
// Reason; the stream stays usable.
const (
	reasonCompacted  = "etcdserver: mvcc: required revision has been compacted"
	reasonEmptyRange = "mvcc: watcher range is empty"
	reasonDuplicate  = "mvcc: duplicate watch ID provided on the WatchStream"
	reasonTooMany    = "keelson: too many watchers on one stream"
)

// Errors that end a stream.
var (
	// ErrClosed reports that the stream was closed by its owner.
	ErrClosed = errors.New("watch stream is closed")
	// ErrStopped reports that the Hub no longer runs, because the server is stopping.
	ErrStopped = errors.New("watch hub is stopped")
)

// Options are the settings of a Hub; zero values select the defaults.
type Options struct {
	// StreamEvents and StreamBytes limit the queue of one stream.
	StreamEvents int
	StreamBytes  int64
	// QueueBytes limits the queues of all streams together: above it, every stream that lags is detached. 0 means no limit.
	QueueBytes int64
	// Seed determines the shape of the range index and the jitter of progress notices.
	Seed uint64
}

func (o Options) withDefaults() Options {
	if o.StreamEvents <= 0 {
		o.StreamEvents = DefaultStreamEvents
	}
	if o.StreamBytes <= 0 {
		o.StreamBytes = DefaultStreamBytes
	}
	if o.QueueBytes <= 0 {
		o.QueueBytes = math.MaxInt64
	}
	return o
}
