package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// awsEndpoint is the endpoint of a bucket that names no other one.
const awsEndpoint = "https://s3.amazonaws.com"

// Bucket stores objects in a bucket with S3's API.
type Bucket struct {
	name, prefix     string           // prefix is empty or ends with a slash
	endpoint, region string           // as in the URL; empty if it does not name them
	credentials      *credentialCache // nil for anonymous access
	client           *minio.Core
	condition        atomic.Int32 // conditionUntested, or the result of the test
}

// newBucket returns the bucket at s3://BUCKET/PREFIX?endpoint=URL&region=NAME&anonymous=BOOL.
func newBucket(u *url.URL, o Options) (*Bucket, error) {
	b := &Bucket{name: u.Host, prefix: strings.Trim(u.Path, "/")}
	if b.prefix != "" {
		b.prefix += "/"
	}
	var anonymous bool
	for name, values := range u.Query() {
		switch name {
		case "endpoint":
			b.endpoint = values[0]
		case "region":
			b.region = values[0]
		case "anonymous":
			var err error
			if anonymous, err = strconv.ParseBool(values[0]); err != nil {
				return nil, fmt.Errorf("%q has anonymous=%q: use true or false", u.Redacted(), values[0])
			}
		default:
			return nil, fmt.Errorf("%q has the unknown parameter %q: use endpoint, region and anonymous",
				u.Redacted(), name)
		}
	}
	switch {
	case b.name == "":
		return nil, fmt.Errorf("%q does not name a bucket: write s3://BUCKET/PREFIX", u.Redacted())
	case u.User != nil:
		return nil, errors.New("a URL with s3:// has no place for keys: " +
			"set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use the file of AWS's tools")
	}
	at, err := url.Parse(b.endpoint)
	if b.endpoint == "" {
		at, err = url.Parse(awsEndpoint)
	}
	if err != nil || at.Host == "" || at.Scheme != "http" && at.Scheme != "https" {
		return nil, fmt.Errorf("the endpoint %q is not a URL such as https://storage.example:9000", b.endpoint)
	}
	transport := o.Transport
	if transport == nil {
		if transport, err = minio.DefaultTransport(at.Scheme == "https"); err != nil {
			return nil, err
		}
	}
	keys := credentials.NewStaticV4("", "", "")
	if !anonymous {
		b.credentials = &credentialCache{
			find: func(ctx context.Context) (aws.Credentials, error) { return o.findCredentials(ctx, b.region) },
		}
		keys = credentials.New(b.credentials)
	}
	b.client, err = minio.NewCore(at.Host, &minio.Options{
		Creds: keys, Secure: at.Scheme == "https", Region: b.region, Transport: watchedTransport{transport},
	})
	if err != nil {
		return nil, fmt.Errorf("%q: %w", u.Redacted(), err)
	}
	return b, nil
}

// String implements Store.
func (b *Bucket) String() string {
	query := url.Values{}
	for name, value := range map[string]string{"endpoint": b.endpoint, "region": b.region} {
		if value != "" {
			query.Set(name, value)
		}
	}
	if b.credentials == nil {
		query.Set("anonymous", "true")
	}
	u := url.URL{Scheme: "s3", Host: b.name, Path: "/" + strings.TrimSuffix(b.prefix, "/"), RawQuery: query.Encode()}
	return strings.TrimSuffix(u.String(), "/")
}

// Create implements Store.
func (b *Bucket) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if !ValidName(name) {
		return fmt.Errorf("%q is not a valid name of an object", name)
	}
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := write(w)
		if err != nil {
			w.CloseWithError(errIncomplete)
		}
		_ = w.Close() // it never fails
		written <- err
	}()
	err := b.upload(ctx, path.Join(b.prefix, name), r)
	r.CloseWithError(errors.New("the upload has ended")) // ends write if the upload failed first
	failed := <-written
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errIncomplete):
		err = failed
	}
	return fmt.Errorf("create %s in %s: %w", name, b, err)
}

// Open implements Store.
func (b *Bucket) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	d := &download{ctx: ctx, bucket: b, name: name, key: path.Join(b.prefix, name)}
	if err := d.request(); err != nil {
		return nil, fmt.Errorf("open %s in %s: %w", name, b, err)
	}
	return d, nil
}

// List implements Store.
func (b *Bucket) List(ctx context.Context, prefix, after string) ([]Object, error) {
	if after != "" {
		after = b.prefix + after
	}
	list, err := b.list(ctx, b.prefix+prefix, after)
	if err != nil {
		return nil, fmt.Errorf("list the objects in %s: %w", b, err)
	}
	return list, nil
}

// list is like List, but takes keys instead of names. A retry continues after the last object received.
func (b *Bucket) list(ctx context.Context, prefix, after string) (list []Object, err error) {
	var tried attempts
	w, err := b.start(ctx, &tried, func(ctx context.Context) error {
		options := minio.ListObjectsOptions{Prefix: prefix, StartAfter: after, Recursive: true}
		for found := range b.client.ListObjectsIter(ctx, b.name, options) {
			if found.Err != nil {
				return found.Err
			}
			if found.Key == after { // SeaweedFS includes it if the bucket has versions
				continue
			}
			list = append(list, Object{strings.TrimPrefix(found.Key, b.prefix), found.Size})
			after, tried = found.Key, attempts{}
		}
		return ctx.Err() // minio ends the list early without an error
	})
	if err != nil {
		return nil, err
	}
	w.stop()
	return list, nil
}

// Remove implements Store.
func (b *Bucket) Remove(ctx context.Context, name string) error {
	err := b.do(ctx, func(ctx context.Context) error {
		return b.client.RemoveObject(ctx, b.name, path.Join(b.prefix, name), minio.RemoveObjectOptions{})
	})
	if err != nil && !isMissing(err) { // Google Cloud Storage answers 404 where S3 answers 204
		return fmt.Errorf("remove %s from %s: %w", name, b, err)
	}
	return nil
}
