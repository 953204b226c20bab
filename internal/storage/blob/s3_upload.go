package blob

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/minio/minio-go/v7"
)

// partBytes is the size of the parts in which a large object is sent (bytes). An upload holds one part in memory, and
// S3 allows 10,000 parts, which limits an object to 160 GB. bytes.MinRead is subtracted because a bytes.Buffer reserves
// that much before each read, and would otherwise grow to twice the size.
const partBytes = 16<<20 - bytes.MinRead

// The values of Bucket.condition: how the server treats If-None-Match.
const (
	conditionUntested int32 = iota
	conditionHonored
	conditionIgnored
	conditionRefused
)

// upload sends an object, a large one in parts.
func (b *Bucket) upload(ctx context.Context, key string, r io.Reader) error {
	var part bytes.Buffer // grows with the object: most are small
	switch _, err := io.CopyN(&part, r, partBytes); {
	case errors.Is(err, io.EOF):
		return b.put(ctx, key, part.Bytes())
	case err != nil:
		return err
	}
	var id string
	if err := b.do(ctx, func(ctx context.Context) (err error) {
		id, err = b.client.NewMultipartUpload(ctx, b.name, key, minio.PutObjectOptions{})
		return err
	}); err != nil {
		return err
	}
	parts, err := b.putParts(ctx, key, id, &part, r)
	if err == nil {
		err = b.complete(ctx, key, id, parts)
	}
	if err != nil {
		return errors.Join(err, b.abort(ctx, key, id))
	}
	return nil
}

// put stores a small object. It takes one request once the server is known to honor If-None-Match; until then, and on
// other servers, it checks the name first.
func (b *Bucket) put(ctx context.Context, key string, content []byte) error {
	md5Sum, shaSum := checksums(content)
	request := func(ctx context.Context, o minio.PutObjectOptions) error {
		o.DisableContentSha256 = true // shaSum signs the content
		_, err := b.client.PutObject(ctx, b.name, key, bytes.NewReader(content), int64(len(content)), md5Sum, shaSum, o)
		return err
	}
	if b.condition.Load() != conditionHonored {
		if err := b.checkAbsent(ctx, key); err != nil {
			return err
		}
	}
	if err := b.doIfAbsent(ctx, request); err != nil || b.condition.Load() != conditionUntested {
		return err
	}
	// Storing the same bytes again tests the server, and does no harm if it ignores the condition. After another error,
	// the next object repeats the test.
	if err := b.doIfAbsent(ctx, request); err == nil {
		b.condition.CompareAndSwap(conditionUntested, conditionIgnored)
	} else if errors.Is(err, ErrExists) {
		b.condition.CompareAndSwap(conditionUntested, conditionHonored)
	}
	return nil
}

// putParts sends the part in the buffer, and then the rest of the object.
func (b *Bucket) putParts(
	ctx context.Context, key, id string, part *bytes.Buffer, rest io.Reader,
) (parts []minio.CompletePart, err error) {
	for part.Len() > 0 {
		o := minio.PutObjectPartOptions{DisableContentSha256: true}
		o.Md5Base64, o.Sha256Hex = checksums(part.Bytes())
		var sent minio.ObjectPart
		if err := b.do(ctx, func(ctx context.Context) (err error) {
			sent, err = b.client.PutObjectPart(ctx, b.name, key, id, len(parts)+1, bytes.NewReader(part.Bytes()),
				int64(part.Len()), o)
			return err
		}); err != nil {
			return nil, err
		}
		parts = append(parts, minio.CompletePart{PartNumber: sent.PartNumber, ETag: sent.ETag})
		part.Reset()
		if _, err := io.CopyN(part, rest, partBytes); err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
	}
	return parts, nil
}

// complete makes a multipart upload visible. If-None-Match must be sent with this request; minio's own PutObject sends
// it with the first one, where it has no effect. A server may honor it for small objects only, so the name is always
// checked first.
func (b *Bucket) complete(ctx context.Context, key, id string, parts []minio.CompletePart) error {
	if err := b.checkAbsent(ctx, key); err != nil {
		return err
	}
	err := b.doIfAbsent(ctx, func(ctx context.Context, o minio.PutObjectOptions) error {
		_, err := b.client.CompleteMultipartUpload(ctx, b.name, key, id, parts, o)
		return err
	})
	if isMissing(err) && errors.Is(b.checkAbsent(ctx, key), ErrExists) {
		return ErrExists // an attempt whose response was lost, or another writer, has completed the object
	}
	return err
}

// abort removes the parts of an upload, even if ctx is done.
func (b *Bucket) abort(ctx context.Context, key, id string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), firstStallTimeout)
	defer cancel()
	err := b.do(ctx, func(ctx context.Context) error { return b.client.AbortMultipartUpload(ctx, b.name, key, id) })
	if err != nil && !isMissing(err) {
		return fmt.Errorf("abort the multipart upload: %w", err)
	}
	return nil
}

// doIfAbsent sends a request that creates an object, with If-None-Match unless the server refuses that.
func (b *Bucket) doIfAbsent(ctx context.Context, request func(context.Context, minio.PutObjectOptions) error) error {
	var o minio.PutObjectOptions
	conditional := b.condition.Load() != conditionRefused
	if conditional {
		o.SetMatchETagExcept("*")
	}
	err := b.do(ctx, func(ctx context.Context) error { return request(ctx, o) })
	switch r := responseOf(err); {
	case r.StatusCode == http.StatusPreconditionFailed:
		return ErrExists
	case conditional && (r.StatusCode == http.StatusNotImplemented || r.Code == minio.NotImplemented):
		b.condition.Store(conditionRefused)
		return b.doIfAbsent(ctx, request)
	}
	return err
}

// checkAbsent returns ErrExists if there is an object with the key.
func (b *Bucket) checkAbsent(ctx context.Context, key string) error {
	err := b.do(ctx, func(ctx context.Context) error {
		_, err := b.client.StatObject(ctx, b.name, key, minio.StatObjectOptions{})
		return err
	})
	switch status := responseOf(err).StatusCode; {
	case err == nil:
		return ErrExists
	case status == http.StatusNotFound:
		return nil
	case status == 0 || status >= http.StatusInternalServerError:
		return err
	}
	// A response to HEAD has no body that would give the reason, and S3 answers 403 for a missing object if the policy
	// allows listing only a prefix. A list has neither problem, but costs more.
	found, err := b.list(ctx, key, "")
	if err == nil && len(found) > 0 && b.prefix+found[0].Name == key {
		return ErrExists
	}
	return err
}

// checksums returns the values of Content-MD5 and X-Amz-Content-Sha256. A bucket with Object Lock requires a checksum,
// and MD5 is the one that every provider accepts.
func checksums(content []byte) (md5Base64, sha256Hex string) {
	m, s := md5.Sum(content), sha256.Sum256(content)
	return base64.StdEncoding.EncodeToString(m[:]), hex.EncodeToString(s[:])
}
