// Package blob stores objects for backups: in a directory or in a bucket with S3's API.
//
// An object is created once and never changed. Create either stores the complete object or nothing, and never replaces
// one, so several members may write to one store. A name is a path of elements without a leading slash.
//
// A bucket without If-None-Match and a directory without hard links cannot create a name atomically. There, Create
// checks the name first, so two concurrent calls may both succeed, and one of the two complete objects remains. Callers
// must therefore not use Create as a lock, and objects of the same name must be interchangeable.
//
// A call fails if it stops making progress, but has no limit on its total time. Time that the caller spends writing or
// reading does not count.
//
// A Store is safe for concurrent use. A Directory uses the file system in goroutines that end with the call or its
// reader, except for at most maxStuck in a file system that does not respond. A Bucket renews its credentials in a
// goroutine that ends within credentialsTimeout.
package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path/filepath"

	"github.com/keelson-db/keelson/internal/base/envelope"
)

var (
	// ErrExists is returned (wrapped) by Create if there is an object with the name already.
	ErrExists = errors.New("the object exists already")
	// ErrNotFound is returned (wrapped) by Open for an object that does not exist.
	ErrNotFound = errors.New("there is no such object")

	// errIncomplete ends the content of an object that must not be stored, in place of the writer's own error: that may be an io.EOF, which
	// would look like the end of the content.
	errIncomplete = errors.New("the content of the object is incomplete")
)

// Object describes a stored object.
type Object struct {
	Name string
	Size int64 // bytes
}

// Store is a place for objects.
type Store interface {
	// Create stores everything that write writes as a new object.
	Create(ctx context.Context, name string, write func(io.Writer) error) error
	// Open returns the content of an object. The caller closes it.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns the objects whose names begin with prefix and are greater than after, sorted by name. prefix must
	// be empty or end with a slash.
	List(ctx context.Context, prefix, after string) ([]Object, error)
	// Remove removes an object. It is no error if the object does not exist.
	Remove(ctx context.Context, name string) error
	// String returns the URL of the store without secrets.
	String() string
}

// Parse returns the store at a URL:
//
//	file:///var/backups/keelson     a directory, which is created if it does not exist
//	s3://BUCKET/PREFIX?endpoint=URL&region=NAME&anonymous=BOOL
//
// New objects are encrypted if there are keys; keys may be nil. Objects that are not encrypted can be read in any case.
//
// Parse does not connect to the store yet. The error names what is wrong with the URL.
func Parse(text string, keys *envelope.Keys) (Store, error) { return Options{}.Parse(text, keys) }

// Options are the settings of a store that are not part of its URL. All are optional.
type Options struct {
	// StateDir is where a Directory records which file system it is on, so that it notices after a restart if that file
	// system is not mounted.
	StateDir string
	// Transport sends the requests to a bucket, and those for its credentials to STS, SSO and the metadata service.
	Transport http.RoundTripper
	// AccessKey and SecretKey replace the search for the credentials of a bucket.
	AccessKey, SecretKey string
}

// Parse is like the function Parse, with options.
func (o Options) Parse(text string, keys *envelope.Keys) (Store, error) {
	s, err := o.parse(text)
	if err != nil {
		return nil, err
	}
	return Encrypted(s, keys), nil
}

func (o Options) parse(text string) (Store, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%q is not a URL such as file:///var/backups/keelson or s3://BUCKET/PREFIX", text)
	}
	switch {
	case u.Scheme == "file" && u.Host == "" && u.Path != "" && u.RawQuery == "":
		d := NewDirectory(u.Path)
		if o.StateDir != "" {
			d.mount.rememberIn(o.StateDir)
		}
		return d, nil
	case u.Scheme == "file":
		return nil, fmt.Errorf("%q does not name a directory: write file:// and its absolute path, such as file:///var/backups/keelson", text)
	}
	if u.Scheme == "s3" {
		return newBucket(u, o)
	}
	if u.Scheme == "" && filepath.IsAbs(text) {
		return nil, fmt.Errorf("%q is not a URL: for a directory, write file://%s", text, text)
	}
	return nil, fmt.Errorf("%q is not a URL such as file:///var/backups/keelson or s3://BUCKET/PREFIX", text)
}

// ValidName reports whether a name can be used in every store.
func ValidName(name string) bool { return fs.ValidPath(name) && name != "." }
