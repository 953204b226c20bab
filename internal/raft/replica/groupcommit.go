package replica

import (
	"go.etcd.io/raft/v3"

	"github.com/keelson-db/keelson/internal/raft/consensus"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// groupBytes is the size from which a group takes no further append. A larger group saves syncs, but delays the
// acknowledgement of its first entries.
const groupBytes = 4 << 20

// group is a number of consecutive appends that are written as one batch, with one sync. A follower gets entries at the
// pace of the fastest quorum, so with a sync for each append, a slower disk would fall further behind for ever.
type group struct {
	appends int
	write   bool // one of them has something to write
	batch   raftlog.Batch
}

// firstGroup returns the group at the front of a queue that is not empty. An append that replaces entries begins a new
// group, because the messages of earlier appends promise that those entries were written.
func firstGroup(queue []*consensus.Append) group {
	g := group{batch: raftlog.Batch{Sync: true}}
	bytes := 0
	for _, a := range queue {
		if bytes >= groupBytes || !g.continuedBy(a) {
			break
		}
		g.add(a)
		for _, e := range a.Entries {
			bytes += len(e.GetData())
		}
	}
	return g
}

func (g *group) continuedBy(a *consensus.Append) bool {
	have := g.batch.Entries
	return len(have) == 0 || len(a.Entries) == 0 || a.Entries[0].GetIndex() == have[len(have)-1].GetIndex()+1
}

func (g *group) add(a *consensus.Append) {
	g.appends++
	if !a.Write {
		return
	}
	g.write = true
	if !raft.IsEmptyHardState(a.HardState) {
		g.batch.HardState = a.HardState
	}
	if len(g.batch.Entries) == 0 {
		// Raft owns the array. Without spare capacity, adding to the slice makes a copy.
		g.batch.Entries = a.Entries[:len(a.Entries):len(a.Entries)]
		return
	}
	g.batch.Entries = append(g.batch.Entries, a.Entries...)
}
