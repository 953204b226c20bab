package raftlog

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestSizeAfterPredictsCompaction(t *testing.T) {
	const segment, entries, entryBytes = 4 * MinSegmentSize, 100, 3000
	l, err := Create(Options{FS: vfs.NewMem(), Dir: "log", SegmentSize: segment}, Origin{ID: 7, Index: 1, Term: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for index := uint64(2); index <= entries; index++ {
		appendEntry(t, l, index, 1, strings.Repeat("x", entryBytes))
		if err := l.maintain(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
	}
	if all, none := l.SizeAfter(0), l.SizeAfter(entries+1); all != l.Size() || none > segment {
		t.Errorf("of %d bytes, %d follow the beginning and %d the end", l.Size(), all, none)
	}
	predicted := l.SizeAfter(entries / 2)
	if err := l.Compact(entries / 2); err != nil {
		t.Fatal(err)
	}
	appendEntry(t, l, entries+1, 1, "frees the segments")
	if got := l.Size(); got < predicted || got > predicted+segment/2 || l.SizeAfter(0) != got {
		t.Errorf("the log has %d bytes after the compaction, predicted were %d", got, predicted)
	}
}
