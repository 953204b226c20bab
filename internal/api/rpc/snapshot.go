package rpc

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/api/admission"
	"github.com/keelson-db/keelson/internal/api/apicodec"
	"github.com/keelson-db/keelson/internal/migrate/etcdsnapshot"
	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/state"
)

const (
	// snapshotChunk is how many bytes of a backup snapshot one message carries.
	snapshotChunk = 32 << 10
	// snapshotBytes is the memory for sorting and fetching the records of one snapshot.
	snapshotBytes = 16 << 20
	// snapshotStallTimeout is how long a client may accept no data. Until then, the snapshot keeps the disk
	// space of all data that is replaced or removed meanwhile; it blocks nothing else.
	snapshotStallTimeout = time.Minute
)

// errSnapshotStalled is returned to a client that has stopped reading.
var errSnapshotStalled = status.Error(codes.DeadlineExceeded, "keelson: snapshot aborted because the client accepted no data for a minute: request it again")

// snapshotServer implements Maintenance.Snapshot.
type snapshotServer struct {
	machine      *state.Machine
	gate         *admission.Gate
	versions     func() etcdsnapshot.Versions
	took         prometheus.Observer
	log          *slog.Logger
	stallTimeout time.Duration
}

// send sends the database file of the current state in pieces, and then its SHA-256. A second goroutine does
// the sending, because a send to a client that does not read blocks until the call has ended.
func (s *snapshotServer) send(_ *pb.SnapshotRequest, stream grpc.ServerStream) error {
	start := time.Now()
	if err := s.gate.Share(stream.Context()).Await(stream.Context(), budget.Snapshots, snapshotBytes); err != nil {
		return err
	}
	versions := s.versions()
	file, err := etcdsnapshot.Open(s.machine, versions)
	if err != nil {
		return err
	}
	appendix, err := file.Appendix()
	if err != nil {
		return errors.Join(err, file.Close())
	}
	size := file.Size() + int64(len(appendix))
	s.log.Info("sending database snapshot to client", "total-bytes", size, "storage-version", versions.Storage)
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	out := &snapshotWriter{
		stream: stream, remaining: size, version: []byte(versions.Storage), sum: sha256.New(), start: start,
	}
	done := make(chan error, 1)
	go func() { done <- errors.Join(out.write(ctx, file, appendix), file.Close()) }()
	if err := s.waitSent(ctx, out, done); err != nil {
		cancel(err)
		return err
	}
	if err := file.SortError(); err != nil {
		s.log.Warn("a snapshot was slow, but is complete: its records could not be sorted on disk; check the free space", "error", err)
	}
	took := time.Since(start)
	s.took.Observe(took.Seconds())
	s.log.Info("sent database snapshot to client", "total-bytes", size, "took", took.String())
	return nil
}

// waitSent waits until the snapshot is sent, or until the client has accepted no message for too long. The time
// that the server needs to produce the next message does not count.
func (s *snapshotServer) waitSent(ctx context.Context, out *snapshotWriter, done <-chan error) error {
	timer := time.NewTimer(s.stallTimeout)
	defer timer.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-timer.C:
			blocked := out.blockedFor()
			if blocked >= s.stallTimeout {
				s.log.Warn("aborted a snapshot: the client accepted no data", "stall", s.stallTimeout.String())
				return errSnapshotStalled
			}
			timer.Reset(s.stallTimeout - blocked)
		case <-ctx.Done():
			// No send blocks any more. Wait for the goroutine, because the storage must not be closed during
			// a scan.
			if err := <-done; err == nil {
				return nil // it was sent after all
			}
			return ctx.Err()
		}
	}
}

// snapshotWriter splits a file into messages. It copies the bytes once, into pooled memory that the transport
// returns after sending.
type snapshotWriter struct {
	stream    grpc.ServerStream
	remaining int64
	version   []byte
	sum       hash.Hash
	buf       *[]byte // from gRPC's pool; nil if it is empty
	start     time.Time
	// pendingSince is when the message was sent that the client has not accepted yet, as time since start; 0 if
	// there is none.
	pendingSince atomic.Int64
}

// write sends the file, its appendix and then their checksum.
func (c *snapshotWriter) write(ctx context.Context, f *etcdsnapshot.File, appendix []byte) error {
	if err := f.Write(ctx, c); err != nil {
		return err
	}
	if _, err := c.Write(appendix); err != nil {
		return err
	}
	if err := c.flush(); err != nil {
		return err
	}
	if c.remaining != 0 {
		return fmt.Errorf("send a snapshot: %w", io.ErrUnexpectedEOF)
	}
	return c.sendChunk(mem.SliceBuffer(c.sum.Sum(nil)))
}

// Write implements io.Writer for the content of the file.
func (c *snapshotWriter) Write(b []byte) (n int, err error) {
	n = len(b)
	for len(b) > 0 {
		if c.buf == nil {
			c.buf = mem.DefaultBufferPool().Get(snapshotChunk)
			*c.buf = (*c.buf)[:0]
		}
		take := min(len(b), snapshotChunk-len(*c.buf))
		*c.buf = append(*c.buf, b[:take]...)
		b = b[take:]
		if len(*c.buf) == snapshotChunk {
			if err := c.flush(); err != nil {
				return 0, err
			}
		}
	}
	return n, nil
}

func (c *snapshotWriter) flush() error {
	if c.buf == nil {
		return nil
	}
	_, _ = c.sum.Write(*c.buf)
	c.remaining -= int64(len(*c.buf))
	blob := mem.NewBuffer(c.buf, mem.DefaultBufferPool())
	c.buf = nil
	return c.sendChunk(blob)
}

// sendChunk sends one piece. The transport takes over its memory.
func (c *snapshotWriter) sendChunk(blob mem.Buffer) error {
	c.pendingSince.Store(max(int64(time.Since(c.start)), 1))
	defer c.pendingSince.Store(0)
	return c.stream.SendMsg(apicodec.EncodeSnapshotChunk(uint64(c.remaining), blob, c.version))
}

// blockedFor returns how long the client has not accepted the current message.
func (c *snapshotWriter) blockedFor() time.Duration {
	if at := c.pendingSince.Load(); at > 0 {
		return time.Since(c.start) - time.Duration(at)
	}
	return 0
}
