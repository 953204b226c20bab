package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/minio/minio-go/v7"
)

var errReplaced = errors.New("the object was replaced while it was read")

// download is the content of an object in a bucket. If a response stalls or breaks off, it requests the rest.
type download struct {
	ctx       context.Context // of Open
	bucket    *Bucket
	name, key string
	etag      string
	offset    int64    // bytes that were read
	tried     attempts // since the last progress
	err       error    // ends all further reads

	// The current response.
	body     io.ReadCloser
	attempt  context.Context
	watchdog *watchdog
}

// request asks for the rest of the object, starting at d.offset.
func (d *download) request() error {
	var o minio.GetObjectOptions
	if d.offset > 0 {
		o.Set("Range", fmt.Sprintf("bytes=%d-", d.offset))
	}
	var body io.ReadCloser
	var info minio.ObjectInfo
	var header http.Header
	w, err := d.bucket.start(d.ctx, &d.tried, func(ctx context.Context) (err error) {
		d.attempt = ctx
		body, info, header, err = d.bucket.client.GetObject(ctx, d.bucket.name, d.key, o)
		return err
	})
	if isMissing(err) {
		return ErrNotFound
	}
	if err != nil {
		return err
	}
	w.pause()
	d.body, d.watchdog = body, w
	switch {
	case d.offset == 0:
		d.etag = info.ETag
	case info.ETag != d.etag:
		return errReplaced
	case header.Get("Content-Range") == "":
		return fmt.Errorf("%w, and the server cannot send the rest", errCut)
	}
	return nil
}

// Read implements io.Reader.
func (d *download) Read(p []byte) (n int, err error) {
	for n == 0 && len(p) > 0 && d.err == nil {
		d.watchdog.kick()
		n, err = d.body.Read(p)
		d.watchdog.pause()
		if n > 0 {
			d.offset, d.tried = d.offset+int64(n), attempts{}
		}
		if errors.Is(err, io.EOF) {
			d.err = io.EOF
		} else if err != nil {
			d.resume(explain(d.attempt, err))
		}
	}
	return n, d.err
}

// resume replaces a response that has failed, or else sets d.err.
func (d *download) resume(err error) {
	_ = d.Close() // the response has failed already
	if d.tried.again(err) {
		err = d.request()
	}
	if err != nil {
		d.err = fmt.Errorf("read %s in %s: %w", d.name, d.bucket, err)
	}
}

// Close implements io.Closer.
func (d *download) Close() error {
	d.watchdog.stop()
	return d.body.Close()
}
