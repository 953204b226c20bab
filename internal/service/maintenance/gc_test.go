package maintenance

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/metrics"
)

func TestCompactionPausesOnlyAsNeeded(t *testing.T) {
	e, m := openMachine(t)
	put := &pb.PutRequest{Key: []byte("k")}
	apply(t, m, put)
	synctest.Test(t, func(t *testing.T) {
		pause := NewRevisionGC(m.KV(), nil, metrics.New().MVCC, slog.New(slog.DiscardHandler)).compactionPause()
		check := func(when string, want time.Duration) {
			t.Helper()
			if got := pause(time.Second); got != want {
				t.Errorf("%s, a second of work is followed by a pause of %v, want %v", when, got, want)
			}
		}
		check("at first", time.Second)
		time.Sleep(2 * gcQuietTime)
		check("without writes", 0)
		apply(t, m, put)
		check("after a write", time.Second)
		apply(t, m, &pb.CompactionRequest{Revision: int64(m.KV().Stats().Rev)})
		check("when the next compaction waits", time.Second/gcHurry)
	})
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
}
