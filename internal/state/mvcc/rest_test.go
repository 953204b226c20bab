package mvcc

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// TestRestCompletesResult reads results in parts after their keys are deleted and compacted. The store is reopened first, so it does
// not know the lengths of its large records.
func TestRestCompletesResult(t *testing.T) {
	d := newFixture(t, Options{})
	d.store.SeparateLargeRecords()
	d.group(func(g *Writer) {
		for i := range 1500 {
			tx := g.NewTx()
			tx.Put(fmt.Appendf(nil, "k%0900d", i*11%1400), bytes.Repeat([]byte{byte(i)}, i%3*1500), int64(i%2))
			tx.End()
		}
	})
	var err error
	d.store, err = Open(d.engine, Options{})
	mustSucceed(t, err)
	v := d.store.View()
	var checks []func()
	for _, q := range []RangeQuery{
		{}, {Limit: 1300}, {Rev: v.Rev() - 50}, {KeysOnly: true}, {Sort: SortDescend, Limit: 1300}, {Target: ByMod}, {MinMod: 200},
		{Target: ByValue, KeysOnly: true},
		// Revisions this old get no index from two requests.
		{Rev: 450}, {Rev: 460, Limit: 440},
	} {
		q.Key, q.End = []byte("k"), []byte("l")
		v.allowsRest = false
		whole, err := v.Range(t.Context(), q) // the second request for a revision builds its index
		mustSucceed(t, err)
		v.AllowRest()
		head, err := v.Range(t.Context(), q)
		if err != nil || head.Rest == nil || head.More != whole.More || head.Count != whole.Count {
			t.Fatalf("%+v has no rest, or another count: %v", q, err)
		}
		checks = append(checks, func() { checkRest(t, q, head, bytes.Join(whole.Frames, nil)) })
	}
	v.Close()
	d.group(func(g *Writer) {
		tx := g.NewTx()
		tx.Delete([]byte("k"), []byte("l"))
		tx.End()
	})
	d.compactEverything()
	for _, check := range checks {
		check()
	}
}

func checkRest(t *testing.T, q RangeQuery, head *RangeResult, want []byte) {
	t.Helper()
	size, err := head.Rest.Bytes(t.Context())
	if err != nil || head.Bytes+size != int64(len(want)) {
		t.Errorf("%+v: %d + %d bytes, %v; want %d", q, head.Bytes, size, err, len(want))
	}
	frames := slices.Clone(head.Frames)
	for head.Rest.Len() > 0 {
		part, err := head.Rest.Next(t.Context())
		if err != nil || part.Bytes > partBytes+5000 {
			t.Fatalf("%+v: a part of %d bytes, %v", q, part.Bytes, err)
		}
		frames = append(frames, part.Frames...)
	}
	CloseRests(head.Rest)
	if !bytes.Equal(bytes.Join(frames, nil), want) {
		t.Errorf("%+v: the parts are not the whole result", q)
	}
}

func TestRangeBytesBoundsResult(t *testing.T) {
	v := fillLarge(t).View()
	defer v.Close()
	for _, q := range []RangeQuery{{}, {Limit: 3}, {KeysOnly: true}, {CountOnly: true}, {Sort: SortDescend, Limit: 2}, {MinMod: 190}} {
		q.Key, q.End = []byte("k"), []byte("l")
		res, err := v.Range(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		if bound, err := v.RangeBytes(q); err != nil || bound < res.Bytes || bound > res.Bytes+10 {
			t.Errorf("%+v: %d bytes, %v; the result has %d", q, bound, err, res.Bytes)
		}
	}
}

// TestLargeRecordsInAndOutOfOrder reads runs of records that were written one after the other, and the rewritten ones between them.
func TestLargeRecordsInAndOutOfOrder(t *testing.T) {
	d := newFixture(t, Options{})
	d.store.SeparateLargeRecords()
	for _, step := range []int{1, 9} {
		for i := 0; i < 100; i += step {
			d.put(fmt.Sprintf("k%02d", i), strings.Repeat(fmt.Sprintf("%02d", i), 2000))
		}
	}
	read := func() []byte {
		v := d.store.View()
		defer v.Close()
		res, err := v.Range(t.Context(), RangeQuery{Key: []byte("k"), End: []byte("l")})
		mustSucceed(t, err)
		return bytes.Join(res.Frames, nil)
	}
	fromMemory := read()
	var err error
	d.store, err = Open(d.engine, Options{})
	if mustSucceed(t, err); !bytes.Equal(read(), fromMemory) {
		t.Error("the stored records differ")
	}
}
