package snaptransfer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/raft/catchup"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
)

const (
	// maxRounds is how often every source is tried before Fetch fails (count).
	maxRounds = 3
	// maxAttempts is the number of consecutive requests without a received frame after which the next source is
	// tried (count).
	maxAttempts = 4
	// retryPause is the time before a source is tried again.
	retryPause = time.Second
	// responseTimeout is the time limit for the headers of a response. A member that is suspended or has lost its
	// state accepts connections but does not respond.
	responseTimeout = 5 * time.Second
	// checkpointTimeout takes its place once the source has said that it prepares its files.
	checkpointTimeout = 2 * time.Minute
	// DefaultRowBytes is the default of FetchOptions.RowBytes (bytes).
	DefaultRowBytes = 64 << 20
	// reportInterval is the time between two log lines about the progress.
	reportInterval = 5 * time.Second
	// estimateInterval is the time between two estimates of the remaining time.
	estimateInterval = 250 * time.Millisecond
)

// FetchOptions are the settings of Fetch.
type FetchOptions struct {
	FS  vfs.FS
	Dir string // the directory of the member's state; the snapshot is stored in storage.SnapshotReadyDir(Dir)

	Cluster  uint64
	Local    membership.ID // the member that fetches the snapshot
	Log      uint64        // ID of the member's raft log
	MinIndex uint64        // the minimum applied index of the snapshot

	Files    bool // accept the files of the source's engine instead of its rows
	RowBytes int  // maximum size of a row (bytes); 0 selects DefaultRowBytes
	Progress *Progress
	Logger   *slog.Logger // nil discards the log

	retryPause, responseTimeout time.Duration // 0 selects the constants
}

// Progress is the progress of a Fetch. It may be read concurrently.
type Progress struct {
	Done  atomic.Int64 // received bytes, uncompressed
	Total atomic.Int64 // approximate size of the snapshot (bytes); 0 while it is unknown
	// Status is nil until there is a rate to estimate from.
	Status atomic.Pointer[catchup.Status]
}

// Fetch fetches a snapshot from one of the sources, which are base URLs of peer ports, and stores it where
// the next start adopts it. It tries the sources in turn. It fails if no source has delivered a complete
// snapshot after several rounds, with a *NoRoomError if the disk is too small, or if all sources belong to another
// cluster. The client must not have a timeout. Fetch does not change the state in Dir, which may be in use.
// Only one Fetch per Dir may run at a time.
func Fetch(ctx context.Context, client *http.Client, sources []string, o FetchOptions) (state.Position, error) {
	if o.RowBytes == 0 {
		o.RowBytes = DefaultRowBytes
	}
	if o.retryPause == 0 {
		o.retryPause = retryPause
	}
	if o.responseTimeout == 0 {
		o.responseTimeout = responseTimeout
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Progress == nil {
		o.Progress = new(Progress)
	}
	failed := errors.New("there is no source")
	for round := range maxRounds {
		if round > 0 && !ctxtime.Sleep(ctx, o.retryPause) {
			break
		}
		foreign := 0
		for _, source := range sources {
			p, err := fetchWhatFits(ctx, client, source, o)
			if err == nil {
				return p, nil
			}
			failed = fmt.Errorf("from %s: %w", source, err)
			if errors.Is(err, storage.ErrDiskSpace) || ctx.Err() != nil {
				return state.Position{}, fmt.Errorf("fetch a snapshot of the state %w", failed)
			}
			o.Logger.Warn("could not fetch a snapshot of the state", "from", source, "err", err)
			if errors.Is(err, errOtherCluster) {
				foreign++
			}
		}
		if foreign == len(sources) {
			break
		}
	}
	return state.Position{}, fmt.Errorf("fetch a snapshot of the state %w", failed)
}

// fetchWhatFits fetches a snapshot from one source, in the first form for which the disk has room.
func fetchWhatFits(ctx context.Context, client *http.Client, source string, o FetchOptions) (state.Position, error) {
	forms := []form{asFiles, asRows}
	if !o.Files {
		forms = forms[1:]
	}
	for _, f := range forms {
		if f.checkSpace(o, 0) != nil {
			break // the disk is short already, so the source is spared the work of an offer
		}
		p, err := fetchFrom(ctx, client, source, f, o)
		if !errors.Is(err, storage.ErrDiskSpace) {
			return p, err
		}
	}
	o.Logger.Warn("disk space is short: asking for the state without its history", "from", source)
	return fetchFrom(ctx, client, source, asLiveRows, o)
}

// fetchFrom fetches a snapshot from one source, over as many connections as necessary.
func fetchFrom(
	ctx context.Context, client *http.Client, source string, f form, o FetchOptions,
) (_ state.Position, err error) {
	t := &transfer{client: client, source: source, o: o, form: f}
	t.decoder.limit = o.RowBytes + defaultFrameBytes + 2*maxUvarint
	defer func() {
		if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
			err = errors.Join(t.ranOutOfSpace(), err)
		}
		err = errors.Join(err, t.close(ctx))
	}()
	o.Progress.Done.Store(0)
	o.Progress.Total.Store(0)
	o.Progress.Status.Store(nil)
	t.estimator.Phase = catchup.Fetching
	for left := maxAttempts; ; {
		before := t.received.frames
		err := t.connect(ctx)
		if err == nil {
			break
		}
		if !errors.Is(err, errRetryable) || ctx.Err() != nil {
			return state.Position{}, err
		}
		if left--; t.received.frames > before {
			left = maxAttempts - 1
		}
		if left == 0 {
			return state.Position{}, err
		}
		o.Logger.Info("fetching a snapshot of the state was interrupted; resuming", "from", source, "frames", t.received.frames, "err", err)
		if !ctxtime.Sleep(ctx, o.retryPause) {
			return state.Position{}, context.Cause(ctx)
		}
	}
	t.releaseSource(ctx) // checking the files takes a while
	p, err := t.finish()
	if err != nil {
		return state.Position{}, err
	}
	o.Logger.Info("fetched a snapshot of the state", "from", source, "files", t.info.files, "rows", t.received.rows, "bytes", t.received.bytes, "index", p.Index)
	return p, nil
}
