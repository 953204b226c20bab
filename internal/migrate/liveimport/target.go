package liveimport

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// Target is the state and the raft log of a member that is not running and is the only one of its cluster.
type Target struct {
	log     *raftlog.Log
	engine  *storage.Engine
	machine *state.Machine
}

// Open opens the directories of a member's state and raft log. The caller must close the Target.
func Open(disk vfs.FS, stateDir, logDir string, logger *slog.Logger) (_ *Target, err error) {
	t := new(Target)
	defer func() {
		if err != nil {
			err = errors.Join(err, t.Close())
		}
	}()
	if t.log, err = raftlog.Open(raftlog.Options{FS: disk, Dir: logDir, Logger: logger}); err != nil {
		return nil, err
	}
	if t.engine, err = storage.Open(storage.Options{FS: disk, Dir: stateDir, Logger: logger}); err != nil {
		return nil, err
	}
	if t.machine, err = state.Open(t.engine, mvcc.Options{}); err != nil {
		return nil, err
	}
	return t, nil
}

// Close closes the state and the log. Everything that was applied is durable in the log.
func (t *Target) Close() (err error) {
	if t.engine != nil {
		err = t.engine.Close()
	}
	if t.log != nil {
		err = errors.Join(err, t.log.Close())
	}
	return err
}

// revision returns the newest revision of the keys.
func (t *Target) revision() int64 { return int64(t.machine.KV().Stats().Rev) }

// apply appends commands to the log as the member's own and applies them. They are durable when it returns.
func (t *Target) apply(ops ...command.Op) error {
	if len(ops) == 0 {
		return nil
	}
	hard := t.log.HardState()
	_, last := t.log.Bounds()
	term, err := t.log.Term(last)
	if err != nil {
		return fmt.Errorf("read the last term: %w", err)
	}
	batch := raftlog.Batch{HardState: &raftpb.HardState{Term: new(max(term, hard.GetTerm())), Vote: hard.Vote}, Sync: true}
	for _, op := range ops {
		authenticated := command.Authenticated{Caller: command.Identity{Member: true}, Op: op}
		data, err := command.AppendEncoded([]byte{command.FormatV1}, command.Command{Op: authenticated})
		if err != nil {
			return err
		}
		last++
		batch.Entries = append(batch.Entries, &raftpb.Entry{Index: new(last), Term: batch.HardState.Term, Type: raftpb.EntryNormal.Enum(), Data: data})
	}
	batch.HardState.Commit = new(last)
	if _, err := t.log.Append(batch); err != nil {
		return err
	}
	return replica.Replay(t.log, t.machine)
}
