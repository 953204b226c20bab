package consensus

import (
	"go.etcd.io/raft/v3"

	"github.com/keelson-db/keelson/internal/replication"
)

// cutOffTimeouts is how long a read replica has heard no leader when it counts as cut off, in election timeouts. An election
// takes up to two.
const cutOffTimeouts = 3

// refuseIfCutOff answers what waits for a leader while this member is a read replica that is cut off. A voter keeps its clients
// waiting, because its vote may end the wait. A replica can do nothing about it, and its clients may have another endpoint.
func (c *Core) refuseIfCutOff() {
	cutOff := c.view.Leader == raft.None && c.now.Sub(c.leaderHeardAt) >= cutOffTimeouts*c.config.Election &&
		c.config.Members.LocalIsReplica()
	if cutOff != c.view.CutOff {
		c.view.CutOff, c.viewChanged = cutOff, true
		if cutOff {
			c.logger.Warn("this read replica reaches no leader: it refuses writes and linearizable reads, and serves serializable reads of its own data")
		}
	}
	if !cutOff {
		return
	}
	for _, p := range c.proposals.selectWaiting(func(p *Proposal) bool { return !p.proposed() }) {
		c.answer(p, replication.ErrCutOff)
	}
	c.abortReads(replication.ErrCutOff)
}
