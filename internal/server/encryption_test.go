package server

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/envelope"
)

// TestDataIsEncrypted looks for a value in all files of a member, and starts it without the key.
func TestDataIsEncrypted(t *testing.T) {
	t.Parallel()
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(base64.StdEncoding.EncodeToString(make([]byte, 32))), 0o600); err != nil {
		t.Fatal(err)
	}
	disk, secret, flags := vfs.NewMem(), []byte("a very secret value"), []string{"--encrypt-data", "--encryption-key=file://" + key}
	r := startServer(t, disk, flags...)
	if _, err := pb.NewKVClient(r.conn).Put(t.Context(), &pb.PutRequest{Key: []byte("k"), Value: secret}); err != nil {
		t.Fatal(err)
	}
	if err := r.shutDown(t); err != nil {
		t.Fatal(err)
	}
	files := 0
	for _, dir := range []string{"d/member", "d/" + stateDir, "d/" + logDir} {
		names, err := disk.List(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			f, err := disk.Open(disk.PathJoin(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			if info, err := f.Stat(); err != nil || info.IsDir() {
				continue
			}
			b, err := io.ReadAll(f)
			if err := errors.Join(err, f.Close()); err != nil {
				t.Fatal(err)
			}
			if files++; bytes.Contains(b, secret) {
				t.Errorf("%s/%s has the value", dir, name)
			}
		}
	}
	if files < 5 {
		t.Errorf("only %d files were read", files)
	}
	if _, _, err := openServer(t.Context(), disk); !envelope.IsNoKey(err) || !strings.HasPrefix(err.Error(), "open the data directory d: ") {
		t.Errorf("start without the key: %v", err)
	}
	r = startServer(t, disk, flags...)
	got, err := pb.NewKVClient(r.conn).Range(t.Context(), &pb.RangeRequest{Key: []byte("k")})
	if err != nil || len(got.Kvs) != 1 || !bytes.Equal(got.Kvs[0].Value, secret) {
		t.Errorf("after the restart: %v, %v", got, err)
	}
	if err := r.shutDown(t); err != nil {
		t.Fatal(err)
	}
}
