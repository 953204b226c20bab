package blob

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	// firstStallTimeout is how long a request may make no progress before it is sent again. The timeout doubles after
	// each stall, so that a dead connection is dropped quickly and a slow server still gets enough time.
	firstStallTimeout = 5 * time.Second
	// maxStalls is how many attempts of one request may stall (count).
	maxStalls = 3
	// maxAttempts is how many times a request is sent if it conflicts with another one or its response breaks off
	// (count). minio-go itself retries after 5xx responses and connection errors.
	maxAttempts = 10
)

// attempts counts the failures of a request and decides whether to retry it. The zero value is ready for a new request.
type attempts struct{ failed, stalled int }

// timeout returns how long the next attempt may go without progress.
func (a *attempts) timeout() time.Duration { return firstStallTimeout << a.stalled }

// again counts a failure and reports whether the caller should retry immediately.
func (a *attempts) again(err error) bool {
	a.failed++
	if errors.Is(err, errStalled) {
		a.stalled++
	} else if !errors.Is(err, errCut) && responseOf(err).StatusCode != http.StatusConflict {
		return false
	}
	return a.failed < maxAttempts && a.stalled < maxStalls
}

// do calls request until it succeeds or must not be repeated.
func (b *Bucket) do(ctx context.Context, request func(context.Context) error) error {
	w, err := b.start(ctx, new(attempts), request)
	if err == nil {
		w.stop()
	}
	return err
}

// start is like do, but leaves the context of the successful attempt open for reading the response. The caller stops
// the watchdog.
func (b *Bucket) start(ctx context.Context, tried *attempts, request func(context.Context) error) (*watchdog, error) {
	for {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		var keys credentials.Value
		if b.credentials != nil {
			if err := b.credentials.prepare(ctx); err != nil {
				return nil, err
			}
			keys = b.credentials.current()
		}
		attempt, w := watch(ctx, tried.timeout())
		err := request(attempt)
		if err == nil {
			return w, nil
		}
		err = explain(attempt, err)
		w.stop()
		if tried.again(err) {
			continue
		}
		if b.credentials == nil || tried.failed > 1 || !isDenied(err) {
			return nil, err
		}
		// The keys may have been rotated.
		if failed := b.credentials.renew(ctx); failed != nil || b.credentials.current() == keys {
			return nil, errors.Join(err, failed)
		}
	}
}

// explain returns why an attempt failed: the cause of its context if that is done, or else the error, with the server's
// error code if there is one.
func explain(attempt context.Context, err error) error {
	if attempt.Err() != nil {
		return context.Cause(attempt)
	}
	if r, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return serverError{r}
	}
	return err
}

// serverError is an error response. Its text includes the error code, because that is what providers' documentation
// lists.
type serverError struct{ minio.ErrorResponse }

func (e serverError) Error() string {
	return fmt.Sprintf("the server answers %q", e.Code+": "+e.ErrorResponse.Error())
}

// responseOf returns the response that caused an error; the zero value if none did.
func responseOf(err error) minio.ErrorResponse {
	e, _ := errors.AsType[serverError](err)
	return e.ErrorResponse
}

// isMissing reports whether an error says that the bucket exists, and the object or the upload does not.
func isMissing(err error) bool {
	r := responseOf(err)
	return r.StatusCode == http.StatusNotFound && r.Code != minio.NoSuchBucket
}

// isDenied reports whether other credentials could prevent an error.
func isDenied(err error) bool {
	r := responseOf(err)
	return r.StatusCode == http.StatusForbidden || r.StatusCode == http.StatusUnauthorized || r.Code == "ExpiredToken"
}
