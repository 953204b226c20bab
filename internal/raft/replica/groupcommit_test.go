package replica

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/raft/consensus"
)

func TestQueuedAppendsShareOneSync(t *testing.T) {
	write := func(term uint64, size int, indexes ...uint64) *consensus.Append {
		a := &consensus.Append{Write: true}
		if term > 0 {
			a.HardState = &raftpb.HardState{Term: new(term)}
		}
		for _, index := range indexes {
			a.Entries = append(a.Entries, &raftpb.Entry{Index: new(index), Data: make([]byte, size)})
		}
		return a
	}
	for name, c := range map[string]struct {
		queue   []*consensus.Append
		appends int
		term    uint64
		indexes []uint64
	}{
		"consecutive": {
			[]*consensus.Append{write(1, 1, 5), {}, write(2, 1), write(0, 1, 6, 7)}, 4, 2, []uint64{5, 6, 7},
		},
		"replacing":        {[]*consensus.Append{write(1, 1, 5, 6), write(2, 1, 6)}, 1, 1, []uint64{5, 6}},
		"large":            {[]*consensus.Append{write(1, groupBytes, 5), write(1, 1, 6)}, 1, 1, []uint64{5}},
		"nothing to write": {[]*consensus.Append{{}, {}}, 2, 0, nil},
	} {
		g := firstGroup(c.queue)
		var indexes []uint64
		for _, e := range g.batch.Entries {
			indexes = append(indexes, e.GetIndex())
		}
		term := g.batch.HardState.GetTerm()
		if g.appends != c.appends || term != c.term || !slices.Equal(indexes, c.indexes) || g.write != (c.term > 0) {
			t.Errorf("%s: %d appends, term %d, entries %v, write %v", name, g.appends, term, indexes, g.write)
		}
	}
}
