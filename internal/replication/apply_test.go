package replication

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
)

// commitRecorder is a machine that only notes its commits.
type commitRecorder struct {
	Machine
	commits []uint64
}

func (*commitRecorder) Begin()                                 {}
func (*commitRecorder) SetAnswered(bool)                       {}
func (*commitRecorder) SetTime(int64)                          {}
func (*commitRecorder) Apply(command.Op) (state.Result, error) { return state.Result{}, nil }
func (m *commitRecorder) Commit(p state.Position) error {
	m.commits = append(m.commits, p.Index)
	return nil
}

func TestDeltasDoNotExpandIntoOneHugeBatch(t *testing.T) {
	const length = MaxApplyBytes / 2
	update := &command.Update{Key: []byte("k"), Mod: 1, Length: length, Delta: make([]byte, length/command.MaxExpansion)}
	data, err := command.AppendEncoded([]byte{command.FormatV1}, command.Command{Op: update})
	if err != nil {
		t.Fatal(err)
	}
	var entries []*raftpb.Entry
	for index := range uint64(5) {
		entries = append(entries, &raftpb.Entry{Index: new(index + 1), Data: data})
	}
	m := new(commitRecorder)
	if _, err := Apply(m, entries, nil); err != nil || !slices.Equal(m.commits, []uint64{2, 4, 5}) {
		t.Errorf("commits after entries %v: %v", m.commits, err)
	}
}
