package watch

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// BenchmarkFanOut delivers one put to 1,000 watchers on 10 streams, from Publish to the last Next.
func BenchmarkFanOut(b *testing.B) {
	const streams, perStream = 10, 100
	w := newFixture(b, mvcc.Options{})
	defer w.close(b)
	h := New(w.store, Options{})
	ctx, cancel := context.WithCancel(b.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = h.Run(ctx) })
	var left atomic.Int64
	arrived := make(chan struct{}, 1)
	left.Store(streams * perStream)
	for range streams {
		s := h.NewStream(0)
		for range perStream {
			s.Create(CreateRequest{Key: []byte("key"), End: []byte("kez")})
		}
		wg.Go(func() {
			for {
				responses, err := s.Next(ctx)
				if err != nil {
					return
				}
				n := int64(0)
				for _, r := range responses {
					n += int64(len(r.Events))
					if r.Created {
						n++
					}
				}
				if left.Add(-n) == 0 {
					arrived <- struct{}{}
				}
			}
		})
	}
	<-arrived
	value := fmt.Sprintf("key-1=%0256d", 0)
	b.ReportAllocs()
	for b.Loop() {
		left.Store(streams * perStream)
		w.put(b, value)
		<-arrived
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*streams*perStream), "ns/event")
	cancel()
	wg.Wait()
}

// BenchmarkCatchUpAmongLargeValues reads the history of one small key, which had every tenth of 20,000 changes. The others have 5 KB.
func BenchmarkCatchUpAmongLargeValues(b *testing.B) {
	const changes, share = 20_000, 10
	w := newFixture(b, mvcc.Options{HistoryEvents: 1})
	defer w.close(b)
	w.store.SeparateLargeRecords()
	for i := range changes {
		if i%share == 0 {
			w.put(b, "key=v")
		} else {
			w.put(b, fmt.Sprintf("pod%d=%05000d", i, i))
		}
	}
	for b.Loop() {
		_, s := watchFromStart(w)
		got := 0
		drain(b, s, changes, func(r *Response) { got += len(r.Events) })
		s.Close()
		if got != changes/share {
			b.Fatalf("%d events", got)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*changes), "ns/change")
}
