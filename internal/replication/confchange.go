package replication

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/state/command"
)

// ConfChange is the log entry of a membership change. Every log holds it in raft's format.
type ConfChange struct {
	command.MemberChange
	ID   uint64 // of its proposal
	Raft *raftpb.ConfChange
}

// EncodeConfChange returns the data of the log entry for a membership change.
func EncodeConfChange(id uint64, c command.MemberChange) ([]byte, error) {
	kind := raftpb.ConfChangeAddNode
	switch c.Kind {
	case command.AddLearner, command.AddReplica:
		kind = raftpb.ConfChangeAddLearnerNode
	case command.RemoveMember:
		kind = raftpb.ConfChangeRemoveNode
	}
	data, err := proto.Marshal(&raftpb.ConfChange{
		Type: kind.Enum(), NodeId: new(c.Member), Context: command.AppendChange(nil, id, c),
	})
	if err != nil {
		return nil, fmt.Errorf("encode a membership change: %w", err)
	}
	return data, nil
}

// DecodeConfChange decodes the data of the log entry for a membership change.
func DecodeConfChange(data []byte) (c ConfChange, err error) {
	c.Raft = new(raftpb.ConfChange)
	if err := proto.Unmarshal(data, c.Raft); err != nil {
		return c, fmt.Errorf("decode a membership change: %w", err)
	}
	c.ID, c.MemberChange, err = command.DecodeChange(c.Raft.GetContext())
	return c, err
}
