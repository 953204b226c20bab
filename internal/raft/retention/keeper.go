package retention

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/raft/consensus"
	"github.com/keelson-db/keelson/internal/raft/peer"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

const (
	// minCapBytes is what every holder may have, however full the disk is (bytes). With less, a healthy follower would
	// lose the entries that are on their way to it.
	minCapBytes = 16 << 20
	// startTime is how long a member that starts keeps its whole log, until the reports of others have reached it.
	startTime = 5 * reportInterval
)

// Reader reads the log.
type Reader interface {
	// CompactableIndex returns the highest index up to which it does not need the log any more.
	CompactableIndex() uint64
}

// Raft is this member's part in the consensus.
type Raft interface {
	Reader
	Status() replication.Status
	Progress() map[uint64]consensus.Progress
}

// Peers are the connections to the other members.
type Peers interface {
	ActiveSince(id uint64) (since time.Time, ok bool)
	Request(ctx context.Context, to uint64, kind peer.RequestKind, body []byte) ([]byte, error)
}

// Options are the settings of a Keeper.
type Options struct {
	Raft          Raft
	Peers         Peers
	Members       *membership.Table
	Backups       []Reader
	SizeAfter     func(index uint64) int64 // returns the size of the log after an entry (bytes)
	Disk          *diskspace.Guard         // may be nil
	RecentEntries uint64                   // how many applied entries Recent needs
	Logger        *slog.Logger
}

// Keeper owns the table of a member. It is safe for concurrent use, except that one goroutine calls KeepAfter.
type Keeper struct {
	o      Options
	table  Table
	warned bool // that a member that catches up has exceeded its cap

	mu        sync.Mutex
	transfers []*transfer
}

// New returns a Keeper.
func New(o Options) *Keeper {
	k := &Keeper{o: o}
	if k.hasPeers() {
		k.table.Add(Hold{CatchingUp, 0, time.Now().Add(startTime)})
	}
	return k
}

func (k *Keeper) hasPeers() bool { return len(k.o.Members.List()) > 1 }

// holds returns the whole table.
func (k *Keeper) holds() []Hold {
	now := time.Now()
	holds := k.table.Holds(now, k.o.Raft.Progress())
	for _, b := range k.o.Backups {
		holds = append(holds, Hold{Backup, b.CompactableIndex(), now})
	}
	if applied := k.o.Raft.Status().Applied; k.hasPeers() {
		holds = append(holds, Hold{Recent, applied - min(applied, k.o.RecentEntries), now})
	}
	return holds
}

// capOf returns the cap of a holder on this disk: the log takes at most half of what would make the disk full.
func (k *Keeper) capOf(h Holder) int64 {
	room, known := k.o.Disk.LogRoom()
	if !known {
		return h.Cap()
	}
	return min(h.Cap(), max((room+k.o.SizeAfter(0))/2, minCapBytes))
}

// KeepAfter returns the index after which the log must be kept: that of the oldest hold within its cap.
func (k *Keeper) KeepAfter() uint64 {
	index, exceeded := k.o.Raft.CompactableIndex(), false
	for _, h := range k.holds() {
		if k.o.SizeAfter(h.Index) <= k.capOf(h.Holder) {
			index = min(index, h.Index)
		} else if h.Holder == CatchingUp && h.Index > 0 {
			exceeded = true
		}
	}
	if exceeded && !k.warned {
		k.o.Logger.Warn("the raft log has reached the limit for members that are catching up, so one may need another snapshot",
			"limit", k.capOf(CatchingUp), "hint", "free disk space here, or give that member a faster disk or network")
	}
	k.warned = exceeded
	return index
}

// CompactableIndex is KeepAfter for a purge of history, which erases the log early. A purge waits for followers and for
// members that catch up, however far behind they are, but not for a read replica or for a member that may come back.
func (k *Keeper) CompactableIndex() uint64 {
	index := k.o.Raft.CompactableIndex()
	for _, h := range k.holds() {
		if h.Holder == Follower || h.Holder == CatchingUp {
			index = min(index, h.Index)
		}
	}
	return index
}
