package peer

// The feature level at which a cluster is founded is not in its log: each founder writes that of its own release into
// its first state. Founders with different levels would apply the same entries differently, so they must agree before
// they exchange any. The rule is that a newcomer, a founder that has not taken part in an election yet, takes the level
// of a member that has. Two newcomers take the lower level, which both releases support.
//
// The level of a running cluster is still the one at which it was founded, because it is raised only after every
// member has announced its release.

import (
	"context"
	"fmt"

	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// FoundingLevelError ends the run of a newcomer that has to begin again at another feature level.
type FoundingLevelError struct {
	Member uint64 // the member whose level this one takes
	Level  uint32
}

// Error implements error.
func (e *FoundingLevelError) Error() string {
	return fmt.Sprintf("member %x has founded the cluster at feature level %d, and this member at another", e.Member, e.Level)
}

// askedLevel is the feature level of a member's state during one start of its process.
type askedLevel struct {
	run   uint64
	level uint32
}

// isNewcomer reports whether a member is still at the position at which every log begins.
func isNewcomer(g replica.Greeting) bool { return g.Term <= 1 && g.LastIndex <= 1 }

// checkFounding returns an error if this member and another one cannot share a log yet, because one of them is a
// newcomer with another feature level.
func (m *Mesh) checkFounding(g *greeting) error {
	if m.o.MinLevel == nil || m.o.AskLevel == nil {
		return nil
	}
	known, listed := m.o.Members.Get(membership.ID(g.From))
	iAmNew, itIsNew := isNewcomer(m.raft.Greeting()), isNewcomer(g.Greeting)
	// A member that has announced itself before is no newcomer. It has lost its data, and is told so later.
	if awaited := itIsNew && listed && known.Incarnation == 0; !iAmNew && !awaited {
		return nil
	}
	theirs, err := m.stateLevel(g)
	if err != nil {
		return fmt.Errorf("ask for the feature level of its data: %w", err)
	}
	ours := m.o.MinLevel()
	switch {
	case theirs == ours:
		return nil
	case iAmNew && theirs <= m.o.Level && (!itIsNew || theirs < ours):
		other := &FoundingLevelError{Member: g.From, Level: theirs}
		m.fail(other)
		return other
	case iAmNew && !itIsNew:
		return fmt.Errorf("%w: the cluster has feature level %d, and this release only %d; start this member with "+
			"a newer release", errIncompatible, theirs, m.o.Level)
	case g.stateLevel == 0:
		return fmt.Errorf("%w: member %x has founded the cluster at feature level %d, and member %x at %d; start "+
			"the first with the release of the second, which adapts its data", errIncompatible, g.From, theirs, m.local, ours)
	}
	return nil // it takes this member's level when it reads the greeting
}

// stateLevel returns the feature level of another member's state. A release that does not greet with it is asked, once
// for each of its starts.
func (m *Mesh) stateLevel(g *greeting) (uint32, error) {
	if g.stateLevel != 0 {
		return g.stateLevel, nil
	}
	r := m.remote(g.From)
	if r == nil {
		return 0, replica.ErrUnknownMember
	}
	if asked := r.askedLevel.Load(); asked != nil && asked.run == g.RunID {
		return asked.level, nil
	}
	ctx, cancel := context.WithTimeout(r.ctx, handshakeTimeout)
	defer cancel()
	level, err := m.o.AskLevel(ctx, g.From)
	if err == nil {
		r.askedLevel.Store(&askedLevel{run: g.RunID, level: level})
	}
	return level, err
}
