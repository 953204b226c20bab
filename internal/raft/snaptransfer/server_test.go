package snaptransfer

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// sendRequest sends a request like a member and returns the response, whose body has not been read.
func sendRequest(t *testing.T, method, url string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set(headerCluster, fmt.Sprintf("%x", testCluster))
	resp, err := new(http.Client).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

// responseText returns the status and the body of a response.
func responseText(t *testing.T, resp *http.Response) string {
	t.Helper()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(fmt.Sprintf("%d %s", resp.StatusCode, b))
}

func TestInvalidRequestsAreRefused(t *testing.T) {
	s := newSource(t, 10)
	url := listen(t, s.Server) + Path
	for query, want := range map[string]string{
		"?min=x":          "400 min=x is not a number",
		"?id=a&frame=-1":  "400 frame=-1 is not a number",
		"?frame=7":        "400 frame=7 requires the ID of the snapshot",
		"?id=a&frame=7":   `410 the snapshot "a" no longer exists`,
		"?min=9999999999": fmt.Sprintf("503 this member has applied log entry %d, but 9999999999 is required", s.Applied().Index),
	} {
		resp := sendRequest(t, http.MethodGet, url+query)
		if got := responseText(t, resp); got != want {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
		if again := resp.Header.Get("Retry-After"); (again != "") != strings.HasPrefix(want, "503") {
			t.Errorf("%s: Retry-After %q", query, again)
		}
	}
	if got := responseText(t, sendRequest(t, http.MethodPost, url)); !strings.HasPrefix(got, "405 ") {
		t.Error(got)
	}
	resp, err := http.Get(url) //nolint:noctx // says no cluster, which is the point
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got := responseText(t, resp); got != "412 cluster ID mismatch" || resp.Header.Get(headerCluster) != "c1" {
		t.Error(got, resp.Header)
	}
}

// readFirstFrame reads the first frame of a response.
func readFirstFrame(t *testing.T, resp *http.Response) []byte {
	t.Helper()
	if resp.StatusCode != http.StatusOK {
		t.Fatal(responseText(t, resp))
	}
	r := frameDecoder{limit: DefaultRowBytes}
	raw, _, err := r.next(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// TestServerLimitsSnapshots requests one more snapshot than the server keeps, over connections that
// are not read to the end.
func TestServerLimitsSnapshots(t *testing.T) {
	s := newSource(t, 2000)
	url := listen(t, s.Server) + Path
	var ids []string
	var open []*http.Response
	for range maxSnapshots {
		resp := sendRequest(t, http.MethodGet, url)
		readFirstFrame(t, resp)
		ids, open = append(ids, resp.Header.Get(headerID)), append(open, resp)
	}
	full := fmt.Sprintf("503 this member is already sending %d snapshots", maxSnapshots)
	if got := responseText(t, sendRequest(t, http.MethodGet, url)); got != full {
		t.Fatal(got)
	}
	// One snapshot is no longer needed.
	if got := responseText(t, sendRequest(t, http.MethodDelete, url+"?id="+ids[0])); got != "200" {
		t.Fatal(got)
	}
	if got := responseText(t, sendRequest(t, http.MethodGet, url+"?id="+ids[0])); !strings.HasPrefix(got, "410") {
		t.Fatal(got)
	}
	resp := sendRequest(t, http.MethodGet, url)
	readFirstFrame(t, resp)
	// The other transfers have lost their connections. Their snapshots are still kept for some time.
	for _, resp := range append(open, resp) {
		_ = resp.Body.Close()
	}
	s.waitIdle(t)
	if got := responseText(t, sendRequest(t, http.MethodGet, url)); got != full {
		t.Fatal(got)
	}
	now := time.Now()
	for _, c := range []struct {
		after time.Duration
		left  int
	}{{maxSnapshotIdle - time.Second, maxSnapshots}, {maxSnapshotIdle + 10*time.Second, 0}} {
		left, err := s.expire(now.Add(c.after), maxSnapshotIdle)
		if err != nil || s.snapshotCount() != c.left || left <= 0 || left > maxSnapshotIdle {
			t.Fatalf("after %v %d snapshots are kept, want %d; to look again after %v: %v", c.after, s.snapshotCount(), c.left, left, err)
		}
	}
}

// TestOnStartReportsEndOfTransfers checks the calls of Options.OnStart for a snapshot that is received over several
// connections, for one that is abandoned, and for a refused request.
func TestOnStartReportsEndOfTransfers(t *testing.T) {
	s := newSource(t, 2000)
	cut := &faultyHandler{Handler: s.Server, cutAfter: func(answer int) int {
		if answer < 2 {
			return 9000
		}
		return -1
	}}
	if _, err := newTarget().fetch(t, listen(t, cut)); err != nil {
		t.Fatal(err)
	}
	if got := s.starts.take(); got != "2:true" || cut.count() < 3 {
		t.Errorf("calls for a snapshot that arrived over %d connections: %q", cut.count(), got)
	}
	url := listen(t, s.Server) + Path
	resp := sendRequest(t, http.MethodGet, url)
	readFirstFrame(t, resp)
	_ = resp.Body.Close()
	s.waitIdle(t)
	if _, err := s.expire(time.Now().Add(2*maxSnapshotIdle), maxSnapshotIdle); err != nil {
		t.Fatal(err)
	}
	if got := s.starts.take(); got != "0:false" {
		t.Errorf("calls for a snapshot that an unknown member abandoned: %q", got)
	}
	if got := responseText(t, sendRequest(t, http.MethodGet, url+"?min=1000000")); !strings.HasPrefix(got, "503") {
		t.Fatal(got)
	}
	if got := s.starts.take(); got != "" {
		t.Errorf("calls for a refused request: %q", got)
	}
}

// waitIdle waits until no snapshot is being sent.
func (s *Server) waitIdle(t *testing.T) {
	t.Helper()
	for busy := true; busy && t.Context().Err() == nil; {
		runtime.Gosched()
		busy = false
		s.mu.Lock()
		for _, v := range s.snapshots {
			busy = busy || v.stop != nil
		}
		s.mu.Unlock()
	}
}

// TestIdleSnapshotIsReplaced uses a server that keeps maxSnapshots snapshots which have been idle for some seconds.
func TestIdleSnapshotIsReplaced(t *testing.T) {
	s := newSource(t, 10)
	for range maxSnapshots {
		v, err := s.createSnapshot(0, 0, asRows, func() {})
		if err == nil {
			err = s.release(v)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.createSnapshot(0, 0, asRows, func() {}); err == nil {
		t.Fatal("one snapshot too many")
	}
	s.mu.Lock()
	for _, v := range s.snapshots {
		v.idleSince = v.idleSince.Add(-replaceableIdle)
		break
	}
	s.mu.Unlock()
	v, err := s.createSnapshot(0, 0, asRows, func() {})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.release(v); err != nil || s.snapshotCount() != maxSnapshots {
		t.Fatalf("%d snapshots are kept: %v", s.snapshotCount(), err)
	}
}

// blockedWriter is a response writer that blocks from the second frame on until its deadline.
type blockedWriter struct {
	*httptest.ResponseRecorder
	frames   int
	blocked  chan struct{} // closed when Write blocks
	released chan struct{} // closed when the deadline has passed
}

func (w *blockedWriter) SetWriteDeadline(t time.Time) error {
	if !t.IsZero() && time.Until(t) <= 0 {
		close(w.released)
	}
	return nil
}

func (w *blockedWriter) Write(b []byte) (int, error) {
	if w.frames++; w.frames == 1 {
		return w.ResponseRecorder.Write(b)
	}
	close(w.blocked)
	<-w.released
	return 0, os.ErrDeadlineExceeded
}

// TestNewConnectionInterruptsOldOne resumes a transfer that is blocked on a dead connection.
func TestNewConnectionInterruptsOldOne(t *testing.T) {
	s := newSource(t, 300)
	old := &blockedWriter{ResponseRecorder: httptest.NewRecorder(), blocked: make(chan struct{}), released: make(chan struct{})}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		r := httptest.NewRequest(http.MethodGet, Path, nil)
		r.Header.Set(headerCluster, s.cluster)
		s.ServeHTTP(old, r)
	}()
	<-old.blocked
	url := listen(t, s.Server) + Path + "?id=" + old.Header().Get(headerID)
	again := sendRequest(t, http.MethodGet, url+"&frame=0")
	raw := readFirstFrame(t, again)
	<-ended
	r := frameDecoder{limit: DefaultRowBytes}
	if want, _, err := r.next(old.Body); err != nil || !bytes.Equal(raw, want) {
		t.Fatalf("the first frame is another one the second time: %v", err)
	}
	if _, last, err := r.next(old.Body); err == nil {
		t.Fatalf("the old connection brought more: %+v", last)
	}
}

// TestSeekFindsOnlyRecentPositions resumes at positions that are kept and at older ones.
func TestSeekFindsOnlyRecentPositions(t *testing.T) {
	s := newSource(t, 3000)
	v, err := s.createSnapshot(0, 0, asRows, func() {})
	if err != nil {
		t.Fatal(err)
	}
	sums := map[uint64]uint32{}
	for last := false; !last; {
		if _, last, err = v.nextFrame(300); err != nil {
			t.Fatal(err)
		}
		sums[v.pos.frames] = v.pos.crc
	}
	end := v.pos
	if end.frames < maxPositions+100 || len(v.earlier) > maxPositions {
		t.Fatalf("%d frames, %d positions", end.frames, len(v.earlier))
	}
	if v.seek(end.frames-maxPositions-1) || v.seek(end.frames+1) {
		t.Error("an unknown position was found")
	}
	for _, back := range []uint64{0, 1, 5, maxPositions - 10} {
		if err := v.closeIterator(); err != nil {
			t.Fatal(err)
		}
		at := end.frames - back
		if !v.seek(at) || v.pos.crc != sums[at] {
			t.Fatalf("frame %d of %d is not found", at, end.frames)
		}
	}
	for last := false; !last; {
		if _, last, err = v.nextFrame(300); err != nil {
			t.Fatal(err)
		}
	}
	if v.pos.totals != end.totals {
		t.Errorf("the second time it is %+v, it was %+v", v.pos.totals, end.totals)
	}
	// Long keys leave room for fewer positions.
	v.earlier, v.earlierKeyBytes = nil, 0
	for i := range 20 {
		v.advance(position{totals{frames: end.frames + 1 + uint64(i)}, make([]byte, maxPositionKeyBytes/4)})
	}
	if len(v.earlier) > 5 || v.earlierKeyBytes > maxPositionKeyBytes {
		t.Errorf("%d positions of %d bytes", len(v.earlier), v.earlierKeyBytes)
	}
	if !v.seek(0) || v.earlierKeyBytes != 0 {
		t.Error("the beginning is not found")
	}
	if err := s.release(v); err != nil {
		t.Fatal(err)
	}
}

// TestRunClosesAllSnapshotsAtEnd ends Run during two transfers.
func TestRunClosesAllSnapshotsAtEnd(t *testing.T) {
	m := openMachine(t, vfs.NewMem(), "source")
	m.put(t, 0, 3000, 3000)
	s := NewServer(m.Machine, Options{Cluster: testCluster})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	l := httptest.NewServer(s)
	defer l.Close()
	a, b := sendRequest(t, http.MethodGet, l.URL+Path), sendRequest(t, http.MethodGet, l.URL+Path)
	readFirstFrame(t, a)
	readFirstFrame(t, b)
	cancel()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	// The engine could not be closed if a snapshot was still open.
	if err := m.engine.Close(); err != nil {
		t.Fatal(err)
	}
	if got := responseText(t, sendRequest(t, http.MethodGet, l.URL+Path)); got != "503 this member is stopping" {
		t.Error(got)
	}
}

func TestRunClosesIdleSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := openMachine(t, vfs.NewMem(), "source")
		s := NewServer(m.Machine, Options{Cluster: testCluster})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- s.Run(ctx) }()
		for range 2 {
			v, err := s.createSnapshot(0, 0, asRows, func() {})
			if err == nil {
				err = s.release(v)
			}
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(maxSnapshotIdle / 3)
		}
		synctest.Wait()
		if n := s.snapshotCount(); n != 2 {
			t.Errorf("%d snapshots are kept", n)
		}
		time.Sleep(maxSnapshotIdle/3 + time.Second)
		if n := s.snapshotCount(); n != 1 {
			t.Errorf("%d snapshots are kept, one was abandoned", n)
		}
		time.Sleep(maxSnapshotIdle)
		if n := s.snapshotCount(); n != 0 {
			t.Errorf("%d snapshots are kept that nobody fetches", n)
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if err := m.engine.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestRateLimitIsShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rateLimiter{rate: 1000}
		if n := p.maxFrameBytes(); n != minFrameBytes {
			t.Errorf("a piece of %d bytes", n)
		}
		began := time.Now()
		done := make(chan error)
		for range 2 {
			go func() {
				var err error
				s := pacer{limiter: &p, lastPause: began}
				for range 10 {
					if err == nil {
						err = s.wait(t.Context(), minFrameBytes, 500)
					}
				}
				done <- err
			}()
		}
		for range 2 {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
		if took := time.Since(began); took != 10*time.Second {
			t.Errorf("10,000 bytes took %v", took)
		}
	})
}

// TestPacerPauses checks the length of the pauses in virtual time.
func TestPacerPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := pacer{limiter: new(rateLimiter), lastPause: time.Now()}
		keep := func(bytes int, want time.Duration) {
			t.Helper()
			began := time.Now()
			if err := s.wait(t.Context(), bytes, bytes); err != nil || time.Since(began) != want {
				t.Errorf("a rest of %v after %d bytes, want %v: %v", time.Since(began), bytes, want, err)
			}
		}
		const usual = time.Second * pauseEveryBytes / maxReadRate
		keep(pauseEveryBytes/2, 0)
		keep(pauseEveryBytes/2, usual)
		time.Sleep(time.Second) // as if the disk or the network was slow
		keep(pauseEveryBytes, minPause)
		s.timerDelay = 750 * time.Microsecond // as if another process used the processor
		keep(pauseEveryBytes, delayFactor*750*time.Microsecond)
		if s.timerDelay != 375*time.Microsecond {
			t.Errorf("it remembers %v", s.timerDelay)
		}
		s.timerDelay = time.Minute
		keep(pauseEveryBytes, maxDelayPause)
	})
}
