package etcdsnapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/migrate/extsort"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// faultyFS is a file system whose scratch files can fail or return wrong data.
type faultyFS struct {
	vfs.FS
	write func(n int) error    // called before each write with its length
	read  func(b []byte) error // called with the result of each read
}

func (s *faultyFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := s.FS.Create(name, c)
	if err == nil && strings.Contains(name, "scratch-") {
		return &faultyFile{f, s}, nil
	}
	return f, err
}

type faultyFile struct {
	vfs.File
	fs *faultyFS
}

func (f *faultyFile) Write(b []byte) (int, error) {
	if f.fs.write != nil {
		if err := f.fs.write(len(b)); err != nil {
			return 0, err
		}
	}
	return f.File.Write(b)
}

func (f *faultyFile) ReadAt(b []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(b, at)
	if err == nil && f.fs.read != nil {
		err = f.fs.read(b)
	}
	return n, err
}

// bytesOf returns the content of a file.
func bytesOf(t *testing.T, f *File) []byte {
	t.Helper()
	var out bytes.Buffer
	if err := f.Write(t.Context(), &out); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// unsortedBytes returns the content of a file that is written without sorting.
func unsortedBytes(t *testing.T, f *File) []byte {
	t.Helper()
	defer func() { f.sortRecords = true }()
	f.sortRecords = false
	return bytesOf(t, f)
}

// writeRandomHistory writes random history, with large and empty values, transactions and deletes.
func writeRandomHistory(h *fixture, rng *rand.Rand, steps int) {
	h.t.Helper()
	for range steps {
		key := func() []byte { return fmt.Appendf(nil, "key\x00%d", rng.IntN(200)) }
		put := func() *pb.PutRequest {
			size := rng.IntN(400)
			switch rng.IntN(50) {
			case 0:
				size = directBytes - 64 + rng.IntN(64)
			case 1:
				size = 2 * directBytes
			case 2:
				size = 0
			}
			value := make([]byte, size)
			for i := range value {
				value[i] = byte(rng.Uint32())
			}
			return &pb.PutRequest{Key: key(), Value: value}
		}
		switch rng.IntN(12) {
		case 0, 1:
			h.apply(&pb.DeleteRangeRequest{Key: key()})
		case 2:
			h.apply(&pb.DeleteRangeRequest{Key: key(), RangeEnd: []byte("key\x01")})
		case 3:
			txn := &pb.TxnRequest{}
			for i := range 1 + rng.IntN(20) {
				p := put()
				p.Key = fmt.Appendf(p.Key[:0], "txn%d", i)
				txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: p}})
			}
			h.apply(txn)
		default:
			h.apply(put(), put(), put())
		}
	}
}

// compactRandomly removes history up to a random revision in its last quarter.
func compactRandomly(h *fixture, rng *rand.Rand) {
	h.t.Helper()
	kv := h.machine.KV()
	stats := kv.Stats()
	from := max(stats.CompactRev, 1)
	to := from + (stats.Rev-from)*3/4 + mvcc.Rev(rng.Int64N(int64(stats.Rev-from)/4+1))
	if to <= from {
		return
	}
	h.apply(&pb.CompactionRequest{Revision: int64(to)})
	for done := false; !done; {
		var err error
		if _, done, err = kv.GC(h.t.Context(), 1+rng.IntN(200)); err != nil {
			h.t.Fatal(err)
		}
	}
}

func TestSortedAndUnsortedFilesAreEqual(t *testing.T) {
	for seed := range uint64(6) {
		rng := rand.New(rand.NewPCG(seed, 1))
		h := newFixture(t, vfs.NewMem(), "db")
		for round := range 6 {
			writeRandomHistory(h, rng, 100)
			f, err := Open(h.machine, versions())
			if err != nil {
				t.Fatal(err)
			}
			want := unsortedBytes(t, f)
			// Changes after the view was pinned must not appear in the file.
			writeRandomHistory(h, rng, 30)
			compactRandomly(h, rng)
			if rng.IntN(2) == 0 {
				if err := h.engine.Flush(); err != nil {
					t.Fatal(err)
				}
			}
			for _, most := range []sortLimits{{runBytes, runRows}, {40 << 10, runRows}, {runBytes, 7}, {1 << 20, 100}} {
				f.limits = most
				if got := bytesOf(t, f); !bytes.Equal(got, want) {
					t.Errorf("seed %d, round %d, %v: the files are different", seed, round, most)
				}
				if f.SortError() != nil && !errors.Is(f.SortError(), errTooMuchGarbage) {
					t.Errorf("seed %d, round %d, %v: %v", seed, round, most, f.SortError())
				}
			}
			if got := unsortedBytes(t, f); !bytes.Equal(got, want) {
				t.Errorf("seed %d, round %d: the files that were looked up are different", seed, round)
			}
			if err := f.Close(); err != nil {
				t.Fatal(err)
			}
		}
		h.close()
	}
}

// scratchFault is a failure of the scratch file, or none.
type scratchFault struct {
	name   string
	inject func(mem *vfs.MemFS, fs *faultyFS)
	want   error
}

func scratchFaults() []scratchFault {
	bad := errors.New("bad disk")
	return []scratchFault{
		{"all is well", func(*vfs.MemFS, *faultyFS) {}, nil},
		{"room enough", func(mem *vfs.MemFS, _ *faultyFS) {
			mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 2 << 30, TotalBytes: 4 << 30, UsedBytes: 2 << 30})
		}, nil},
		{"no room", func(mem *vfs.MemFS, _ *faultyFS) {
			mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1 << 30, TotalBytes: 4 << 30, UsedBytes: 3 << 30})
		}, storage.ErrDiskSpace},
		{"the first write fails", func(_ *vfs.MemFS, fs *faultyFS) { fs.write = func(int) error { return bad } }, bad},
		{"a later write fails", func(_ *vfs.MemFS, fs *faultyFS) {
			left := 100_000
			fs.write = func(n int) error {
				if left -= n; left < 0 {
					return bad
				}
				return nil
			}
		}, bad},
		{"the first read fails", func(_ *vfs.MemFS, fs *faultyFS) { fs.read = func([]byte) error { return bad } }, bad},
		{"a later read fails", func(_ *vfs.MemFS, fs *faultyFS) {
			left := 60
			fs.read = func([]byte) error {
				if left--; left < 0 {
					return bad
				}
				return nil
			}
		}, bad},
		{"reads return zeroes", func(_ *vfs.MemFS, fs *faultyFS) { fs.read = func(b []byte) error { clear(b); return nil } }, extsort.ErrCorrupt},
		{"reads return ones", func(_ *vfs.MemFS, fs *faultyFS) {
			fs.read = func(b []byte) error {
				for i := range b {
					b[i] = 0xff
				}
				return nil
			}
		}, extsort.ErrCorrupt},
		{"a bit is wrong here and there", func(_ *vfs.MemFS, fs *faultyFS) {
			rng := rand.New(rand.NewPCG(3, 3))
			fs.read = func(b []byte) error {
				b[rng.IntN(len(b))] ^= 1 << rng.IntN(8)
				return nil
			}
		}, errAny},
	}
}

func TestScratchFaultsFallBackToLookups(t *testing.T) {
	for _, c := range scratchFaults() {
		t.Run(c.name, func(t *testing.T) {
			mem := vfs.NewMem()
			fs := &faultyFS{FS: mem}
			h := newFixture(t, fs, "db")
			defer h.close()
			writeRandomHistory(h, rand.New(rand.NewPCG(1, 2)), 300)
			f, err := Open(h.machine, versions())
			if err != nil {
				t.Fatal(err)
			}
			if err := h.engine.Flush(); err != nil {
				t.Fatal(err)
			}
			want := unsortedBytes(t, f)
			f.limits = sortLimits{20 << 10, runRows}
			c.inject(mem, fs)
			if got := bytesOf(t, f); !bytes.Equal(got, want) {
				t.Error("the files are different")
			}
			if c.want != errAny && !errors.Is(f.SortError(), c.want) || c.want == nil && f.SortError() != nil {
				t.Errorf("it was slow because of %v, want %v", f.SortError(), c.want)
			}
			if err := f.Close(); err != nil {
				t.Error(err)
			}
			writeRandomHistory(h, rand.New(rand.NewPCG(2, 2)), 10) // the storage engine is not affected
			if err := h.engine.Err(); err != nil {
				t.Error(err)
			}
			names, err := mem.List("db")
			if err != nil || strings.Contains(strings.Join(names, " "), "scratch-") {
				t.Errorf("what is left: %v %v", names, err)
			}
		})
	}
}

// errAny stands for any reason or none.
var errAny = errors.New("any")

func TestSortStopsOnCancel(t *testing.T) {
	fs := &faultyFS{FS: vfs.NewMem()}
	h := newFixture(t, fs, "db")
	defer h.close()
	writeRandomHistory(h, rand.New(rand.NewPCG(1, 2)), 2000)
	f, err := Open(h.machine, versions())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if err := h.engine.Flush(); err != nil {
		t.Fatal(err)
	}
	f.sortRecords, f.limits = true, sortLimits{20 << 10, runRows}
	ctx, cancel := context.WithCancel(t.Context())
	fs.write = func(int) error { cancel(); return nil }
	if err := f.Write(ctx, io.Discard); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled while it sorts: %v", err)
	}
}

func TestMostlyLargeRecordsAreNotSorted(t *testing.T) {
	fs := &faultyFS{FS: vfs.NewMem(), write: func(int) error { return errors.New("must not be written") }}
	h := newFixture(t, fs, "db")
	defer h.close()
	for i := range 100 {
		h.apply(&pb.PutRequest{Key: fmt.Appendf(nil, "k%d", 99-i), Value: make([]byte, 2*directBytes)},
			&pb.PutRequest{Key: fmt.Appendf(nil, "s%d", i)})
	}
	f, err := Open(h.machine, versions())
	if err != nil {
		t.Fatal(err)
	}
	f.limits = sortLimits{20, 20}
	_ = openBolt(t, f)
	if f.SortError() != nil {
		t.Error(f.SortError())
	}
}
