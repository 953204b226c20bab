package clustercmd

import (
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/cli/backupcmd"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/raft/catchup"
)

func printStatus(p *cmdline.Printer, list []endpointStatus) error {
	if p.IsJSON() {
		return printStatusJSON(p, list)
	}
	var b strings.Builder
	for i, one := range list {
		if i > 0 {
			b.WriteString("\n")
		}
		label := one.endpoint
		if one.name != "" {
			label = fmt.Sprintf("%s (%s)", one.endpoint, one.name)
		}
		if one.err != nil {
			fmt.Fprintf(&b, "%s: %s\n", label, strings.ReplaceAll(one.err.Error(), "\n", "\n  "))
			continue
		}
		s := one.status
		role, replica := "follower", keelsonpb.ReplicaOf((*pb.StatusResponse)(s))
		switch {
		case replica != nil:
			role = "read replica"
		case s.IsLearner:
			role = "learner"
		case s.Leader == 0:
			role = "no leader"
		case s.Leader == s.Header.GetMemberId():
			role = "leader"
		}
		fmt.Fprintf(&b, "%s: member %x, %s\n", label, s.Header.GetMemberId(), role)
		fmt.Fprintf(&b, "  version    %s\n", describeVersion(s))
		fmt.Fprintf(&b, "  revision   %d\n", s.Header.GetRevision())
		fmt.Fprintf(&b, "  data       %s\n", dataSize(s.DbSize, s.DbSizeInUse))
		fmt.Fprintf(&b, "  raft       term %d, index %d, applied %d\n", s.RaftTerm, s.RaftIndex, s.RaftAppliedIndex)
		if replica != nil {
			fmt.Fprintf(&b, "  lag        %s\n", describeLag(replica))
		}
		if behind := catchup.Of((*pb.StatusResponse)(s)); behind != nil {
			fmt.Fprintf(&b, "  catch-up   %s\n", describeCatchUp(*behind))
			if cause, remedy := behind.Obstacle(); cause != "" {
				fmt.Fprintf(&b, "  problem    it cannot catch up: %s; %s\n", cause, remedy)
			}
		}
		for _, one := range keelsonpb.BackupsOf((*pb.StatusResponse)(s)) {
			fmt.Fprintf(&b, "  backup     %s\n", backupcmd.DescribeBackup(one))
		}
		for _, e := range s.Errors {
			fmt.Fprintf(&b, "  problem    %s\n", e)
		}
	}
	return p.Text(b.String())
}

// describeLag says how far a read replica is behind.
func describeLag(r *keelsonpb.ReplicaStatus) string {
	lag := (time.Duration(r.LagMs) * time.Millisecond).Round(100 * time.Millisecond)
	if r.CutOff {
		return fmt.Sprintf("cut off from the leader; it may lack the writes of the last %v", lag)
	}
	return fmt.Sprintf("at most %v, %d entries", lag, r.LagEntries)
}

// describeCatchUp says what a member that is catching up does, and how long it will take.
func describeCatchUp(s catchup.Status) string {
	switch {
	case s.Phase == catchup.Replaying:
		return fmt.Sprintf("replaying the log, %d entries behind, %s", s.Left, s.TimeLeft())
	case s.MissingBytes > 0:
		return "waiting for disk space to fetch the state"
	case s.Left == 0: // it has not begun, or checks what it has received
		return "fetching the state"
	}
	return fmt.Sprintf("fetching the state, %s to go, %s", cmdline.HumanBytes(int64(s.Left)), s.TimeLeft())
}

// describeVersion names the product that answers and its version. Keelson reports its own one and that of etcd's API.
func describeVersion(s *clientv3.StatusResponse) string {
	if own := version.Of((*pb.StatusResponse)(s)); own != "" {
		return fmt.Sprintf("Keelson %s, API of etcd %s", own, s.Version)
	}
	return "etcd " + s.Version
}

// dataSize describes the size of a server's data. Keelson reports 1 byte for a store without data, because
// clients divide by the size, and the same number twice, because none of its file space is unused. etcd reports the
// size of its file and the part of it that is in use.
func dataSize(total, inUse int64) string {
	switch {
	case total <= 1:
		return "empty"
	case total == inUse:
		return cmdline.HumanBytes(total)
	}
	return fmt.Sprintf("%s, of which %s in use", cmdline.HumanBytes(total), cmdline.HumanBytes(inUse))
}

type jsonStatus struct {
	Endpoint         string   `json:"endpoint"`
	Name             string   `json:"name,omitempty"`
	Error            string   `json:"error,omitempty"`
	ClusterID        string   `json:"cluster_id,omitempty"`
	MemberID         string   `json:"member_id,omitempty"`
	Leader           string   `json:"leader,omitempty"`
	Learner          bool     `json:"learner,omitempty"`
	Version          string   `json:"version,omitempty"`
	KeelsonVersion   string   `json:"keelson_version,omitempty"`
	Revision         int64    `json:"revision,omitempty"`
	DBSize           int64    `json:"db_size,omitempty"`
	DBSizeInUse      int64    `json:"db_size_in_use,omitempty"`
	RaftTerm         uint64   `json:"raft_term,omitempty"`
	RaftIndex        uint64   `json:"raft_index,omitempty"`
	RaftAppliedIndex uint64   `json:"raft_applied_index,omitempty"`
	Problems         []string `json:"problems,omitempty"`

	Backups    []backupcmd.JSONBackup `json:"backups,omitempty"`
	CatchingUp *catchup.Status        `json:"catching_up,omitempty"`
	Replica    *jsonReplica           `json:"read_replica,omitempty"`
}

type jsonReplica struct {
	LagSeconds float64 `json:"lag_seconds"`
	LagEntries uint64  `json:"lag_entries"`
	CutOff     bool    `json:"cut_off"`
}

func printStatusJSON(p *cmdline.Printer, list []endpointStatus) error {
	for _, one := range list {
		out := jsonStatus{Endpoint: one.endpoint, Name: one.name}
		if one.err != nil {
			out.Error = one.err.Error()
		} else {
			s := one.status
			out.ClusterID, out.MemberID = cmdline.Hex(s.Header.GetClusterId()), cmdline.Hex(s.Header.GetMemberId())
			out.Leader, out.Learner, out.Version = cmdline.Hex(s.Leader), s.IsLearner, s.Version
			out.Revision, out.DBSize, out.DBSizeInUse = s.Header.GetRevision(), s.DbSize, s.DbSizeInUse
			out.RaftTerm, out.RaftIndex, out.RaftAppliedIndex = s.RaftTerm, s.RaftIndex, s.RaftAppliedIndex
			out.Problems, out.KeelsonVersion = s.Errors, version.Of((*pb.StatusResponse)(s))
			out.CatchingUp = catchup.Of((*pb.StatusResponse)(s))
			if r := keelsonpb.ReplicaOf((*pb.StatusResponse)(s)); r != nil {
				out.Replica = &jsonReplica{float64(r.LagMs) / 1000, r.LagEntries, r.CutOff}
			}
			out.Backups = backupcmd.JSONBackups(keelsonpb.BackupsOf((*pb.StatusResponse)(s)))
		}
		if err := p.JSON(out); err != nil {
			return err
		}
	}
	return nil
}
