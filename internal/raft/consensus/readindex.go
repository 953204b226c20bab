package consensus

import (
	"encoding/binary"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/replication"
)

// Read is a linearizable read that waits until this member's state holds everything that was acknowledged before it.
type Read struct {
	Waiter any // for the caller's use

	queuedAt time.Time
}

// readRound is one ReadIndex request to the leader. It serves every read that was waiting when it was sent.
type readRound struct {
	id        uint64
	waiting   []*Read
	index     uint64    // the read index that the quorum confirmed; 0 until then
	firstSent time.Time // when the request was first sent
	lastSent  time.Time // when the request was last sent
}

// readRetry is the time after which a ReadIndex request without a response is sent again.
const readRetry = 500 * time.Millisecond

// Read queues linearizable reads. The next call of Advance starts a round for them, unless one is under way.
func (c *Core) Read(now time.Time, list []*Read) {
	c.setTime(now)
	for _, read := range list {
		read.queuedAt = now
	}
	c.queuedReads = append(c.queuedReads, list...)
}

// startQueuedReads starts a round for all queued reads, unless one is under way, and sets Effects.AwaitsReads. So a single
// reader never waits, and under load a round serves all reads that have arrived since the last one. The next round does not
// wait for a distant quorum or for a lost message: the wait is limited as that of proposals.
func (c *Core) startQueuedReads() {
	if len(c.queuedReads) > 0 && c.view.Leader != raft.None && !c.now.Before(c.nextReadRound()) {
		c.startReadRound(c.queuedReads)
		c.queuedReads = nil
	}
	next := c.nextReadRound()
	if c.effects.AwaitsReads = !c.now.Before(next); !c.effects.AwaitsReads {
		c.wakeAt(next)
	}
}

// nextReadRound returns when the next round may start; the zero time if none is under way.
func (c *Core) nextReadRound() (at time.Time) {
	if n := len(c.readRounds); n > 0 && c.readRounds[n-1].index == 0 {
		at = c.readRounds[n-1].firstSent.Add(c.config.Heartbeat / pipelineDivisor)
	}
	return at
}

func (c *Core) startReadRound(waiting []*Read) {
	c.lastRoundID++
	round := &readRound{id: c.lastRoundID, waiting: waiting, firstSent: c.now}
	c.readRounds = append(c.readRounds, round)
	c.sendReadIndex(round)
}

// readContextBytes is the length of the context of a ReadIndex request, in bytes.
const readContextBytes = 16

// sendReadIndex sends the ReadIndex request of a round. Its context is this member's ID and the round's ID. Raft
// drops the request while no leader is known; retryReads sends it again.
func (c *Core) sendReadIndex(round *readRound) {
	round.lastSent = c.now
	if !c.mayAnswerReadIndex() {
		return
	}
	readContext := binary.BigEndian.AppendUint64(make([]byte, 0, readContextBytes), c.config.ID)
	c.node.ReadIndex(binary.BigEndian.AppendUint64(readContext, round.id))
}

// mayAnswerReadIndex reports whether raft may get a ReadIndex request. The only voter does not pass one on before it has
// applied an entry of its term: raft would answer at once with the commit index that it knows, and after a restart that
// is lower than what was acknowledged. The request is repeated.
func (c *Core) mayAnswerReadIndex() bool { return c.leaderReady || !c.onlyVoter() }

// answerReadIndex answers the ReadIndex request of another member at once, if that member and this leader are a majority of
// the voters. It returns false if the others have to be asked.
//
// The request itself confirms that this member still leads. Its sender has sent it after the read began, to the member that
// it knew as the leader of its term. So its term was not higher than this leader's is now, and neither was this leader's.
// A leader of a higher term would have needed the vote of one of the two before it could acknowledge a write.
func (c *Core) answerReadIndex(m *raftpb.Message) bool {
	s := c.node.BasicStatus()
	if s.RaftState != raft.StateLeader || c.applied.Term != s.GetTerm() || !c.isMajority(c.config.ID, m.GetFrom()) {
		return false
	}
	c.effects.Messages = append(c.effects.Messages, &raftpb.Message{
		Type: raftpb.MsgReadIndexResp.Enum(), From: new(c.config.ID), To: new(m.GetFrom()), Term: new(s.GetTerm()),
		Index: new(s.GetCommit()), Entries: m.GetEntries(),
	})
	return true
}

// isMajority reports whether a list of different members holds a majority of the voters.
func (c *Core) isMajority(ids ...uint64) bool {
	voters, n := c.conf.GetVoters(), 0
	for _, id := range ids {
		if slices.Contains(voters, id) {
			n++
		}
	}
	return n > len(voters)/2
}

// recordReadIndex records the read index of a round and extends the read lease if this member leads.
func (c *Core) recordReadIndex(readContext []byte, index uint64) {
	if len(readContext) != readContextBytes || binary.BigEndian.Uint64(readContext) != c.config.ID {
		return
	}
	id := binary.BigEndian.Uint64(readContext[8:])
	for _, round := range c.readRounds {
		if round.id == id {
			round.index = index
			if c.view.leads() {
				c.extendLease(round.firstSent)
			}
			return
		}
	}
}

// releaseReads answers the reads of rounds that are confirmed and whose read index is applied.
func (c *Core) releaseReads() {
	alone := c.view.CanReadAlone(c.applied)
	c.readRounds = slices.DeleteFunc(c.readRounds, func(round *readRound) bool {
		ready := alone || (round.index != 0 && c.applied.Index >= round.index)
		if ready {
			c.answerReads(round.waiting, nil)
		}
		return ready
	})
}

func (c *Core) answerReads(list []*Read, err error) {
	for _, read := range list {
		c.effects.Reads = append(c.effects.Reads, ReadAnswer{read, err})
	}
}

// retryReads sends requests without a response again, at once if the leader has changed. Reads that have waited too
// long end with ErrTimeout.
func (c *Core) retryReads(leaderChanged bool) {
	c.queuedReads = c.expireReads(c.queuedReads)
	c.readRounds = slices.DeleteFunc(c.readRounds, func(round *readRound) bool {
		round.waiting = c.expireReads(round.waiting)
		if len(round.waiting) == 0 {
			return c.now.Sub(round.firstSent) >= c.leaderTimeout() // it can no longer extend the read lease
		}
		if round.index == 0 && (leaderChanged || c.now.Sub(round.lastSent) >= readRetry) {
			c.config.Metrics.Server.SlowReadIndex.Inc()
			c.sendReadIndex(round)
		}
		return false
	})
}

// expireReads ends the reads in a list that have waited too long with ErrTimeout, and returns the others.
func (c *Core) expireReads(list []*Read) []*Read {
	tooOld := c.now.Add(-c.timeout())
	return slices.DeleteFunc(list, func(read *Read) bool {
		expired := read.queuedAt.Before(tooOld)
		if expired {
			c.config.Metrics.Server.ReadIndexFailed.Inc()
			c.effects.Reads = append(c.effects.Reads, ReadAnswer{read, replication.ErrTimeout})
		}
		return expired
	})
}

// abortReads ends all waiting reads with an error.
func (c *Core) abortReads(err error) {
	for _, round := range c.readRounds {
		c.answerReads(round.waiting, err)
	}
	c.answerReads(c.queuedReads, err)
	c.readRounds, c.queuedReads = nil, nil
}
