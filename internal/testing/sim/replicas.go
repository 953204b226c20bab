package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/raft/consensus"
)

const (
	// replicaSeeds is the size of the blocks of seeds that alternate between scenarios without and with read replicas.
	replicaSeeds = 256
	// maxReplicas is the largest number of read replicas that run at once.
	maxReplicas = 3
)

// addReplicas lets two read replicas join at the start, and a third one at any time. The first two get the names after
// the founders', so that the faults of the scenario hit them.
func (c *Scenario) addReplicas(r *rand.Rand) {
	moment := func() time.Duration { return time.Duration(r.Int64N(int64(c.Duration))).Truncate(time.Millisecond) }
	away := moment()
	c.Faults = append(c.Faults,
		Fault{At: time.Second, Verb: "replica"},
		Fault{At: time.Second, Verb: "replica"},
		Fault{At: moment(), Verb: "replica"},
		Fault{
			At: away, For: min(15*time.Second, c.Duration-away),
			Verb: "isolate", Members: []string{fmt.Sprint("n", c.Nodes+1)},
		})
	slices.SortStableFunc(c.Faults, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
}

func (c Scenario) hasReplicas() bool {
	return slices.ContainsFunc(c.Faults, func(f Fault) bool { return f.Verb == "replica" })
}

// replicas returns the number of read replicas that run.
func (s *Sim) replicas() int {
	return len(slices.DeleteFunc(s.running(), func(m *member) bool { return !m.replica }))
}

// checkReplica checks that a read replica only follows, and that no other member counts as cut off.
func (p *process) checkReplica(v *consensus.View) {
	switch m := p.member; {
	case m.replica && (v.Role != "StateFollower" || slices.Contains(p.machine.ConfState().GetVoters(), m.id)):
		p.sim.history.Fail("%s is a read replica and takes part in elections", m.name)
	case v.CutOff && (!m.replica || v.Leader != 0):
		p.sim.history.Fail("%s refuses its clients as cut off, with the leader %s", m.name, p.sim.name(v.Leader))
	}
}
