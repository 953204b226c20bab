package maintenance

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

const (
	// differenceTimeout limits the search for the first difference between two members. A member that must stop keeps
	// serving for that time.
	differenceTimeout = 15 * time.Second
	// maxLoggedKeys is how many changed keys of a revision are logged (count).
	maxLoggedKeys = 5
)

// ErrNoPeers is returned where a member of a cluster would ask another one.
var ErrNoPeers = errors.New("servers above a SQL datastore have no connections to each other: ask it at its own address")

// PeerHasher requests data from other members.
type PeerHasher interface {
	// HashKV returns a member's hash of the keys up to a revision, and the compact revision that it was
	// computed for. The error wraps mvcc.ErrFutureRev if the member has not reached the revision.
	HashKV(ctx context.Context, member uint64, rev mvcc.Rev) (mvcc.Hash, error)
}

// logDifference logs the first difference between this member and one of the members in v.others.
func (c *ConsistencyChecker) logDifference(ctx context.Context, m state.Mark, v comparison) {
	ctx, cancel := context.WithTimeout(ctx, differenceTimeout)
	defer cancel()
	for _, id := range v.others {
		where, err := c.findFirstDifference(ctx, id, m.Rev)
		if err == nil {
			c.opts.Logger.Error("this member's data differs from that of another one", "first-difference", where, "compared-with", hexIDs([]uint64{id}), "revision", int64(m.Rev))
			return
		}
		c.opts.Logger.Warn("could not find out where this member differs", "compared-with", hexIDs([]uint64{id}), "error", err.Error())
	}
}

// findFirstDifference finds the first revision at which the keys of two members differ, by binary search, and describes
// it.
func (c *ConsistencyChecker) findFirstDifference(ctx context.Context, other uint64, at mvcc.Rev) (string, error) {
	if c.opts.Peers == nil {
		return "", ErrNoPeers
	}
	same := func(rev mvcc.Rev) (bool, error) {
		own, _, err := c.opts.Machine.KV().HashKV(ctx, rev)
		if err != nil {
			return false, err
		}
		theirs, err := c.opts.Peers.HashKV(ctx, other, rev)
		if errors.Is(err, mvcc.ErrFutureRev) {
			return false, nil // the member has already applied the mark, so it has fewer revisions there
		}
		if err != nil {
			return false, err
		}
		if own.Compact != theirs.Compact {
			return false, fmt.Errorf("the members have compacted to %d and %d", own.Compact, theirs.Compact)
		}
		return own.Hash == theirs.Hash, nil
	}
	if equal, err := same(at); err != nil {
		return "", err
	} else if equal {
		return fmt.Sprintf("the keys are the same up to revision %d: either the other one has more revisions there, or members, voters, alarms, "+
			"versions, users or leases differ", at), nil
	}
	low := max(c.opts.Machine.KV().Stats().CompactRev, 1) // the keys may already differ at this revision
	if equal, err := same(low); err == nil && !equal {
		return fmt.Sprintf("at or before revision %d, which history begins with", low), nil
	}
	high := at
	for low+1 < high {
		middle := low + (high-low)/2
		equal, err := same(middle)
		if ctx.Err() != nil {
			return fmt.Sprintf("between revisions %d and %d", low+1, high), nil // the search has run out of time
		}
		if err != nil {
			return "", err
		}
		if equal {
			low = middle
		} else {
			high = middle
		}
	}
	return c.describeRevision(high), nil
}

// describeRevision returns the revision and the keys whose latest change on this member is at that revision.
func (c *ConsistencyChecker) describeRevision(rev mvcc.Rev) string {
	text := fmt.Sprintf("revision %d", rev)
	view := c.opts.Machine.KV().View()
	defer view.Close()
	named := 0
	view.Items([]byte{0}, []byte{0}, func(it *mvcc.Item) bool {
		if it.Mod == rev && named < maxLoggedKeys {
			text += fmt.Sprintf(", key %q", it.Key())
			named++
		}
		return named < maxLoggedKeys
	})
	if named == 0 {
		text += ", whose keys were changed again since"
	}
	return text
}
