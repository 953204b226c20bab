package snaptransfer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// ServeHTTP handles the requests to Path.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(headerCluster, s.cluster)
	err := s.serve(w, r)
	var no *httpError
	switch {
	case err == nil:
	case errors.As(err, &no):
		if no.status == http.StatusServiceUnavailable {
			w.Header().Set("Retry-After", strconv.Itoa(retryAfterSeconds))
		}
		http.Error(w, no.text, no.status)
	case errors.Is(err, errSendIncomplete):
		s.o.Log.Info("the connection of a snapshot transfer was closed", "to", r.RemoteAddr, "err", err)
	default:
		// The receiver notices that the last frame is missing.
		s.o.Log.Warn("could not read the state for a snapshot transfer", "to", r.RemoteAddr, "err", err)
	}
}

// errSendIncomplete reports that a frame could not be sent, for a reason other than reading the state.
var errSendIncomplete = errors.New("the snapshot was not sent completely")

// query holds the parameters of a request.
type query struct {
	from     uint64 // member ID of the sender; 0 if unknown
	id       string // ID of the snapshot; empty for a new one
	frames   uint64 // number of received frames, without the last one
	minIndex uint64
	files    uint64 // the storage.FileFormat that the sender accepts; 0 for none
	live     bool   // the sender has no room for the history
}

func parseQuery(values url.Values, from string) (q query, err error) {
	q.id, q.live = values.Get("id"), values.Get("history") == "0"
	for name, n := range map[string]*uint64{"frame": &q.frames, "min": &q.minIndex, "files": &q.files} {
		text := values.Get(name)
		if text == "" {
			continue
		}
		if *n, err = strconv.ParseUint(text, 10, 64); err != nil {
			return q, newHTTPError(http.StatusBadRequest, "%s=%.40s is not a number", name, text)
		}
	}
	if from != "" {
		if q.from, err = strconv.ParseUint(from, 16, 64); err != nil {
			return q, newHTTPError(http.StatusBadRequest, "%.40q is not a member ID", from)
		}
	}
	if q.id == "" && q.frames > 0 {
		return q, newHTTPError(http.StatusBadRequest, "frame=%d requires the ID of the snapshot", q.frames)
	}
	return q, nil
}

// NewSnapshotFor reports whether a request asks for a new snapshot, and for which member.
func NewSnapshotFor(r *http.Request) (to membership.ID, ok bool) {
	q, err := parseQuery(r.URL.Query(), r.Header.Get(headerFrom))
	return membership.ID(q.from), err == nil && r.Method == http.MethodGet && q.id == ""
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) (err error) {
	if r.Method != http.MethodGet && r.Method != http.MethodDelete {
		w.Header().Set("Allow", "GET, DELETE")
		return newHTTPError(http.StatusMethodNotAllowed, "a snapshot is fetched with GET")
	}
	if r.Header.Get(headerCluster) != s.cluster {
		return newHTTPError(http.StatusPreconditionFailed, "cluster ID mismatch")
	}
	q, err := parseQuery(r.URL.Query(), r.Header.Get(headerFrom))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	out := http.NewResponseController(w)
	// Called under Server.mu and only while this request uses the snapshot, so it does not affect later
	// requests on the connection.
	stop := func() {
		cancel(errSuperseded)
		_ = out.SetWriteDeadline(time.Now()) // the connection is closed even if this fails
	}
	if r.Method == http.MethodDelete {
		return s.deleteSnapshot(ctx, q, stop)
	}
	var v *snapshot
	if q.id == "" {
		f := s.formFor(q)
		if f == asFiles {
			w.WriteHeader(http.StatusProcessing) // a checkpoint may take longer than responseTimeout
		}
		v, err = s.createSnapshot(q.from, q.minIndex, f, stop)
	} else {
		v, err = s.acquire(ctx, q.id, stop)
	}
	var no *httpError
	switch {
	case errors.As(err, &no):
		return err
	case err != nil:
		s.o.Log.Warn("could not create a snapshot of the state", "to", r.RemoteAddr, "err", err)
		return newHTTPError(http.StatusInternalServerError, "cannot create a snapshot of the state: %v", err)
	}
	defer func() { err = errors.Join(err, s.release(v)) }()
	return s.send(ctx, w, out, v, q.frames)
}

// errSuperseded reports that the receiver continues over another connection, or that the member is stopping.
var errSuperseded = errors.New("the transfer was resumed over another connection, or this member is stopping")

// send sends the snapshot after the given number of frames.
func (s *Server) send(ctx context.Context, w http.ResponseWriter, out *http.ResponseController, v *snapshot, frames uint64) error {
	if !v.seek(frames) {
		return newHTTPError(http.StatusGone, "the snapshot can no longer be resumed after %d frames", frames)
	}
	writeHeaders(w.Header(), v)
	w.WriteHeader(http.StatusOK)
	pace := pacer{limiter: &s.limiter, lastPause: time.Now()}
	for {
		frame, last, err := v.nextFrame(min(s.frameBytes, s.limiter.maxFrameBytes()))
		if err != nil {
			return err
		}
		if err := out.SetWriteDeadline(time.Now().Add(frameTimeout)); err != nil {
			return fmt.Errorf("%w: %w", errSendIncomplete, err)
		}
		if ctx.Err() != nil { // checked after setting the deadline, which would override the one set by stop
			return fmt.Errorf("%w: %w", errSendIncomplete, context.Cause(ctx))
		}
		if _, err := w.Write(frame); err != nil {
			return fmt.Errorf("%w: %w", errSendIncomplete, err)
		}
		if last {
			v.sent = true
			return errors.Join(out.Flush(), out.SetWriteDeadline(time.Time{}))
		}
		if err := pace.wait(ctx, len(v.raw), len(frame)); err != nil {
			return fmt.Errorf("%w: %w", errSendIncomplete, err)
		}
	}
}

func writeHeaders(h http.Header, v *snapshot) {
	h.Set("Content-Type", "application/octet-stream")
	h.Set(headerStream, strconv.Itoa(streamVersion))
	if v.content.files != nil {
		h.Set(headerStream, strconv.Itoa(filesVersion))
	}
	view := v.content.view
	h.Set(headerFormat, strconv.Itoa(state.TransferFormat))
	h.Set(headerID, v.id)
	h.Set(headerIndex, strconv.FormatUint(view.Applied.Index, 10))
	h.Set(headerTerm, strconv.FormatUint(view.Applied.Term, 10))
	h.Set(headerLevel, strconv.FormatUint(uint64(view.Level), 10))
	h.Set(headerBytes, strconv.FormatInt(view.Bytes, 10))
	h.Set(headerDisk, strconv.FormatInt(view.DiskBytes, 10))
}

// deleteSnapshot closes a snapshot that the member has received, or does not fetch any more.
func (s *Server) deleteSnapshot(ctx context.Context, q query, stop func()) error {
	v, err := s.acquire(ctx, q.id, stop)
	if err != nil {
		return err
	}
	arrived := v.sent && q.frames == v.pos.frames
	err = v.close(arrived)
	s.unregister(v)
	return err
}
