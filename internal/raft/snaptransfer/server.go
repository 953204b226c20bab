package snaptransfer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage"
)

// Path is the URL path of the server.
const Path = "/snapshot"

// Headers of requests and responses.
const (
	headerCluster = "X-Etcd-Cluster-Id"
	headerFrom    = "X-Server-From"          // member ID of the sender, in hexadecimal
	headerStream  = "X-Keelson-Copy-Version" // version of the frame format
	headerFormat  = "X-Keelson-State-Format"
	headerID      = "X-Keelson-Copy-Id"
	headerIndex   = "X-Keelson-Applied-Index"
	headerTerm    = "X-Keelson-Applied-Term"
	headerLevel   = "X-Keelson-Cluster-Level"
	headerBytes   = "X-Keelson-Copy-Bytes" // approximate size of the rows
	headerDisk    = "X-Keelson-Disk-Bytes" // approximate disk space of the snapshot
)

const (
	// maxSnapshots is how many snapshots are kept at a time (count). Each keeps the disk space of data that has
	// been replaced since.
	maxSnapshots = 3
	// maxSnapshotIdle is how long a snapshot is kept after its last request.
	maxSnapshotIdle = time.Minute
	// replaceableIdle is how long a snapshot must have been idle to be replaced by a new one when maxSnapshots are
	// kept.
	replaceableIdle = 10 * time.Second
	// frameTimeout is the time limit for sending or receiving one frame.
	frameTimeout = 30 * time.Second
	// retryAfterSeconds is the value of Retry-After (seconds).
	retryAfterSeconds = 1
)

// Options are the settings of a Server.
type Options struct {
	Cluster uint64 // requests from other clusters are refused
	// Engine is the engine of the state. Its files are sent to members that accept them. If it is nil, all get rows.
	Engine *storage.Engine
	// BytesPerSecond limits the compressed bytes that are sent per second to all members together. 0 means no
	// fixed limit: the server sends as fast as it can without delaying puts.
	BytesPerSecond int64
	// OnStart is called before a snapshot is taken, with the ID of the member that fetches it. The function that it returns
	// is called when the snapshot is closed, and arrived says whether the member has received it. OnStart may be nil.
	OnStart func(to uint64) (ended func(arrived bool))
	Log     *slog.Logger // nil discards the log
}

// Server sends snapshots of the state to other members.
type Server struct {
	machine    *state.Machine
	o          Options
	cluster    string
	limiter    rateLimiter
	frameBytes int // length of a frame (bytes)
	maxIdle    time.Duration
	wake       notify.Wakeup // tells Run that a snapshot has become idle

	mu        sync.Mutex // guards the following fields, and the last group of fields of each snapshot
	snapshots map[string]*snapshot
	closed    bool
}

// NewServer returns a Server for the state of m, to be registered at Path.
func NewServer(m *state.Machine, o Options) *Server {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.OnStart == nil {
		o.OnStart = func(uint64) func(bool) { return func(bool) {} }
	}
	return &Server{
		machine: m, o: o, cluster: strconv.FormatUint(o.Cluster, 16), limiter: rateLimiter{rate: o.BytesPerSecond},
		frameBytes: defaultFrameBytes, maxIdle: maxSnapshotIdle, wake: notify.NewWakeup(), snapshots: map[string]*snapshot{},
	}
}

// Run closes snapshots that no member fetches any more. When ctx is done, it closes all snapshots, and
// further requests are refused. The storage engine must stay open until Run returns.
func (s *Server) Run(ctx context.Context) error {
	timer := time.NewTimer(s.maxIdle)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return s.closeAll()
		case <-s.wake:
		case <-timer.C:
		}
		left, err := s.expire(time.Now(), s.maxIdle)
		if err != nil {
			return err
		}
		timer.Reset(left)
	}
}

// expire closes the snapshots that have been idle for the given time, and returns the time until the next
// check.
func (s *Server) expire(now time.Time, idle time.Duration) (left time.Duration, err error) {
	left = idle
	for _, v := range s.expired(now, idle, &left) {
		s.o.Log.Info("removing a snapshot of the state that no member fetches any more", "snapshot", v.id)
		err = errors.Join(err, v.close(false))
		v.token <- struct{}{} // waiting requests find that the snapshot is gone
	}
	return left, err
}

// expired removes and returns the snapshots that have been idle for the given time, and takes their tokens.
func (s *Server) expired(now time.Time, idle time.Duration, left *time.Duration) (old []*snapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, v := range s.snapshots {
		if v.stop != nil {
			continue
		}
		if rest := v.idleSince.Add(idle).Sub(now); rest > 0 {
			*left = min(*left, rest)
			continue
		}
		select {
		case <-v.token:
			delete(s.snapshots, id)
			old = append(old, v)
		default:
		}
	}
	return old
}

// closeAll interrupts all transfers and closes all snapshots.
func (s *Server) closeAll() error {
	var err error
	for _, v := range s.removeAll() {
		<-v.token
		err = errors.Join(err, v.close(false))
		v.token <- struct{}{}
	}
	return err
}

func (s *Server) removeAll() (all []*snapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, v := range s.snapshots {
		if v.stop != nil {
			v.stop()
		}
		all = append(all, v)
	}
	clear(s.snapshots)
	return all
}

// httpError is a response with an error status.
type httpError struct {
	status int
	text   string
}

func (r *httpError) Error() string { return r.text }

func newHTTPError(status int, format string, args ...any) *httpError {
	return &httpError{status, fmt.Sprintf(format, args...)}
}

// createSnapshot creates a snapshot of the current state for a member and takes its token for the caller. The function
// stop interrupts the caller's transfer.
func (s *Server) createSnapshot(to, least uint64, f form, stop func()) (*snapshot, error) {
	if at := s.machine.Applied().Index; at < least {
		return nil, newHTTPError(http.StatusServiceUnavailable, "this member has applied log entry %d, but %d is required", at, least)
	}
	v := newSnapshot(rand.Text())
	<-v.token
	if s.full() {
		if _, err := s.expire(time.Now(), replaceableIdle); err != nil {
			return nil, err
		}
	}
	if err := s.register(v, stop); err != nil {
		return nil, err
	}
	ended := s.o.OnStart(to)
	c, err := s.openContent(f)
	if err != nil {
		ended(false)
		s.unregister(v)
		return nil, err
	}
	v.content, v.onClose = c, ended
	return v, nil
}

func (s *Server) full() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.snapshots) >= maxSnapshots
}

// register registers a snapshot, if there is room for it.
func (s *Server) register(v *snapshot, stop func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return newHTTPError(http.StatusServiceUnavailable, "this member is stopping")
	}
	if len(s.snapshots) >= maxSnapshots {
		return newHTTPError(http.StatusServiceUnavailable, "this member is already sending %d snapshots", len(s.snapshots))
	}
	v.stop = stop
	s.snapshots[v.id] = v
	return nil
}

// unregister removes a snapshot and returns its token, so that waiting requests find that it is gone.
func (s *Server) unregister(v *snapshot) {
	s.mu.Lock()
	delete(s.snapshots, v.id)
	v.stop = nil
	s.mu.Unlock()
	v.token <- struct{}{}
}

// acquire takes the token of a snapshot. If an earlier request still has the token, it is interrupted: its connection
// is broken, which the server has not detected yet.
func (s *Server) acquire(ctx context.Context, id string, stop func()) (*snapshot, error) {
	v := s.interrupt(id)
	if v == nil {
		return nil, newHTTPError(http.StatusGone, "the snapshot %.40q no longer exists", id)
	}
	select {
	case <-v.token:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.snapshots[id] != v {
		v.token <- struct{}{}
		return nil, newHTTPError(http.StatusGone, "the snapshot %.40q no longer exists", id)
	}
	v.stop = stop
	return v, nil
}

// interrupt returns a snapshot and interrupts its current transfer.
func (s *Server) interrupt(id string) *snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.snapshots[id]
	if v != nil && v.stop != nil {
		v.stop()
	}
	return v
}

// release returns the token of a snapshot. The snapshot is kept, so that the transfer can be resumed.
func (s *Server) release(v *snapshot) error {
	err := v.closeIterator()
	s.mu.Lock()
	v.stop, v.idleSince = nil, time.Now()
	s.mu.Unlock()
	v.token <- struct{}{}
	s.wake.Wake()
	return err
}
