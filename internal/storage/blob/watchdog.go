package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

const (
	// largeRequestBytes is the size of a request above which the server gets slowResponseTimeout (bytes).
	largeRequestBytes = 1 << 20
	// slowResponseTimeout is how long a server may take to respond to a large request, much of which may still be in
	// network buffers, or to a request that joins the parts of an object.
	slowResponseTimeout = time.Minute
)

var (
	errStalled = errors.New("no progress")
	errCut     = errors.New("the response broke off")
)

// watchdog cancels a context if kick is not called within the timeout.
type watchdog struct {
	timeout time.Duration
	timer   *time.Timer
	cancel  context.CancelCauseFunc
}

// watchdogKey is the key of the watchdog in its context.
type watchdogKey struct{}

// watch returns a context with a running watchdog. The caller stops it.
func watch(ctx context.Context, timeout time.Duration) (context.Context, *watchdog) {
	ctx, cancel := context.WithCancelCause(ctx)
	w := &watchdog{timeout: timeout, cancel: cancel}
	w.timer = time.AfterFunc(timeout, func() { cancel(fmt.Errorf("%w for at least %v", errStalled, timeout)) })
	return context.WithValue(ctx, watchdogKey{}, w), w
}

// kick reports progress, and ends a pause.
func (w *watchdog) kick() { w.timer.Reset(w.timeout) }

// pause stops the clock while the store waits for its caller.
func (w *watchdog) pause() { w.timer.Stop() }

// stop ends the watchdog and its context.
func (w *watchdog) stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// unwatchedReader reads from the caller of a store. Each call is progress, and the time in it does not count.
type unwatchedReader struct {
	r        io.Reader
	watchdog *watchdog
}

// Read implements io.Reader.
func (u unwatchedReader) Read(p []byte) (int, error) {
	u.watchdog.pause()
	defer u.watchdog.kick()
	return u.r.Read(p)
}

// unwatchedWriter is like unwatchedReader, in the other direction.
type unwatchedWriter struct {
	w        io.Writer
	watchdog *watchdog
}

// Write implements io.Writer.
func (u unwatchedWriter) Write(p []byte) (int, error) {
	u.watchdog.pause()
	defer u.watchdog.kick()
	return u.w.Write(p)
}

// watchedTransport reports the progress of each request to the watchdog in its context.
type watchedTransport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t watchedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w, ok := r.Context().Value(watchdogKey{}).(*watchdog)
	if !ok {
		return t.next.RoundTrip(r)
	}
	w.kick()
	if r.Body != nil {
		r = r.Clone(r.Context())
		slow := r.ContentLength > largeRequestBytes || r.Method == http.MethodPost
		r.Body = &requestBody{r.Body, w, r.ContentLength, slow}
	}
	response, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	// S3 answers a POST with 200 before it joins the parts, so slowResponseTimeout must keep running.
	if r.Method != http.MethodPost || response.StatusCode != http.StatusOK {
		w.kick()
	}
	response.Body = responseBody{response.Body, w}
	return response, nil
}

type requestBody struct {
	io.ReadCloser
	watchdog *watchdog
	left     int64 // bytes
	slow     bool  // the response may take slowResponseTimeout
}

// Read implements io.Reader.
func (b *requestBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.left -= int64(n)
	if b.slow && b.left <= 0 {
		b.watchdog.timer.Reset(slowResponseTimeout)
	} else if n > 0 {
		b.watchdog.kick()
	}
	return n, err
}

type responseBody struct {
	io.ReadCloser
	watchdog *watchdog
}

// Read implements io.Reader.
func (b responseBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.watchdog.kick()
	if err != nil && !errors.Is(err, io.EOF) {
		// The cause is not wrapped: io.ErrUnexpectedEOF would make the object look damaged.
		b.watchdog.cancel(fmt.Errorf("%w: %s", errCut, err.Error()))
	}
	return n, err
}
