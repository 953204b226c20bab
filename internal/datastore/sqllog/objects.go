package sqllog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/ncruces/go-sqlite3"

	"github.com/keelson-db/keelson/internal/storage/blob"
)

const (
	// chunkBytes is the size of all chunks of an object but the last one.
	chunkBytes = 256 << 10
	// abandonedAge is the time after which an object that is not complete counts as left over from a crash.
	abandonedAge = 24 * time.Hour
	// discardTimeout is how long Create waits for the database after a failure, to mark the object as removed.
	discardTimeout = time.Second
	// purgeRows is how many rows one statement removes at most, so that appends do not have to wait for long.
	purgeRows = 100
)

var errAbandoned = errors.New("the object was not complete within a day, and was removed")

// objectTables are the tables object and object_chunk. All methods may be repeated after an error.
type objectTables interface {
	// exec runs a statement and returns how many rows it changed. bytes is roughly how much the statement sends.
	exec(ctx context.Context, bytes int, sql string, args ...any) (changed int64, err error)
	// createObject inserts an object without a name, which readers do not see.
	createObject(ctx context.Context, id int64) error
	writeChunk(ctx context.Context, id int64, number int, data []byte) error
	findObject(ctx context.Context, name string) (id, size int64, err error)
	readChunk(ctx context.Context, id int64, number int) ([]byte, error)
	listObjects(ctx context.Context, prefix, after string) ([]blob.Object, error)
	// purgeObjects removes some chunks of objects that were unnamed, or that have been without a name for longer than age, and the
	// objects when they have no chunks left. Nothing can complete such an object any more. It returns false if nothing is left.
	purgeObjects(ctx context.Context, age time.Duration) (more bool, err error)
}

// objects implements blob.Store.
type objects struct {
	tables objectTables
	url    string
	staged *[]stagedObject // if not nil, new objects are added to it and are not named yet
}

// String implements blob.Store.
func (o objects) String() string { return o.url }

func (o objects) purge(ctx context.Context) error {
	for {
		if more, err := o.tables.purgeObjects(ctx, abandonedAge); err != nil || !more {
			return err
		}
	}
}

// Create implements blob.Store.
func (o objects) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if !blob.ValidName(name) {
		return fmt.Errorf("%q is not a valid name of an object", name)
	}
	if err := o.purge(ctx); err != nil {
		return fmt.Errorf("remove abandoned objects: %w", err)
	}
	w := &objectWriter{ctx: ctx, tables: o.tables, id: int64(newID()), chunk: make([]byte, 0, chunkBytes)}
	err := o.tables.createObject(ctx, w.id)
	if err == nil {
		err = write(w)
	}
	if err == nil {
		err = w.flush()
	}
	if err == nil {
		err = o.complete(ctx, stagedObject{id: w.id, size: w.size, name: name})
	}
	if err != nil {
		o.discard(ctx, w.id)
		return fmt.Errorf("create %s: %w", name, err)
	}
	return nil
}

// nameSQL completes an object. Like all statements in this file, it is valid in both databases.
const nameSQL = "UPDATE object SET name = $1, size = $2 WHERE id = $3 AND created > 0"

// complete gives an object its name. It returns blob.ErrExists if another object has the name.
func (o objects) complete(ctx context.Context, s stagedObject) error {
	if o.staged != nil {
		*o.staged = append(*o.staged, s)
		return nil
	}
	err := checkKept(o.tables.exec(ctx, 0, nameSQL, s.name, s.size, s.id))
	answer, ok := errors.AsType[*pgconn.PgError](err)
	if ok && answer.Code == uniqueViolation || errors.Is(err, sqlite3.CONSTRAINT_UNIQUE) {
		return blob.ErrExists
	}
	return err
}

// checkKept returns errAbandoned if a statement has not found the row of its object.
func checkKept(changed int64, err error) error {
	if err == nil && changed == 0 {
		return errAbandoned
	}
	return err
}

// discard lets the next purge remove an object that was not completed. Otherwise each attempt to store a snapshot in a full database
// would take more space. If the database does not answer, the object is removed as that of a crash.
func (o objects) discard(ctx context.Context, id int64) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	// The caller reports the error that led here.
	_, _ = o.tables.exec(ctx, 0, "UPDATE object SET created = 0 WHERE id = $1 AND name IS NULL", id)
}

// objectWriter stores what is written to it as the chunks of an object.
type objectWriter struct {
	ctx    context.Context
	tables objectTables
	id     int64
	number int
	size   int64
	chunk  []byte
}

// Write implements io.Writer.
func (w *objectWriter) Write(p []byte) (int, error) {
	written := 0
	for len(p) > 0 {
		n := min(len(p), chunkBytes-len(w.chunk))
		w.chunk = append(w.chunk, p[:n]...)
		p = p[n:]
		if len(w.chunk) == chunkBytes {
			if err := w.flush(); err != nil {
				return written, err
			}
		}
		written += n
	}
	return written, nil
}

func (w *objectWriter) flush() error {
	if len(w.chunk) == 0 {
		return nil
	}
	if err := w.tables.writeChunk(w.ctx, w.id, w.number, w.chunk); err != nil {
		return err
	}
	w.number++
	w.size += int64(len(w.chunk))
	w.chunk = w.chunk[:0]
	return nil
}

// Open implements blob.Store. Reading fails if the object is removed meanwhile.
func (o objects) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	id, size, err := o.tables.findObject(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	return &objectReader{ctx: ctx, tables: o.tables, id: id, left: size}, nil
}

// objectReader reads an object chunk by chunk.
type objectReader struct {
	ctx    context.Context
	tables objectTables
	id     int64
	number int
	left   int64 // bytes of the chunks that were not read yet
	chunk  []byte
}

// Read implements io.Reader.
func (r *objectReader) Read(p []byte) (int, error) {
	if len(r.chunk) == 0 {
		if r.left == 0 {
			return 0, io.EOF
		}
		chunk, err := r.tables.readChunk(r.ctx, r.id, r.number)
		if err != nil {
			return 0, err
		}
		if int64(len(chunk)) != min(r.left, chunkBytes) {
			return 0, fmt.Errorf("chunk %d of the object has %d bytes: it was removed or is damaged", r.number, len(chunk))
		}
		r.number++
		r.left -= int64(len(chunk))
		r.chunk = chunk
	}
	n := copy(p, r.chunk)
	r.chunk = r.chunk[n:]
	return n, nil
}

// Close implements io.Closer.
func (r *objectReader) Close() error { return nil }

// List implements blob.Store.
func (o objects) List(ctx context.Context, prefix, after string) ([]blob.Object, error) {
	list, err := o.tables.listObjects(ctx, prefix, after)
	if err != nil {
		return nil, fmt.Errorf("list objects: %w", err)
	}
	return list, nil
}

// Remove implements blob.Store.
func (o objects) Remove(ctx context.Context, name string) error {
	_, err := o.tables.exec(ctx, 0, "UPDATE object SET name = NULL, created = 0 WHERE name = $1", name)
	if err == nil {
		err = o.purge(ctx)
	}
	if err != nil {
		return fmt.Errorf("remove %s: %w", name, err)
	}
	return nil
}
