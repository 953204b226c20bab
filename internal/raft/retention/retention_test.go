package retention

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/raft/consensus"
	"github.com/keelson-db/keelson/internal/raft/peer"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

// The members besides the two keepers, and the last entry of the log. Each entry takes 1 MiB, so an index that is
// n below last needs n MiB.
const (
	learnerID = 3
	replicaID = 4
	last      = 100_000
)

// cluster has the keepers of two voters. It is raft and the network for both, and only the first one leads.
type cluster struct {
	leader, voter *Keeper
	log           strings.Builder

	mu        sync.Mutex
	led       map[uint64]consensus.Progress
	connected time.Time // of all members
}

type leaderRaft struct{ *cluster }

func (r leaderRaft) Progress() map[uint64]consensus.Progress {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.led
}

func (*cluster) Progress() map[uint64]consensus.Progress { return nil }
func (*cluster) CompactableIndex() uint64                { return last }
func (*cluster) Status() replication.Status              { return replication.Status{Commit: last, Applied: last} }

func (c *cluster) ActiveSince(uint64) (time.Time, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.connected, !c.connected.IsZero()
}

func (c *cluster) Request(_ context.Context, _ uint64, kind peer.RequestKind, body []byte) ([]byte, error) {
	return nil, c.voter.HandleReport(kind, body)
}

func (c *cluster) connect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.connected = time.Now()
}

// hear lets the leader hear from one member.
func (c *cluster) hear(id, match uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.led = map[uint64]consensus.Progress{id: {Match: match, Replica: id == replicaID, LastActive: time.Now()}}
}

// backupAt is a backup that has stored the log up to this index.
type backupAt uint64

func (b backupAt) CompactableIndex() uint64 { return uint64(b) }

func openMembers(t *testing.T, all ...membership.Member) *membership.Table {
	t.Helper()
	engine, err := storage.Open(storage.Options{FS: vfs.NewMem(), Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	batch := engine.NewBatch()
	defer batch.Close()
	membership.WriteInitial(batch, 1, 1, append(all, membership.Member{ID: 1}))
	if err := engine.Commit(batch); err != nil {
		t.Fatal(err)
	}
	members, err := membership.Open(engine)
	if err != nil {
		t.Fatal(err)
	}
	return members
}

// withCluster runs a test on a cluster whose members have been up for a while.
func withCluster(t *testing.T, test func(t *testing.T, c *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := new(cluster)
		o := Options{
			Raft: c, Peers: c, Logger: slog.New(slog.NewTextHandler(&c.log, nil)),
			SizeAfter: func(index uint64) int64 { return int64(last-index) << 20 },
			Members: openMembers(t, membership.Member{ID: 2}, membership.Member{ID: learnerID, Learner: true},
				membership.Member{ID: replicaID, Learner: true, Replica: true}),
		}
		c.voter = New(o)
		o.Raft = leaderRaft{c}
		c.leader = New(o)
		go c.leader.Run(t.Context())
		pass(startTime + reportInterval/2)
		test(t, c)
	})
}

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func wantKept(t *testing.T, when string, k *Keeper, after uint64) {
	t.Helper()
	if got := k.KeepAfter(); got != after {
		t.Errorf("%s: the log is kept after %d, want %d", when, got, after)
	}
}

func TestEachHolderHasItsOwnCap(t *testing.T) {
	for _, h := range []struct {
		name string
		mib  uint64
		need func(c *cluster, index uint64)
	}{
		{"recent entries", 32, func(c *cluster, i uint64) { c.leader.o.RecentEntries = last - i }},
		{"replica", 512, func(c *cluster, i uint64) { c.hear(replicaID, i) }},
		{"follower", 1024, func(c *cluster, i uint64) { c.hear(2, i) }},
		{"backup", 1024, func(c *cluster, i uint64) { c.leader.o.Backups = []Reader{backupAt(i)} }},
		{"catching up", 65536, func(c *cluster, i uint64) { c.leader.table.Add(Hold{CatchingUp, i, time.Now()}) }},
	} {
		withCluster(t, func(t *testing.T, c *cluster) {
			c.leader.table.Add(Hold{Follower, last - 5, time.Now()})
			h.need(c, last-h.mib-1)
			wantKept(t, h.name+" beyond its cap", c.leader, last-5)
			if warned := c.log.Len() > 0; warned != (h.name == "catching up") {
				t.Errorf("%s: the log is %q", h.name, &c.log)
			}
			h.need(c, last-h.mib)
			wantKept(t, h.name+" at its cap", c.leader, last-h.mib)
		})
	}
}

func TestLogTakesHalfOfTheRoomOnItsDisk(t *testing.T) {
	// The log has 100 MiB, and the disk is full below 256 MiB.
	for freeMiB, capMiB := range map[uint64]int64{100_000: 1024, 956: 400, 256: 50, 0: 16} {
		disk := vfs.NewMem()
		disk.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: freeMiB << 20, TotalBytes: 1 << 40})
		guard := diskspace.New(diskspace.Options{FS: disk, StateDir: "state"})
		guard.Measure()
		k := &Keeper{o: Options{Disk: guard, SizeAfter: func(uint64) int64 { return 100 << 20 }}}
		if got := k.capOf(Follower) >> 20; got != capMiB {
			t.Errorf("with %d MiB free the cap is %d MiB, want %d", freeMiB, got, capMiB)
		}
	}
}

func TestOnlyMemberWithPeersKeepsLogForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{Raft: new(cluster), Members: openMembers(t), SizeAfter: func(uint64) int64 { return 1 }, RecentEntries: 9}
		wantKept(t, "alone", New(o), last)
		o.Members = openMembers(t, membership.Member{ID: 2})
		k := New(o)
		wantKept(t, "before any report can have arrived", k, 0)
		pass(startTime + time.Second)
		wantKept(t, "later", k, last-9)
	})
}

func TestHoldOfSilentFollowerExpires(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.hear(2, last-7)
		holds := func() []Hold { return new(Table).Holds(time.Now(), leaderRaft{c}.Progress()) }
		pass(silenceTime)
		during := holds()
		pass(time.Second)
		if after := holds(); len(during) != 1 || len(after) != 0 {
			t.Errorf("the holds are %v, and a second later %v", during, after)
		}
	})
}

func TestLogIsHeldUntilReceiverHasStarted(t *testing.T) {
	for name, c := range map[string]struct {
		arrives bool
		end     func(c *cluster)
	}{
		"starts":  {true, (*cluster).connect},
		"is gone": {true, func(*cluster) { pass(maxInstallTime) }},
		"fails":   {false, func(*cluster) {}},
	} {
		withCluster(t, func(t *testing.T, both *cluster) {
			held := func() bool { return len(both.voter.table.Holds(time.Now(), nil)) > 0 }
			both.connect() // a member that fell behind stays connected until it restarts
			ended := both.leader.BeginTransfer(learnerID)
			atOnce := held()
			pass(time.Hour)
			during := held()
			ended(c.arrives)
			pass(5 * time.Minute)
			installing := held()
			c.end(both)
			pass(ReportTime + 2*reportInterval)
			if !atOnce || !during || installing != c.arrives || held() {
				t.Errorf("%s: held at once %v, during the transfer %v, after it %v, in the end %v",
					name, atOnce, during, installing, held())
			}
		})
	}
}

func TestLeaderReportsMemberThatIsBehindAndAdvances(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.hear(learnerID, last)
		pass(3 * reportInterval)
		wantKept(t, "it keeps up", c.voter, last)
		c.hear(2, last-9000)
		pass(reportInterval)
		for match := uint64(last - 8999); match < last-8900; match++ {
			c.hear(2, match)
			pass(reportInterval)
		}
		wantKept(t, "it advances", c.voter, last-8900-60)
		pass(ReportTime + reportInterval)
		wantKept(t, "it has stalled", c.voter, last)
	})
}

func TestReportNamesTheHolder(t *testing.T) {
	for id, want := range map[uint64]Holder{learnerID: CatchingUp, replicaID: Replica} {
		withCluster(t, func(t *testing.T, c *cluster) {
			c.leader.BeginTransfer(id)
			if got := c.voter.table.Holds(time.Now(), nil); len(got) != 1 || got[0].Holder != want {
				t.Errorf("for member %d the voter has %v", id, got)
			}
			if c.voter.HandleReport(peer.RequestPinLog, []byte("short")) == nil {
				t.Error("a malformed report is accepted")
			}
		})
	}
}

func TestPurgeWaitsForMembersButNotForReplicas(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.leader.o.RecentEntries = 20
		for id, want := range map[uint64]uint64{replicaID: last, 2: 7} {
			c.hear(id, 7)
			if got := c.leader.CompactableIndex(); got != want {
				t.Errorf("with member %d at entry 7 a purge may erase up to %d", id, got)
			}
		}
	})
}
