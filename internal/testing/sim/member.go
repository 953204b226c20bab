package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/raft/consensus"
	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/service/lessor"
	"github.com/keelson-db/keelson/internal/service/watch"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
	"github.com/keelson-db/keelson/internal/testing/sim/disk"
)

// clusterID identifies the simulated cluster.
const clusterID = 0xC1

// member is a machine with its disks, and the process on it while it runs.
type member struct {
	sim     *Sim
	name    string
	id      uint64
	disk    *disk.Disk // holds the raft log
	state   *storage.MemoryDisk
	process *process // nil while it is stopped
	drift   int64    // of its clock, in parts per million
	level   uint32   // newest feature level that its release supports
	holds   int      // faults that keep it stopped
	replica bool     // it is a read replica
	gone    bool     // it has left the cluster for good
	lost    bool     // its data is lost or damaged, and it has neither published itself since nor been removed
	why     error    // why the last process ended by itself
}

// addMember adds a machine with empty disks.
func (s *Sim) addMember() *member {
	n := len(s.members) + 1
	m := &member{sim: s, name: fmt.Sprintf("n%d", n), id: uint64(n), disk: disk.New(s.rand), state: storage.NewMemoryDisk(), level: command.Level}
	if d := s.setting.drift; d > 0 {
		m.drift = s.rand.Int64N(2*d+1) - d
	}
	s.members = append(s.members, m)
	s.byID[m.id] = m
	return m
}

// clock returns the time that the member's clock shows.
func (m *member) clock() time.Time {
	return epoch().Add(m.sim.now + m.sim.now*time.Duration(m.drift)/1e6)
}

// onClock returns how long it takes until the member's clock has advanced by d.
func (m *member) onClock(d time.Duration) time.Duration { return d - d*time.Duration(m.drift)/1e6 }

func (m *member) peerURLs() []string { return []string{"http://" + m.name} }

func (m *member) logOptions() raftlog.Options {
	return raftlog.Options{FS: m.disk, Dir: "/log", SegmentSize: m.sim.setting.segmentBytes, Logger: m.sim.logger}
}

// createCluster creates the first members and starts them.
func (s *Sim) createCluster() {
	for range s.setting.nodes {
		m := s.addMember()
		s.founders = append(s.founders, membership.Member{ID: membership.ID(m.id), PeerURLs: m.peerURLs()})
	}
	for _, m := range s.members {
		if s.setting.oldRelease {
			m.level--
		}
		m.createData(s.founders)
		m.start()
	}
}

// createData writes the first log and state of a member of a new cluster.
func (m *member) createData(list []membership.Member) {
	incarnation := m.sim.rand.Uint64() | 1
	l, err := raftlog.Create(m.logOptions(), raftlog.Origin{ID: incarnation, Index: origin, Term: 1})
	m.must(err)
	m.must(l.Close())
	e, err := storage.Open(storage.Options{Memory: m.state})
	m.must(err)
	first := state.InitialState{
		Origin: state.Position{Index: origin, Term: 1}, LogID: incarnation, Cluster: clusterID, Local: membership.ID(m.id), Members: list,
	}
	if m.sim.setting.oldRelease {
		first.Imported = &state.ImportedState{Level: command.Level - 1}
	}
	m.must(state.Create(e, first))
	m.must(e.Close())
}

// must ends the simulation if a step fails that cannot fail.
func (m *member) must(err error) {
	if err != nil {
		panic(fmt.Sprintf("%s: %v", m.name, err))
	}
}

// start starts the member's process. A member whose data is damaged or that was removed does not start.
func (m *member) start() {
	if m.process != nil || m.holds > 0 || m.gone {
		return
	}
	s := m.sim
	p := &process{member: m, sim: s, seed: s.rand.Uint64() >> 1, links: map[uint64]*link{}}
	if err := p.open(); err != nil {
		s.trace("%s cannot start: %v", m.name, err)
		m.disk.Kill()
		m.state = m.state.Crash(m.state.Unflushed())
		m.stopped(err)
		return
	}
	m.process = p
	s.count.Restarts++
	s.trace("%s starts: log up to %d, state up to %d", m.name, p.lastIndex(), p.machine.Applied().Index)
	p.run()
}

// historyPolicy returns what a member keeps of compacted changes: every second one nothing, the others a minute in different
// sizes. No other member may notice.
func (m *member) historyPolicy() archive.Policy {
	return archive.Policy{MaxBytes: int64(m.id) << 12, Retentions: []archive.Retention{{Keep: int64(m.id%2) * time.Minute.Milliseconds()}}}
}

// open opens the log and the state and creates the core.
func (p *process) open() error {
	m, s := p.member, p.sim
	var err error
	if p.log, err = raftlog.Open(m.logOptions()); err != nil {
		return fmt.Errorf("open the raft log: %w", err)
	}
	if p.engine, err = storage.Open(storage.Options{Memory: m.state}); err != nil {
		return fmt.Errorf("open the state: %w", err)
	}
	const large = 18 // bytes; the clients' records have about as many, so that both forms occur
	options := mvcc.Options{HistoryEvents: 64, LargeRecordBytes: large, Archive: m.historyPolicy()}
	machine, err := state.Open(p.engine, options)
	if err != nil {
		return fmt.Errorf("open the state: %w", err)
	}
	if machine.Members().Removed(membership.ID(m.id)) {
		return replication.ErrRemoved
	}
	if level := machine.Level(); level > m.level {
		s.history.Fail("%s cannot start: its release knows feature level %d, and the cluster runs at level %d", m.name, m.level, level)
	}
	if err := replica.CheckLog(p.log, machine); err != nil {
		return fmt.Errorf("check the raft log: %w", err)
	}
	p.machine, p.lastID = s.history.Machine(m.name, machine), p.seed
	p.core, err = consensus.New(m.clock(), consensus.Config{
		ID: m.id, Log: p.log, Applied: machine.Applied(), Members: machine.Members(), Level: machine.Level, Incarnation: p.log.ID(), Seed: p.seed,
		Heartbeat: s.setting.heartbeat, Election: s.setting.election, LeaseReads: s.setting.leaseReads, TickAdvance: true,
		Metrics: s.config.Metrics, Logger: s.logger.With("member", m.name),
	})
	if err != nil {
		return fmt.Errorf("start the core: %w", err)
	}
	p.view = p.core.View()
	p.hub = watch.New(machine.KV(), watch.Options{Seed: p.seed, StreamEvents: 16})
	p.lessor = lessor.NewCore(m.clock(), lessor.Options{
		Leases: machine.Leases(), Leadership: p, ElectionTimeout: s.setting.election, Metrics: s.config.Metrics.Lease, Logger: s.logger,
	})
	p.confirmations = lessor.NewConfirmations(s.setting.election)
	return nil
}

// exit is a way in which a process ends.
type exit int

const (
	killed    exit = iota // the operating system keeps what was written
	powerLoss             // the disk loses what was not synced
	closed                // the process ends in an orderly way
)

// stop ends the process. A write to the log that is under way may have been carried out in part.
func (m *member) stop(how exit) {
	p := m.process
	if p == nil {
		return
	}
	s := m.sim
	if how == closed {
		// With a bad disk, closing fails, and the end is that of a killed process.
		_ = errors.Join(p.log.Close(), p.engine.Close())
	} else if p.appending != nil {
		// The data is written and its sync does not end.
		faults := m.disk.Faults
		m.disk.Faults = disk.Faults{SyncErrors: 1, WriteErrors: 0.3}
		_, _ = p.log.Append(batch(p.appending)) // nobody learns of the result
		m.disk.Faults = faults
	}
	m.process = nil
	if how == powerLoss {
		m.disk.PowerFailure()
	} else {
		m.disk.Kill()
	}
	m.state = m.state.Crash(s.rand.IntN(m.state.Unflushed() + 1))
	p.disconnectAll(how == killed)
	s.loseCalls(p)
}

// exits ends a process that has stopped by itself because of an error.
func (p *process) exits(err error) {
	if p.member.process != p {
		return
	}
	p.sim.trace("%s exits: %v", p.member.name, err)
	p.member.stop(killed)
	p.member.stopped(err)
}

// restartPause is the time after which a process that has exited is started again.
const restartPause = 2 * time.Second

// stopped decides what happens to a member whose process has exited or could not start.
func (m *member) stopped(err error) {
	m.why = err
	var damaged *raftlog.DamagedError
	switch {
	case errors.Is(err, replication.ErrRemoved):
		m.gone = true
	case errors.Is(err, consensus.ErrDataLost), errors.As(err, &damaged):
		m.gone = true
		m.sim.replace(m)
	default:
		m.sim.after(restartPause, m.start)
	}
}

// running returns the members whose process runs.
func (s *Sim) running() []*member {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *member) bool { return m.process == nil })
}
