package server

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/service/maintenance"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// replicaFixture is a running member without listeners: its data and its replica.
type replicaFixture struct {
	data    *data
	replica *replica.Replica
	cancel  context.CancelFunc
	group   *errgroup.Group
}

// newReplicaFixture opens the data directory on a disk, or creates it, and runs the member.
func newReplicaFixture(fs vfs.FS, seed uint64) (*replicaFixture, error) {
	c, err := config.Parse([]string{"--data-dir", "a/b"}, nil, "keelson")
	if err != nil {
		return nil, err
	}
	w := new(replicaFixture)
	log := slog.New(slog.DiscardHandler)
	if w.data, err = openData(context.Background(), c, Env{FS: fs, Seed: seed, Log: log}, new(peerListeners)); err != nil {
		return nil, err
	}
	set := metrics.New()
	w.replica, err = replica.New(replica.Options{
		Log: w.data.log, Machine: w.data.machine, Heartbeat: 10 * time.Millisecond, Election: 100 * time.Millisecond,
		MaxRequestBytes: 1 << 20, WarnApply: time.Minute, Seed: seed, Metrics: set, Logger: log,
	})
	if err != nil {
		return nil, errors.Join(err, w.data.close())
	}
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	w.group, ctx = errgroup.WithContext(ctx)
	w.group.Go(func() error { return w.replica.Run(ctx) })
	w.group.Go(w.replica.RunAppend)
	w.group.Go(w.replica.RunApply)
	w.group.Go(func() error {
		return maintenance.NewLogCompactor(maintenance.LogCompactorOptions{
			Log: w.data.log, Engine: w.data.engine, Machine: w.data.machine, KeepAfter: w.replica.CompactableIndex,
		}).Run(ctx)
	})
	return w, nil
}

func mustReplicaFixture(t *testing.T, fs vfs.FS) *replicaFixture {
	t.Helper()
	w, err := newReplicaFixture(fs, uint64(time.Now().UnixNano()))
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// stop stops the member and closes its data.
func (w *replicaFixture) stop() error {
	w.cancel()
	_, err := waitEngine(w.group, w.data.engine)
	return errors.Join(err, w.data.close())
}

func (w *replicaFixture) put(ctx context.Context, key, value string) (mvcc.Rev, error) {
	result, err := w.replica.Propose(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
	if err == nil {
		err = result.Err
	}
	return result.Rev, err
}
