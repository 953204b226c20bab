package sim

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/raft/consensus"
	"github.com/keelson-db/keelson/internal/raft/retention"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/service/lessor"
	"github.com/keelson-db/keelson/internal/service/watch"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
	"github.com/keelson-db/keelson/internal/testing/sim/check"
)

// process is a running member: the core with its log and state. It does what the goroutines of package replica do.
type process struct {
	member *member
	sim    *Sim
	seed   uint64

	log     *raftlog.Log
	engine  *storage.Engine
	machine *check.Machine
	core    *consensus.Core
	view    *consensus.View
	holds   retention.Table
	lastID  uint64 // of a proposal
	links   map[uint64]*link

	appends     []*consensus.Append // waiting for the disk
	applies     []*consensus.Apply  // waiting for the state machine
	appending   *consensus.Append
	applying    *consensus.Apply
	appendSince time.Time
	applySince  time.Time
	snapshotAt  state.Position
	wakeAt      time.Time // of the earliest scheduled wake-up
	paused      bool
	held        []func() // what has happened while it is paused

	hub           *watch.Hub
	lessor        *lessor.Core
	confirmations *lessor.Confirmations
	leaseCommands []*lessor.Command // proposed and not answered
	keepalives    []func()          // waiting for one of them

	published bool // this member's attributes are in the member list
	fetching  bool // a snapshot transfer is under way
}

// later runs f in this process after a delay, unless the process has ended by then.
func (p *process) later(d time.Duration, f func()) {
	p.sim.after(d, func() { p.do(f) })
}

// do runs f in this process now, or when it continues if it is paused.
func (p *process) do(f func()) {
	switch {
	case p.member.process != p:
	case p.paused:
		p.held = append(p.held, f)
	default:
		f()
	}
}

// resume ends a pause.
func (p *process) resume() {
	p.paused = false
	held := p.held
	p.held = nil
	for _, f := range held {
		p.do(f)
	}
}

// run starts the timers of a new process.
func (p *process) run() {
	p.connectAll()
	p.advance()
	p.later(p.member.onClock(p.sim.between(0, p.sim.setting.heartbeat)), p.tick)
	p.later(p.sim.between(0, jobInterval), p.jobs)
}

func (p *process) now() time.Time { return p.member.clock() }

func (p *process) lastIndex() uint64 {
	last, _ := p.log.LastIndex() // it fails only if the log has failed
	return last
}

func (p *process) tick() {
	now := p.now()
	var w consensus.Work
	if p.appending != nil {
		w.Log = now.Sub(p.appendSince)
	}
	if p.applying != nil {
		w.Apply = now.Sub(p.applySince)
	}
	p.core.Tick(now, w)
	if at := p.machine.Applied(); at != p.snapshotAt {
		p.snapshotAt = at
		if err := p.log.SetSnapshot(at.Index, at.Term, p.machine.ConfState()); err != nil {
			p.exits(err)
			return
		}
	}
	p.advance()
	if p.member.process == p {
		p.expireLeases()
	}
	p.later(p.member.onClock(p.sim.setting.heartbeat), p.tick)
}

// advance carries out the effects of the core until there is nothing left that can be done at once.
func (p *process) advance() {
	for p.member.process == p {
		e, err := p.core.Advance(p.now())
		if err != nil {
			p.exits(err)
			return
		}
		p.updateView(e)
		again := p.send(e.Messages)
		p.appends, p.applies = append(p.appends, e.Appends...), append(p.applies, e.Applies...)
		for _, a := range e.Answers {
			a.Proposal.Waiter.(func(*replication.Result, error))(nil, a.Err)
		}
		for _, r := range e.Reads {
			r.Read.Waiter.(func(error))(r.Err)
		}
		p.wake(e.WakeAt)
		again = p.startAppends() || again
		again = p.startApplies() || again
		if !again {
			return
		}
	}
}

func (p *process) updateView(e *consensus.Effects) {
	if e.View != nil {
		if s := p.sim; s.tracing() && (e.View.Leader != p.view.Leader || e.View.Role != p.view.Role) {
			s.trace("%s is %s in term %d, leader %s", p.member.name, e.View.Role[len("State"):], e.View.Term, s.name(e.View.Leader))
		}
		if e.View.Leader == p.member.id && p.view.Leader != p.member.id {
			p.sim.count.Elections++
			p.sim.history.Leads(p.member.name, e.View.Term)
		}
		p.checkReplica(e.View)
		p.view = e.View
	}
	if e.NeededSnapshot != nil {
		p.fetch(e.NeededSnapshot)
	}
}

// wake schedules a call of advance.
func (p *process) wake(at time.Time) {
	now := p.now()
	if at.IsZero() || !p.wakeAt.IsZero() && !p.wakeAt.After(at) {
		return
	}
	p.wakeAt = at
	p.later(max(0, p.member.onClock(at.Sub(now)))+time.Microsecond, func() {
		if p.wakeAt.Equal(at) {
			p.wakeAt = time.Time{}
		}
		p.advance()
	})
}

func batch(a *consensus.Append) raftlog.Batch {
	return raftlog.Batch{HardState: a.HardState, Entries: a.Entries, Sync: true}
}

// startAppends starts the next write to the log. It reports whether the core has learned of a finished one.
func (p *process) startAppends() (finished bool) {
	for p.appending == nil && len(p.appends) > 0 {
		a := p.appends[0]
		p.appends = p.appends[1:]
		if a.Write {
			p.appending, p.appendSince = a, p.now()
			p.later(p.member.disk.SyncTime(), p.finishAppend)
			return finished
		}
		p.appended(a)
		finished = true
	}
	return finished
}

// finishAppend makes the present write durable.
func (p *process) finishAppend() {
	a := p.appending
	p.appending = nil
	if _, err := p.log.Append(batch(a)); err != nil {
		p.exits(err)
		return
	}
	p.appended(a)
	p.advance()
}

func (p *process) appended(a *consensus.Append) {
	p.sendAll(a.Messages) // the leader repeats its request if a response is lost
	p.core.Appended(p.now(), a)
}

// startApplies applies committed entries, at once or after a delay. It reports whether the core has learned of it.
func (p *process) startApplies() (finished bool) {
	for p.applying == nil && len(p.applies) > 0 {
		p.applying, p.applySince = p.applies[0], p.now()
		p.applies = p.applies[1:]
		if s := p.sim; s.happens(s.setting.slowApply) {
			p.later(s.between(0, 300*time.Millisecond), func() {
				if p.apply() {
					p.advance()
				}
			})
			return finished
		}
		if !p.apply() {
			return false
		}
		finished = true
	}
	return finished
}

// apply applies the present group of entries. It returns false if the process has exited.
func (p *process) apply() bool {
	a := p.applying
	p.applying = nil
	p.machine.Group(a.Entries)
	results, err := a.To(p.machine)
	if err != nil {
		p.exits(err)
		return false
	}
	for i := range results {
		results[i].Proposal.Waiter.(func(*replication.Result, error))(&results[i], nil)
	}
	p.core.Applied(p.now(), a)
	p.distribute()
	return true
}

// send sends messages and reports to the core those that had no connection.
func (p *process) send(messages []*raftpb.Message) (dropped bool) {
	for _, m := range p.sendAll(messages) {
		p.core.Dropped(p.now(), m)
		dropped = true
	}
	return dropped
}
