package sim

import (
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/raft/consensus"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/service/lessor"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/lease"
)

// Leading implements lessor.Leadership.
func (p *process) Leading() (term uint64, ok bool) {
	return p.view.Term, p.view.Leader == p.member.id && p.machine.Applied().Term == p.view.Term
}

// LeaderChanged implements lessor.Leadership. A lessor.Core does not call it.
func (p *process) LeaderChanged() <-chan struct{} { return nil }

func (p *process) leader() lessor.Leader {
	return lessor.Leader{Term: p.view.Term, Leads: p.view.Leader == p.member.id}
}

// expireLeases proposes what the lessor has decided, and continues the keepalives that have waited for it.
func (p *process) expireLeases() {
	for _, c := range slices.Clone(p.leaseCommands) {
		if err := c.Context().Err(); err != nil {
			p.leaseCommandEnded(c, err)
		}
	}
	due, _ := p.lessor.Commands(p.now())
	for _, c := range due {
		p.leaseCommands = append(p.leaseCommands, c)
		p.lastID++
		encoded, err := command.AppendEncoded(nil, command.Command{ID: p.lastID, Op: c.Op})
		p.member.must(err)
		ended := func(_ *replication.Result, err error) { p.leaseCommandEnded(c, err) }
		p.submit(&consensus.Proposal{
			Proposal: replication.Proposal{
				ID: p.lastID, Op: c.Op, Encoded: encoded, RequiredTerm: c.Term, Waiter: ended,
			},
		})
	}
	waiting := p.keepalives
	p.keepalives = nil
	for _, next := range waiting {
		next()
	}
}

// leaseCommandEnded reports the result of a command to the lessor, once.
func (p *process) leaseCommandEnded(c *lessor.Command, err error) {
	if i := slices.Index(p.leaseCommands, c); i >= 0 {
		p.leaseCommands = slices.Delete(p.leaseCommands, i, i+1)
		p.lessor.Finished(p.now(), c, err)
	}
}

// renew renews a lease as the leader, with the steps of rpc.ConfirmedLessor.
func (p *process) renew(id int64, answer func(ttl int64, err error)) {
	k := new(lessor.Keepalive)
	var do func(step lessor.Step)
	do = func(step lessor.Step) {
		switch step {
		case lessor.StepRenew:
			ttl, wait, err := p.lessor.Renew(p.now(), lease.ID(id))
			if wait != nil {
				p.keepalives = append(p.keepalives, func() { p.awaitRenewal(wait, k, do) })
				return
			}
			do(k.Renewed(p.now(), p.leader(), p.confirmations, ttl, err))
		case lessor.StepConfirm:
			one := lessor.Begin(p.now(), p.leader())
			p.core.Read(p.now(), []*consensus.Read{{Waiter: func(err error) {
				p.later(0, func() {
					if err == nil {
						err = p.confirmations.End(one, p.leader())
					}
					do(k.Confirmed(err))
				})
			}}})
			p.advance()
		default:
			answer(k.Result())
		}
	}
	do(k.Start(p.leader()))
}

// awaitRenewal renews a lease again when the command that it has waited for has ended.
func (p *process) awaitRenewal(wait *lessor.Wait, k *lessor.Keepalive, do func(lessor.Step)) {
	select {
	case <-wait.Done:
	default:
		p.keepalives = append(p.keepalives, func() { p.awaitRenewal(wait, k, do) })
		return
	}
	if err := wait.Err(); err != nil {
		do(k.Renewed(p.now(), p.leader(), p.confirmations, 0, err))
		return
	}
	do(lessor.StepRenew)
}

// leaseTTL returns how long a client may rely on a lease of a number of seconds, whatever the members' clocks do.
func (s *Sim) leaseTTL(seconds int64) time.Duration {
	d := time.Duration(seconds) * time.Second
	return d - d*time.Duration(s.setting.drift)/1e6 - time.Microsecond
}

// errNoLeader is the result of a keepalive that reaches no leader.
var errNoLeader = errors.New("no leader")

// useLease grants a lease, renews the one that the client has, writes a key with it or revokes it.
func (c *client) useLease(call *call) {
	s := c.sim
	switch n := s.rand.IntN(10); {
	case c.lease == 0:
		s.leases++
		id, ttl, sent := s.leases, 1+s.rand.Int64N(20), s.now
		call.granted = func() {
			c.lease = id
			s.history.Promised(c.name, id, sent+s.leaseTTL(ttl))
		}
		c.write(call, "grant", &pb.LeaseGrantRequest{ID: id, TTL: ttl})
	case n < 5:
		c.keepAlive(call)
	case n < 8:
		key := c.key()
		c.write(call, "put with lease "+string(key), &pb.PutRequest{Key: key, Value: c.value(call), Lease: c.lease})
	case n < 9:
		c.write(call, "revoke", &command.LeaseRevoke{IDs: []int64{c.lease}})
		c.lease = 0
	default:
		c.lease = 0 // the client forgets the lease, which has to expire
		c.read(call, []byte("k"), []byte("l"), false)
	}
}

// keepAlive renews the client's lease on the leader.
func (c *client) keepAlive(call *call) {
	s, id, sent := c.sim, c.lease, c.sim.now
	call.what = "keep alive"
	answer := func(ttl int64, err error) {
		c.respond(call, func() string {
			switch {
			case err != nil:
				return err.Error()
			case ttl == 0:
				s.history.Missing(c.name, id)
				c.lease = 0
				return "the lease does not exist"
			}
			s.history.Promised(c.name, id, sent+s.leaseTTL(ttl))
			return "renewed"
		})
	}
	leader := s.byID[call.process.view.Leader]
	if leader == nil || leader.process == nil || leader.process.paused {
		answer(0, errNoLeader)
		return
	}
	call.process = leader.process
	leader.process.renew(id, answer)
}
