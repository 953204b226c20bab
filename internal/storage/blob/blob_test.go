package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func create(t *testing.T, s Store, name, content string) error {
	t.Helper()
	return s.Create(t.Context(), name, func(w io.Writer) error {
		_, err := io.WriteString(w, content)
		return err
	})
}

// TestFileSystemThatHangs makes calls to a file system that does not return, as a network file system without its server does.
// They end with their contexts, and others work as soon as it responds again.
func TestFileSystemThatHangs(t *testing.T) {
	d := NewDirectory(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		server := make(chan struct{})
		for range 2 * maxStuck {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			if err := d.abandonable(ctx, func() error { <-server; return nil }); !errors.Is(err, errStuck) {
				t.Error(err)
			}
			cancel()
		}
		if n := d.stuck.Load(); n != maxStuck {
			t.Errorf("%d calls are stuck", n)
		}
		close(server)
		synctest.Wait()
		if err := d.abandonable(t.Context(), func() error { return nil }); err != nil || d.stuck.Load() != 0 {
			t.Error(err, d.stuck.Load())
		}
	})
}

// newBucketServer returns a bucket whose server accepts every request and counts them. A large object takes one before its parts and two
// after them.
func newBucketServer(t *testing.T) (s Store, requests *atomic.Int32) {
	t.Helper()
	requests = new(atomic.Int32)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		requests.Add(1)
		switch {
		case r.Method == http.MethodHead:
			w.WriteHeader(http.StatusNotFound)
		case r.Method != http.MethodPost:
			w.Header().Set("ETag", `"sum"`)
		case r.URL.Query().Has("uploads"):
			_, _ = io.WriteString(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
		default:
			_, _ = io.WriteString(w, "<CompleteMultipartUploadResult><Bucket>bucket</Bucket><ETag>sum</ETag></CompleteMultipartUploadResult>")
		}
	}))
	t.Cleanup(server.Close)
	s, err := Options{AccessKey: "name", SecretKey: "secret"}.parse("s3://bucket?region=us-east-1&endpoint=" + server.URL)
	if err != nil {
		t.Fatal(err)
	}
	s.(*Bucket).condition.Store(conditionHonored)
	return s, requests
}

func TestLargeObjectIsSentInParts(t *testing.T) {
	s, requests := newBucketServer(t)
	for size, want := range map[int]int32{partBytes - 1: 1, partBytes: 4, partBytes + 1: 5, 2 * partBytes: 5} {
		requests.Store(0)
		if err := create(t, s, "a", strings.Repeat("x", size)); err != nil || requests.Load() != want {
			t.Errorf("%d bytes take %d requests, want %d: %v", size, requests.Load(), want, err)
		}
	}
}

// TestSmallObjectNeedsLittleMemory stores objects like those that a continuous backup stores every second.
func TestSmallObjectNeedsLittleMemory(t *testing.T) {
	s, _ := newBucketServer(t)
	const objects, maxBytes = 10, 1 << 20
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range objects {
		if err := create(t, s, "a", "content"); err != nil {
			t.Fatal(err)
		}
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / objects; each > maxBytes {
		t.Errorf("an object of 7 bytes takes %d bytes of memory", each)
	}
}

// TestCanceledListOfBucket expects an error and not the objects that were found before.
func TestCanceledListOfBucket(t *testing.T) {
	s, _ := newBucketServer(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if list, err := s.List(ctx, "", ""); !errors.Is(err, context.Canceled) {
		t.Errorf("%v, %v", list, err)
	}
}

// TestBucketStoresNothingIncomplete fails while the content of an object is written, with the errors of a writer that copies from
// another object that is cut short.
func TestBucketStoresNothingIncomplete(t *testing.T) {
	s, stored := newBucketServer(t)
	for _, broken := range []error{io.EOF, io.ErrUnexpectedEOF, fmt.Errorf("read another object: %w", io.ErrUnexpectedEOF)} {
		err := s.Create(t.Context(), "a", func(w io.Writer) error {
			_, err := io.WriteString(w, "half")
			return errors.Join(err, broken)
		})
		if !errors.Is(err, broken) || stored.Load() > 0 {
			t.Errorf("a write that failed with %v: %v, and %d objects are stored", broken, err, stored.Swap(0))
		}
	}
	if err := create(t, s, "a", "whole"); err != nil || stored.Load() != 1 {
		t.Errorf("%v, and %d objects are stored", err, stored.Load())
	}
}

// TestListsAtTheSameTime lists a directory with files that were left over from crashes, which each call removes.
func TestListsAtTheSameTime(t *testing.T) {
	dir := t.TempDir()
	if err := create(t, NewDirectory(dir), "z", "content"); err != nil {
		t.Fatal(err)
	}
	for i := range 1000 {
		path := filepath.Join(dir, fmt.Sprint(i, unfinishedSuffix))
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, time.Time{}, time.Now().Add(-2*abandonedAge)); err != nil {
			t.Fatal(err)
		}
	}
	var calls sync.WaitGroup
	for range 8 {
		calls.Go(func() {
			if list, err := NewDirectory(dir).List(t.Context(), "", ""); len(list) != 1 || err != nil {
				t.Errorf("%v, %v", list, err)
			}
		})
	}
	calls.Wait()
}

// TestClockAheadRemovesNoUpload lists a directory in which every file is old by this machine's clock.
func TestClockAheadRemovesNoUpload(t *testing.T) {
	dir := t.TempDir()
	upload := filepath.Join(dir, "a"+unfinishedSuffix)
	if err := os.WriteFile(upload, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(upload, time.Time{}, time.Now().Add(-2*abandonedAge)); err != nil {
		t.Fatal(err)
	}
	_, err := NewDirectory(dir).List(t.Context(), "", "")
	if _, missing := os.Stat(upload); err != nil || missing != nil {
		t.Errorf("%v; the upload: %v", err, missing)
	}
}

// TestAbandonedFilesAreRemoved leaves unfinished files as a crash does.
func TestAbandonedFilesAreRemoved(t *testing.T) {
	dir := t.TempDir()
	for name, age := range map[string]time.Duration{"old": 2 * abandonedAge, "new": 0} {
		path := filepath.Join(dir, name+unfinishedSuffix)
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, time.Time{}, time.Now().Add(-age)); err != nil {
			t.Fatal(err)
		}
	}
	if list, err := NewDirectory(dir).List(t.Context(), "", ""); len(list) != 0 || err != nil {
		t.Errorf("%v, %v", list, err)
	}
	left, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil || len(left) != 1 || !strings.Contains(left[0], "new") {
		t.Errorf("%v are left, %v", left, err)
	}
}

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"file:///var/backups/keelson/":                 "file:///var/backups/keelson",
		"file://var/backups":                           "does not name a directory",
		"file:backups":                                 "does not name a directory",
		"/var/backups":                                 "write file:///var/backups",
		"s3://bucket/a/b/?endpoint=http%3A%2F%2Fh%3A1": "s3://bucket/a/b?endpoint=http%3A%2F%2Fh%3A1",
		"s3://bucket":                                  "s3://bucket",
		"s3://bucket?anonymous=1":                      "s3://bucket/?anonymous=true",
		"s3://bucket?anonymous=yes":                    "use true or false",
		"s3:///a":                                      "does not name a bucket",
		"s3://key:secret@bucket":                       "has no place for keys",
		"s3://bucket?endpoint=h:1":                     "is not a URL such as",
		"s3://bucket?endpont=h:1":                      `unknown parameter "endpont"`,
		"ftp://host/dir":                               "is not a URL such as file:///",
		"%":                                            "is not a URL",
	} {
		got := ""
		s, err := Parse(text, nil)
		if err != nil {
			got = err.Error()
		} else {
			got = s.String()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s; want %s", text, got, want)
		}
	}
}
