package state

import (
	"encoding/binary"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
)

// ApplyMemberChange executes a membership change within a group. The response in its Result is the new list of
// members, of type []*pb.Member. If Result.Err is set, raft's configuration must not be changed either.
func (m *Machine) ApplyMemberChange(c command.MemberChange) (Result, error) {
	if err := m.changeMembers(c); err != nil {
		if !isCommandError(err) {
			return Result{}, fmt.Errorf("change the membership: %w", err)
		}
		return Result{Rev: m.writer.Rev(), Err: err}, nil
	}
	return Result{Rev: m.writer.Rev(), Response: MemberList(m.members)}, nil
}

func (m *Machine) changeMembers(c command.MemberChange) error {
	id := membership.ID(c.Member)
	var err error
	switch c.Kind {
	case command.AddVoter, command.AddLearner, command.AddReplica:
		err = m.members.Add(m.batch, membership.Member{
			ID: id, PeerURLs: c.PeerURLs, Learner: c.Kind.AddsLearner(), Replica: c.Kind == command.AddReplica,
		})
	case command.PromoteMember:
		err = m.members.Promote(m.batch, id)
	case command.RemoveMember:
		if voters := m.NextConfState().GetVoters(); len(voters) == 1 && voters[0] == c.Member {
			return membership.ErrLastVoter
		}
		if err = m.members.Remove(m.batch, id); err == nil {
			m.alarms.removeMember(m.batch, c.Member)
		}
	}
	if err != nil {
		return err
	}
	conf := proto.CloneOf(m.NextConfState())
	conf.Voters, conf.Learners = without(conf.Voters, c.Member), without(conf.Learners, c.Member)
	switch c.Kind {
	case command.AddVoter, command.PromoteMember:
		conf.Voters = append(conf.Voters, c.Member)
	case command.AddLearner, command.AddReplica:
		conf.Learners = append(conf.Learners, c.Member)
	}
	slices.Sort(conf.Voters)
	slices.Sort(conf.Learners)
	row, err := proto.Marshal(conf)
	if err != nil {
		return fmt.Errorf("encode the voters: %w", err)
	}
	m.batch.Set(storage.MetaKey(nil, storage.MetaConfState), row)
	m.nextConf = conf
	return nil
}

// NextConfState returns raft's configuration including the changes of the current group. Only the apply
// goroutine may call it, and it must not change the result.
func (m *Machine) NextConfState() *raftpb.ConfState {
	if m.nextConf != nil {
		return m.nextConf
	}
	return m.conf.Load()
}

func without(ids []uint64, id uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(ids), func(x uint64) bool { return x == id })
}

// MemberList returns the members in etcd's type with the versions of Keelson that they run, sorted by ID.
func MemberList(t *membership.Table) []*pb.Member {
	list := t.List()
	out := make([]*pb.Member, len(list))
	for i, one := range list {
		out[i] = &pb.Member{
			ID: uint64(one.ID), Name: one.Name, PeerURLs: one.PeerURLs, ClientURLs: one.ClientURLs, IsLearner: one.Learner,
		}
		version.Attach(out[i], one.Version)
		if one.Replica {
			keelsonpb.MarkReplica(out[i])
		}
	}
	return out
}

// firstLevel is the feature level of a state that has none recorded. Such a state was written by a release
// that supported only single members.
const firstLevel = 1

// readLevel reads the cluster's feature level: a uvarint.
func readLevel(r storage.Reader) (uint32, error) {
	level := uint64(firstLevel)
	_, err := storage.FindMeta(r, storage.MetaLevel, func(row *storage.RowReader) {
		if level = row.Uvarint(); level == 0 {
			row.Fail("the feature level is 0")
		}
	})
	if err != nil {
		return 0, err
	}
	if level > command.Level {
		return 0, fmt.Errorf("read the feature level: the cluster runs at level %d and this release knows level %d: start a release that is as new as the other members'", level, command.Level)
	}
	return uint32(level), nil
}

func writeLevel(b *storage.Batch, level uint32) {
	b.Set(storage.MetaKey(nil, storage.MetaLevel), binary.AppendUvarint(nil, uint64(level)))
}

// Level returns the feature level that the cluster has reached; see command.Level.
func (m *Machine) Level() uint32 { return m.level.Load() }

// useFormats lets the store write the formats of the cluster's feature level.
func (m *Machine) useFormats() {
	if m.Level() >= command.LargeRecords {
		m.kv.SeparateLargeRecords()
	}
}

// raiseLevel raises the feature level. It never lowers it, because the features of a level may be in use.
func (m *Machine) raiseLevel(level uint32) error {
	if level > command.Level {
		return fmt.Errorf("raise the feature level to %d: this release knows level %d: %w", level, command.Level, command.ErrUnknownKind)
	}
	if level > m.Level() {
		writeLevel(m.batch, level)
		m.level.Store(level)
		m.useFormats()
	}
	return nil
}
