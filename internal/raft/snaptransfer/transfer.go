package snaptransfer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/raft/catchup"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/storage"
)

const (
	// maxUvarint is the maximum size of a length in a row (bytes).
	maxUvarint = binary.MaxVarintLen64
	// maxErrorBytes is how much of an error response is read (bytes).
	maxErrorBytes = 1 << 10
	// engineCacheBytes and engineMemTableBytes are the cache and memtable sizes of the storage engine that receives the
	// snapshot (bytes). They are small, because complete tables are written and almost nothing is read.
	engineCacheBytes    = 1 << 20
	engineMemTableBytes = 1 << 20
	// releaseTimeout is the time limit for telling the source that its snapshot is no longer needed.
	releaseTimeout = 2 * time.Second
)

// errNoResponse reports that the source accepts connections but does not respond; the next source is tried at once.
var errNoResponse = errors.New("it does not respond")

// errOtherCluster reports that the source belongs to another cluster.
var errOtherCluster = errors.New("it belongs to another cluster")

// transfer is the transfer of one snapshot from one source.
type transfer struct {
	client  *http.Client
	source  string
	o       FetchOptions
	form    form
	decoder frameDecoder

	info          snapshotInfo // empty until the first response
	received      totals
	engine        *storage.Engine
	builder       *state.Builder                // nil if files are received
	files         *storage.FileCopy             // nil if rows are received
	add           func(key, value []byte) error // of one of them
	released      bool                          // the source was told that its snapshot is no longer needed
	reported      time.Time
	estimator     catchup.Estimator
	estimated     time.Time
	diskCheckedAt uint64 // received bytes at the last check of the free disk space
}

// snapshotInfo describes the snapshot of a source, from the response headers.
type snapshotInfo struct {
	id          string
	applied     state.Position
	bytes, disk int64
	files       bool
}

// connect requests the part of the snapshot that is missing, and reads it until the last frame or an error.
// After an error that wraps errRetryable, the transfer can be resumed.
func (t *transfer) connect(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	unheard := time.AfterFunc(t.o.responseTimeout, func() { cancel(fmt.Errorf("%w within %v", errNoResponse, t.o.responseTimeout)) })
	defer unheard.Stop()
	resp, err := t.request(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{Got1xxResponse: func(int, textproto.MIMEHeader) error {
		unheard.Reset(checkpointTimeout)
		return nil
	}}), http.MethodGet)
	unheard.Stop()
	switch {
	case errors.Is(context.Cause(ctx), errNoResponse):
		return context.Cause(ctx)
	case err != nil:
		return fmt.Errorf("%w: %w", errRetryable, errors.Join(err, context.Cause(ctx)))
	}
	defer resp.Body.Close() // the body has been read as far as it is needed
	if err := t.checkResponse(resp); err != nil {
		return err
	}
	watch := time.AfterFunc(frameTimeout, func() { cancel(fmt.Errorf("nothing was received for %v", frameTimeout)) })
	defer watch.Stop()
	for {
		watch.Reset(frameTimeout)
		raw, last, err := t.decoder.next(resp.Body)
		switch {
		case err != nil:
			return errors.Join(err, context.Cause(ctx))
		case last != nil:
			return t.compareTotals(last)
		}
		received := t.received
		received.add(0, raw) // before it is written: a vfs.File may change what it is given
		rows, err := eachRow(raw, t.add)
		if err != nil {
			return err
		}
		received.rows += rows
		t.received = received
		t.report()
		if err := t.checkDiskSpace(); err != nil {
			return err
		}
	}
}

// request sends a request for the snapshot.
func (t *transfer) request(ctx context.Context, method string) (*http.Response, error) {
	q := url.Values{}
	if t.info.id == "" {
		q.Set("min", strconv.FormatUint(t.o.MinIndex, 10))
		switch t.form {
		case asFiles:
			q.Set("files", strconv.FormatUint(storage.FileFormat, 10))
		case asLiveRows:
			q.Set("history", "0")
		}
	} else {
		q.Set("id", t.info.id)
		q.Set("frame", strconv.FormatUint(t.received.frames, 10))
	}
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(t.source, "/")+Path+"?"+q.Encode(), nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set(headerCluster, strconv.FormatUint(t.o.Cluster, 16))
	req.Header.Set(headerFrom, strconv.FormatUint(uint64(t.o.Local), 16))
	req.Header.Set("Accept-Encoding", "identity")
	return t.client.Do(req)
}

// checkResponse checks the headers of a response. For the first response it also prepares the storage engine.
func (t *transfer) checkResponse(resp *http.Response) error {
	if resp.StatusCode != http.StatusOK {
		return t.responseError(resp)
	}
	if got, want := resp.Header.Get(headerCluster), strconv.FormatUint(t.o.Cluster, 16); got != want {
		return fmt.Errorf("%w: its cluster ID is %.40q, this member's is %q", errOtherCluster, got, want)
	}
	offer, err := parseSnapshotInfo(resp.Header)
	if err != nil {
		return err
	}
	if t.info.id != "" {
		if offer != t.info {
			return fmt.Errorf("%w: it resumes with another snapshot", errInvalidSnapshot)
		}
		return nil
	}
	t.info = offer
	if offer.files && t.form != asFiles {
		return fmt.Errorf("%w: it has version %d, which was not requested", errInvalidSnapshot, filesVersion)
	}
	if offer.applied.Index < t.o.MinIndex {
		return fmt.Errorf("its snapshot has log entry %d applied, but %d is required", offer.applied.Index, t.o.MinIndex)
	}
	if err := t.prepare(offer.disk); err != nil {
		return err
	}
	t.o.Progress.Total.Store(offer.bytes)
	t.o.Logger.Info("fetching a snapshot of the state", "from", t.source, "bytes", offer.bytes, "index", offer.applied.Index)
	t.reported, t.estimated = time.Now(), time.Now()
	t.estimator.Observe(t.estimated, uint64(offer.bytes))
	return nil
}

// responseError converts an error response into an error.
func (t *transfer) responseError(resp *http.Response) error {
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxErrorBytes))
	if err != nil {
		return fmt.Errorf("%w: %w", errRetryable, err)
	}
	why := fmt.Errorf("it responds with %s: %q", resp.Status, strings.TrimSpace(string(text)))
	switch resp.StatusCode {
	case http.StatusPreconditionFailed:
		return fmt.Errorf("%w: %w", errOtherCluster, why)
	case http.StatusServiceUnavailable:
		// The source asks to retry later.
		return fmt.Errorf("%w: %w", errRetryable, why)
	}
	return why
}

func parseSnapshotInfo(h http.Header) (o snapshotInfo, err error) {
	number := func(name string, bits int) (n uint64) {
		n, bad := strconv.ParseUint(h.Get(name), 10, bits)
		if bad != nil && err == nil {
			err = fmt.Errorf("%w: its header %s is %.40q", errInvalidSnapshot, name, h.Get(name))
		}
		return n
	}
	o.id = h.Get(headerID)
	o.applied = state.Position{Index: number(headerIndex, 64), Term: number(headerTerm, 64)}
	o.bytes, o.disk = int64(number(headerBytes, 63)), int64(number(headerDisk, 63))
	stream, format, level := number(headerStream, 64), number(headerFormat, 64), number(headerLevel, 64)
	o.files = stream == filesVersion
	switch {
	case err != nil:
		return o, err
	case o.id == "":
		return o, fmt.Errorf("%w: it has no ID", errInvalidSnapshot)
	case stream != streamVersion && !o.files:
		return o, fmt.Errorf("its snapshots have version %d, but this release supports only versions up to %d", stream, filesVersion)
	case level > command.Level:
		return o, fmt.Errorf("its cluster has feature level %d, but this release supports only level %d: start a release that is as new as that of the other members", level, command.Level)
	case format != state.TransferFormat:
		return o, fmt.Errorf("its state has format %d, but this release supports only format %d", format, state.TransferFormat)
	}
	return o, nil
}

// prepare checks the free disk space and creates an empty storage engine, or a directory for the files of one.
func (t *transfer) prepare(disk int64) error {
	if err := storage.DiscardSnapshot(t.o.FS, t.o.Dir); err != nil {
		return err
	}
	if err := t.form.checkSpace(t.o, disk); err != nil {
		return err
	}
	var err error
	if t.info.files {
		t.files, err = storage.NewFileCopy(t.o.FS, storage.SnapshotBuildDir(t.o.Dir))
		t.add = t.files.Add
		return err
	}
	if err := t.openEngine(); err != nil {
		return err
	}
	t.builder, err = state.NewBuilder(t.engine)
	t.add = t.builder.Add
	return err
}

func (t *transfer) openEngine() (err error) {
	t.engine, err = storage.Open(smallEngine(storage.Options{FS: t.o.FS, Dir: storage.SnapshotBuildDir(t.o.Dir), Logger: t.o.Logger}))
	return err
}

// compareTotals compares the received totals with those of the source.
func (t *transfer) compareTotals(sent *totals) error {
	if t.received.rows != sent.rows || t.received.bytes != sent.bytes || t.received.crc != sent.crc {
		return fmt.Errorf("%w: received %d rows, %d bytes, checksum %08x; the source has sent %d rows, %d bytes, checksum %08x", errInvalidSnapshot,
			t.received.rows, t.received.bytes, t.received.crc, sent.rows, sent.bytes, sent.crc)
	}
	return nil
}

// finish turns the received rows into a state and makes it available for the next start.
func (t *transfer) finish() (p state.Position, err error) {
	if t.files != nil {
		p, err = t.adoptFiles()
	} else {
		p, err = t.builder.Finish(t.o.Local, t.o.Cluster, t.o.Log)
	}
	if err != nil {
		return p, err
	}
	if p != t.info.applied {
		return p, fmt.Errorf("%w: its last log entry is %d of term %d, but %d of term %d was announced", errInvalidSnapshot,
			p.Index, p.Term, t.info.applied.Index, t.info.applied.Term)
	}
	if err := t.closeEngine(); err != nil {
		return p, err
	}
	if err := storage.CompleteSnapshot(t.o.FS, t.o.Dir); err != nil {
		return p, err
	}
	t.files = nil
	return p, nil
}

// releaseSource tells the source that the snapshot is no longer needed. If that fails, the source removes it after
// maxSnapshotIdle.
func (t *transfer) releaseSource(ctx context.Context) {
	if t.info.id == "" || t.released {
		return
	}
	t.released = true
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	resp, err := t.request(ctx, http.MethodDelete)
	if err == nil {
		err = resp.Body.Close()
	}
	if err != nil {
		t.o.Logger.Info("could not tell the source that its snapshot is no longer needed", "source", t.source, "err", err)
	}
}

func (t *transfer) closeEngine() error {
	if t.engine == nil {
		return nil
	}
	e := t.engine
	t.engine = nil
	return e.Close()
}

// close notifies the source and removes an incomplete snapshot.
func (t *transfer) close(ctx context.Context) error {
	t.releaseSource(ctx)
	var err error
	switch {
	case t.files != nil:
		err = t.files.Close()
	case t.engine == nil:
		return nil
	case t.builder != nil:
		err = t.builder.Abort()
	}
	return errors.Join(err, t.closeEngine(), storage.DiscardSnapshot(t.o.FS, t.o.Dir))
}

// report updates the progress and logs it regularly.
func (t *transfer) report() {
	t.o.Progress.Done.Store(int64(t.received.bytes))
	if time.Since(t.estimated) < estimateInterval {
		return
	}
	t.estimated = time.Now()
	status := t.estimator.Observe(t.estimated, uint64(max(0, t.info.bytes-int64(t.received.bytes))))
	t.o.Progress.Status.Store(&status)
	if time.Since(t.reported) >= reportInterval {
		t.reported = time.Now()
		t.o.Logger.Info("fetching a snapshot of the state", "from", t.source, "bytes", t.received.bytes, "of about", t.info.bytes,
			"estimate", status.TimeLeft())
	}
}
