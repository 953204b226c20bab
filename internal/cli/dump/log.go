package dump

import (
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

// Log prints every record of the raft log in a directory.
func (p *Printer) Log(dir string) error {
	if err := p.checkExists(dir, "raft log"); err != nil {
		return err
	}
	file := ""
	return raftlog.Dump(p.FS, dir, func(r raftlog.RecordInfo) error {
		if r.File != file {
			file = r.File
			p.printf("log segment %s\n", file)
		}
		p.printf("%10d  %s\n", r.Offset, recordLine(r))
		if r.Kind == raftlog.KindEntry {
			p.entry(r)
		}
		return p.err
	})
}

func recordLine(r raftlog.RecordInfo) string {
	switch r.Kind {
	case raftlog.KindBegin:
		return fmt.Sprintf("begin   after entry %d, forgotten up to %d (term %d), %s", r.Last, r.Index, r.Term, hardState(r))
	case raftlog.KindEntry:
		return fmt.Sprintf("entry   %d term %d, %s, %d bytes", r.Index, r.Term, entryType(r.EntryType), len(r.Data))
	case raftlog.KindState:
		return "state   " + hardState(r)
	case raftlog.KindPrefix:
		return fmt.Sprintf("prefix  forgotten up to %d (term %d)", r.Index, r.Term)
	case raftlog.KindStop:
		return "end     " + r.Note
	}
	return r.Kind.String()
}

func hardState(r raftlog.RecordInfo) string {
	return fmt.Sprintf("term %d, vote %x, commit %d", r.HardTerm, r.Vote, r.Commit)
}

func entryType(t raftpb.EntryType) string {
	switch t {
	case raftpb.EntryNormal:
		return "commands"
	case raftpb.EntryConfChange, raftpb.EntryConfChangeV2:
		return "change of members"
	}
	return t.String()
}

// entry prints the commands of an entry. For a command that cannot be decoded it prints the error.
func (p *Printer) entry(r raftlog.RecordInfo) {
	if r.EntryType != raftpb.EntryNormal {
		p.printf("%14s%s\n", "", p.changeLine(r))
		return
	}
	if at, _, err := command.SplitHeader(r.Data); err == nil && at != 0 {
		p.printf("%14sproposed at %s\n", "", formatTime(at))
	}
	err := command.Split(r.Data, func(e command.Encoded) bool {
		if op, err := e.Decode(); err != nil {
			p.printf("%14s%016x %v\n", "", e.ID, err)
		} else {
			p.printf("%14s%016x %s\n", "", e.ID, p.commandLine(op))
		}
		return p.err == nil
	})
	if err != nil {
		p.printf("%14s%v\n", "", err)
	}
}

// changeLine describes a membership change.
func (p *Printer) changeLine(r raftlog.RecordInfo) string {
	c, err := replication.DecodeConfChange(r.Data)
	if err != nil || r.EntryType != raftpb.EntryConfChange {
		return p.quote(r.Data)
	}
	switch c.Kind {
	case command.AddVoter:
		return fmt.Sprintf("add member %x at %s", c.Member, strings.Join(c.PeerURLs, ","))
	case command.AddLearner:
		return fmt.Sprintf("add learner %x at %s", c.Member, strings.Join(c.PeerURLs, ","))
	case command.AddReplica:
		return fmt.Sprintf("add read replica %x at %s", c.Member, strings.Join(c.PeerURLs, ","))
	case command.PromoteMember:
		return fmt.Sprintf("promote member %x", c.Member)
	}
	return fmt.Sprintf("remove member %x", c.Member)
}

func (p *Printer) commandLine(op command.Op) string {
	switch op := op.(type) {
	case command.Authenticated:
		if op.Caller.Member {
			return p.commandLine(op.Op) + ", by the member itself"
		}
		return p.commandLine(op.Op) + ", by " + state.AuthorOf(op.Caller).String()
	case *pb.PutRequest:
		line := fmt.Sprintf("put %s = %s", p.quote(op.Key), p.quote(op.Value))
		if op.Lease != 0 {
			line += fmt.Sprintf(" lease %x", uint64(op.Lease))
		}
		return line
	case *command.Update:
		return fmt.Sprintf("update %s if its revision is %d: %d bytes, as a delta of %d",
			p.quote(op.Key), op.Mod, op.Length, len(op.Delta))
	case *pb.DeleteRangeRequest:
		if len(op.RangeEnd) == 0 {
			return "delete " + p.quote(op.Key)
		}
		return fmt.Sprintf("delete %s to %s", p.quote(op.Key), p.quote(op.RangeEnd))
	case *pb.CompactionRequest:
		return fmt.Sprintf("compact %d", op.Revision)
	case *pb.LeaseGrantRequest:
		return fmt.Sprintf("grant lease %x for %d s", uint64(op.ID), op.TTL)
	case *command.LeaseRevoke:
		line := []byte("revoke leases")
		if op.Expired {
			line = []byte("revoke expired leases")
		}
		for _, id := range op.IDs {
			line = fmt.Appendf(line, " %x", uint64(id))
		}
		return string(line)
	case *command.LeaseCheckpoint:
		line := []byte("record the remaining time of leases:")
		for _, l := range op.Leases {
			line = fmt.Appendf(line, " %x %d s", uint64(l.ID), l.Seconds)
		}
		return string(line)
	case *command.MemberPublish:
		line := fmt.Sprintf("publish member %x as %q at %s", op.ID, op.Name, strings.Join(op.ClientURLs, ","))
		if op.Level > 0 {
			line += fmt.Sprintf(", incarnation %x, level %d, %s", op.Incarnation, op.Level, op.Version)
		}
		return line
	case *command.MemberUpdate:
		return fmt.Sprintf("member %x is at %s", op.ID, strings.Join(op.PeerURLs, ","))
	case *command.ClusterLevel:
		return fmt.Sprintf("feature level %d", op.Level)
	case *command.Purge:
		return fmt.Sprintf("purge %s, prefix %t, compact to %d", p.quote([]byte(op.Key)), op.Prefix, op.CompactRevision)
	case *command.PurgeReport:
		return fmt.Sprintf("member %x has finished purge %d", op.Member, op.Purge)
	case *command.QuotaCount:
		return "count keys for a quota"
	case *command.DigestMark:
		return fmt.Sprintf("mark %x for a comparison", op.ID)
	case *command.DigestReport:
		return fmt.Sprintf("member %x held %08x and %016x at mark %x, compacted to %d", op.Member, op.Hash, op.OtherHash, op.Mark, op.CompactRevision)
	case proto.Message:
		text := prototext.MarshalOptions{}.Format(op)
		return fmt.Sprintf("%s %s", strings.ToLower(strings.TrimSuffix(string(op.ProtoReflect().Descriptor().Name()), "Request")), p.quote([]byte(text)))
	}
	return fmt.Sprintf("%T", op)
}
