package etcdsnapshot

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestRecordsApartFromTheirKeysNeedNoScratchFile(t *testing.T) {
	h := newFixture(t, &faultyFS{FS: vfs.NewMem(), write: func(int) error { return errors.New("must not be written") }}, "db")
	defer h.close()
	for i := range 100 {
		h.apply(&pb.PutRequest{Key: fmt.Appendf(nil, "k%d", 99-i), Value: bytes.Repeat([]byte{byte(i)}, 6000)})
	}
	if err := h.engine.Flush(); err != nil {
		t.Fatal(err)
	}
	f, err := Open(h.machine, versions())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	f.limits = sortLimits{20 << 10, runRows}
	file := bytesOf(t, f)
	if f.SortError() != nil {
		t.Error(f.SortError())
	}
	for i := range 100 {
		if !bytes.Contains(file, bytes.Repeat([]byte{byte(i)}, 6000)) {
			t.Errorf("value %d is missing", i)
		}
	}
}
