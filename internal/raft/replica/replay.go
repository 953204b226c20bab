package replica

import (
	"fmt"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// CheckLog returns an error if a log does not continue a state. It passes the voters and the applied index to the log:
// everything applied is committed, even if the log could not record that before a crash.
func CheckLog(l *raftlog.Log, m *state.Machine) error {
	applied := m.Applied()
	if err := CheckContinues(l, applied); err != nil {
		return err
	}
	return l.SetSnapshot(applied.Index, applied.Term, m.ConfState())
}

// CheckContinues returns an error that wraps ErrLogMismatch if a log does not continue a state at this position.
func CheckContinues(l *raftlog.Log, applied state.Position) error {
	first, last := l.Bounds()
	if first > applied.Index+1 || last < applied.Index {
		return fmt.Errorf("the raft log holds entries %d to %d, but the state is applied up to entry %d: %w",
			first, last, applied.Index, ErrLogMismatch)
	}
	term, err := l.Term(applied.Index)
	if err != nil {
		return fmt.Errorf("read the term of entry %d in the raft log: %w: %w", applied.Index, err, ErrLogMismatch)
	}
	if term != applied.Term {
		return fmt.Errorf("entry %d has term %d in the raft log and term %d in the state: %w",
			applied.Index, term, applied.Term, ErrLogMismatch)
	}
	return nil
}

// Replay applies all log entries after the applied position, as a running member would. It is for a member that
// does not run, and the caller must know that the whole log is committed. An error is final.
func Replay(l *raftlog.Log, m *state.Machine) error {
	if err := CheckLog(l, m); err != nil {
		return err
	}
	_, last := l.Bounds()
	for m.Applied().Index < last {
		entries, err := l.Entries(m.Applied().Index+1, last+1, replication.MaxApplyBytes)
		if err != nil {
			return fmt.Errorf("read the log: %w", err)
		}
		if _, err := replication.Apply(m, entries, nil); err != nil {
			return err
		}
	}
	return nil
}
