package rpc

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// combinations calls f with a range request for every combination of sort order, sort target, limit, filter,
// revision, keys_only and count_only. Every other request is serializable.
func combinations(old int64, f func(*pb.RangeRequest)) {
	filters := []*pb.RangeRequest{{}, {MinModRevision: old}, {MaxModRevision: old}, {MinCreateRevision: 20, MaxCreateRevision: 60}}
	n := 0
	for order := range int32(len(pb.RangeRequest_SortOrder_name)) {
		for target := range int32(len(pb.RangeRequest_SortTarget_name)) {
			for _, limit := range []int64{0, 2, 15} {
				for _, filter := range filters {
					for _, revision := range []int64{0, old} {
						for flags := range 4 {
							r := proto.CloneOf(filter)
							r.Key, r.RangeEnd = []byte("k"), []byte("l")
							r.SortOrder, r.SortTarget = pb.RangeRequest_SortOrder(order), pb.RangeRequest_SortTarget(target)
							r.Limit, r.Revision = limit, revision
							r.KeysOnly, r.CountOnly, r.Serializable = flags&1 != 0, flags&2 != 0, n%2 == 0
							f(r)
							n++
						}
					}
				}
			}
		}
	}
}

// TestRangeStreamEqualsRangeForAllOptions writes 60 keys. Their orders
// of creation, modification, version and value all differ.
func TestRangeStreamEqualsRangeForAllOptions(t *testing.T) {
	h, ctx := newFixture(t, nil), context.Background()
	rng := rand.New(rand.NewPCG(1, 2))
	for _, k := range rng.Perm(60) {
		h.put(t, fmt.Sprintf("k%02d", k), strings.Repeat("v", rng.IntN(90)))
	}
	for range 60 {
		h.put(t, fmt.Sprintf("k%02d", rng.IntN(60)), strings.Repeat("w", rng.IntN(90)))
	}
	combinations(90, func(r *pb.RangeRequest) {
		want, err := h.kv.Range(ctx, r)
		if err != nil {
			t.Fatalf("%v: %v", r, err)
		}
		chunks, err := h.rangeStream(r)
		if err != nil {
			t.Errorf("%v: the stream ends with %v", r, err)
			return
		}
		if got := mergeChunks(chunks); !proto.Equal(got, want) {
			t.Errorf("%v: the stream has %d keys, more %v, count %d; the range %d, %v, %d", r,
				len(got.Kvs), got.More, got.Count, len(want.Kvs), want.More, want.Count)
		}
	})
}

func TestSortedRangeStreamComesInParts(t *testing.T) {
	h := newFixture(t, nil)
	for k := range 30 {
		h.put(t, fmt.Sprintf("k%02d", k), strings.Repeat("v", 60_000))
	}
	r := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), SortOrder: pb.RangeRequest_DESCEND}
	want, err := h.kv.Range(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	chunks, err := h.rangeStream(r)
	if err != nil || len(chunks) < 2 || !proto.Equal(mergeChunks(chunks), want) {
		t.Errorf("%d messages do not add up to the range: %v", len(chunks), err)
	}
}
