package rpc

import (
	"errors"
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// errConnectionLost means that a request timed out after this member had lost connections to its peers.
var errConnectionLost = errors.New("request timed out, possibly due to connection lost")

// links reports the connections between this member and its peers.
type links struct {
	self    uint64
	replica Replica
	members *membership.Table
	cluster Cluster // nil with a datastore
}

func (d Deps) links() links {
	return links{self: d.MemberID, replica: d.Replica, members: d.Machine.Members(), cluster: d.Cluster}
}

// connected reports whether a member has been connected since before a point in time.
func (l links) connected(id uint64, before time.Time) bool {
	if id == l.self {
		return true
	}
	since, ok := l.cluster.ActiveSince(id)
	return ok && since.Before(before)
}

// countConnected returns how many of the members, this one included, have been connected since before a point in
// time.
func (l links) countConnected(members []membership.Member, before time.Time) (n int) {
	for _, m := range members {
		if l.connected(uint64(m.ID), before) {
			n++
		}
	}
	return n
}

// explainTimeout replaces a timeout by errConnectionLost if connections were lost since the request began: the
// connection to the leader, or on the leader those to a quorum.
func (l links) explainTimeout(err error, start time.Time) error {
	if l.cluster == nil || !errors.Is(err, replication.ErrTimeout) {
		return err
	}
	switch leader := l.replica.Status().Leader; {
	case leader == 0:
		return err
	case leader == l.self:
		counted := slices.DeleteFunc(l.members.List(), func(m membership.Member) bool { return m.Replica })
		if l.countConnected(counted, start) >= quorum(len(counted)) {
			return err
		}
	case l.connected(leader, start):
		return err
	}
	return errConnectionLost
}

// quorum returns how many of the voters are a majority.
func quorum(voters int) int { return voters/2 + 1 }
