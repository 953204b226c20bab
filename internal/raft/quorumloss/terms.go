package quorumloss

import (
	"fmt"
	"sort"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// termHistory holds the terms of all entries of a log. Terms only rise, so it needs one element per term and not
// per entry.
type termHistory struct {
	first  uint64 // index of the oldest entry whose term is known
	ranges []termRange
}

// termRange is a range of consecutive entries with the same term.
type termRange struct {
	term uint64
	end  uint64 // index of its last entry
}

// readTermHistory reads the terms of all entries of a log, and that of the entry before the first one.
func readTermHistory(l *raftlog.Log) (h termHistory, err error) {
	first, last := l.Bounds()
	h.first = first - 1
	for i := h.first; i <= last; i++ {
		term, err := l.Term(i)
		if err != nil {
			return h, fmt.Errorf("read the term of entry %d: %w", i, err)
		}
		h.add(i, term)
	}
	return h, nil
}

func (h *termHistory) add(index, term uint64) {
	if n := len(h.ranges); n > 0 && h.ranges[n-1].term == term {
		h.ranges[n-1].end = index
		return
	}
	h.ranges = append(h.ranges, termRange{term, index})
}

// last returns the position of the last entry, or the zero position if the history is empty.
func (h termHistory) last() state.Position {
	if len(h.ranges) == 0 {
		return state.Position{}
	}
	r := h.ranges[len(h.ranges)-1]
	return state.Position{Index: r.end, Term: r.term}
}

// term returns the term of an entry, or 0 if it is not known.
func (h termHistory) term(index uint64) uint64 {
	i := sort.Search(len(h.ranges), func(i int) bool { return h.ranges[i].end >= index })
	if i == len(h.ranges) || index < h.first {
		return 0
	}
	return h.ranges[i].term
}

// countMissing returns how many entries the other log has after the last entry that both logs have. Entries that
// this log has truncated were committed, so they count as common. If the other log is truncated too far to
// tell, the result is the lower bound.
func (h termHistory) countMissing(other termHistory) uint64 {
	last := other.last().Index
	common := min(last, h.last().Index)
	for common > h.first && common >= other.first && h.term(common) != other.term(common) {
		common--
	}
	return last - common
}
