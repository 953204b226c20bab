package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/replication/stepaside"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// webNode implements web.Node.
type webNode struct{ s *Server }

// Leader implements web.Node.
func (n webNode) Leader() (id uint64, ok bool) {
	id = n.s.replica.Status().Leader
	return id, id != 0
}

// IsLearner implements web.Node.
func (n webNode) IsLearner() bool {
	local := n.s.localMember()
	return local.Learner && !local.Replica
}

func (s *Server) localMember() membership.Member {
	members := s.data.machine.Members()
	local, _ := members.Get(members.LocalID())
	return local
}

func (s *Server) countReplicas() (n float64) {
	for _, m := range s.data.machine.Members().List() {
		if m.Replica {
			n++
		}
	}
	return n
}

// Alarms implements web.Node. A disk that stops writes counts as NOSPACE, because it may be too full to store the alarm.
func (n webNode) Alarms() (names []string) {
	for _, a := range n.s.data.machine.Alarms() {
		names = append(names, a.Alarm.String())
	}
	if n.s.jobs.quota.DiskStopsWrites() {
		names = append(names, pb.AlarmType_NOSPACE.String())
	}
	return names
}

// ReadCheck implements web.Node. Liveness probes use the serializable read, so that one fails only where a restart would
// help. A slow or full disk and a lost quorum fail the other.
func (n webNode) ReadCheck(ctx context.Context, serializable bool) error {
	if !serializable {
		if err := n.checkReady(ctx); err != nil {
			return err
		}
	}
	if err := n.s.data.engine.Err(); err != nil {
		return err
	}
	view := n.s.data.machine.KV().View()
	defer view.Close()
	result, err := view.Range(ctx, mvcc.RangeQuery{Key: []byte{0}, End: []byte{0}, Limit: 1})
	if err != nil {
		return err
	}
	result.Release()
	return ctx.Err()
}

// checkReady returns an error if clients should use another member.
func (n webNode) checkReady(ctx context.Context) error {
	if n.s.jobs.quota.OutOfSpace() {
		return stepaside.ErrOutOfSpace
	}
	// A member that the cluster cannot do without keeps serving reads while it waits for disk space.
	if err := n.s.replica.Stalled(); err != nil && !n.s.env.space.Blocked() {
		return err
	}
	if err := n.s.replica.LinearizableReadNotify(ctx); err != nil {
		return err
	}
	return n.awaitLeader(ctx)
}

// leaderWait is how long a health check waits for a leader. It covers the moment between a resignation and the next campaign.
const leaderWait = time.Second

// awaitLeader waits until a leader is known. A datastore answers reads without one, but leases do not expire then.
func (n webNode) awaitLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for {
		changed := n.s.replica.LeaderChanged()
		if _, ok := n.Leader(); ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return errors.New("no server leads, so leases do not expire: the log of this server says why")
		}
	}
}

// RaftStatusJSON implements web.Node, in the format of etcd's raft status.
func (n webNode) RaftStatusJSON() string {
	st := n.s.replica.Status()
	text, err := json.Marshal(map[string]any{
		"id": hex(st.ID), "term": st.Term, "commit": st.Commit, "applied": st.Applied,
		"lead": hex(st.Leader), "raftState": st.Role,
	})
	if err != nil {
		return "{}"
	}
	return string(text)
}

// ClusterVersion implements web.Node.
func (n webNode) ClusterVersion() string { return n.versionOr(clusterVersion) }

// StorageVersion implements web.Node.
func (n webNode) StorageVersion() string { return n.versionOr(storageVersion) }

// versionOr returns the target version of a downgrade in progress, otherwise own.
func (n webNode) versionOr(own string) string { return cmp.Or(n.s.data.machine.DowngradeTarget(), own) }

// databaseBytes returns the size that counts for the quota. Defragmentation would not reduce it, so all of it is in
// use.
func (s *Server) databaseBytes() (total, inUse int64) {
	size := s.jobs.quota.Size()
	return size, size
}

// observeMetrics registers functions for the metrics whose values are read on demand.
func (s *Server) observeMetrics() {
	kv, r := s.data.machine.KV(), s.replica
	is := func(ok bool) float64 {
		if ok {
			return 1
		}
		return 0
	}
	self := hex(uint64(s.data.machine.Members().LocalID()))
	s.metrics.Network.KnownPeers.WithLabelValues(self, self).Set(1) // a member counts itself, as etcd does
	s.metrics.Server.SetIdentity(uint64(s.data.machine.Members().LocalID()), version.EtcdAPI(), version.Keelson())
	s.metrics.Server.Quota.Set(float64(s.config.QuotaBackendBytes))
	for gate, on := range s.config.FeatureGates {
		s.metrics.Server.SetFeature(gate, config.FeatureStage(gate), on)
	}
	s.metrics.SetSources(metrics.Sources{
		HasLeader:        func() float64 { return is(r.Status().Leader != 0) },
		IsLeader:         func() float64 { st := r.Status(); return is(st.Leader == st.ID) },
		IsLearner:        func() float64 { return is(s.localMember().Learner) },
		IsReplica:        func() float64 { return is(s.localMember().Replica) },
		Replicas:         s.countReplicas,
		ReplicaLag:       func() float64 { return float64(s.cluster.replicaStatus().GetLagMs()) / 1000 },
		ReplicaEntries:   func() float64 { return float64(s.cluster.replicaStatus().GetLagEntries()) },
		CommittedIndex:   func() float64 { return float64(r.Status().Commit) },
		AppliedIndex:     func() float64 { return float64(r.Status().Applied) },
		PendingProposals: func() float64 { return float64(r.Status().Pending) },
		Revision:         func() float64 { return float64(kv.Stats().Rev) },
		CompactRevision:  func() float64 { return float64(kv.Stats().CompactRev) },
		Keys:             func() float64 { return float64(kv.Stats().Keys) },
		DBSize:           func() float64 { total, _ := s.databaseBytes(); return float64(total) },
		DBSizeInUse:      func() float64 { _, used := s.databaseBytes(); return float64(used) },
		DBGrowth:         func() float64 { rate, _ := s.jobs.quota.Growth(); return rate },
		DBGrowthPeriod:   func() float64 { _, period := s.jobs.quota.Growth(); return period.Seconds() },
		Leases:           func() float64 { return float64(s.data.machine.Leases().Len()) },
		WatchStreams:     func() float64 { return float64(s.hub.Stats().Streams) },
		Watchers:         func() float64 { return float64(s.hub.Stats().Watchers) },
		SlowWatchers:     func() float64 { return float64(s.hub.Stats().Slow) },
		WatchLag:         func() float64 { return float64(s.hub.Lag()) },
		PendingEvents:    func() float64 { return float64(s.hub.Stats().Pending) },
		AuthRevision:     func() float64 { return float64(s.data.machine.Auth().View().Revision()) },
		DiskBytes:        func() float64 { return float64(s.data.engine.Stats().DiskBytes) },
		DiskAvailable:    s.diskAvailable,
		DiskLevel:        func() float64 { return float64(s.env.space.Level()) },
		HistoryLimit:     func() float64 { return float64(kv.HistoryLimit()) },
		HistoryBytes:     func() float64 { return float64(s.data.machine.KV().Stats().ArchiveBytes) },
		DiskStall:        func() float64 { return s.diskStall().Seconds() },
		OpenReads:        func() float64 { return float64(kv.OpenReads()) },
		Alarms:           s.alarmMetrics,
		ClusterVersion:   func() string { return strings.TrimSuffix(webNode{s}.ClusterVersion(), ".0") },
	})
}

// diskAvailable returns the bytes that are left on the disk of the data or of the raft log, whichever has less. It
// returns 0 if the system does not report them.
func (s *Server) diskAvailable() float64 {
	data, err := s.env.FS.GetDiskUsage(s.config.DataDir)
	if err != nil {
		return 0
	}
	log, err := s.env.FS.GetDiskUsage(cmp.Or(s.config.WALDir, s.config.DataDir))
	if err != nil {
		return 0
	}
	return float64(min(data.AvailBytes, log.AvailBytes))
}

// alarmMetrics returns the alarms in the form of package metrics.
func (s *Server) alarmMetrics() (list []metrics.Alarm) {
	for _, a := range s.data.machine.Alarms() {
		list = append(list, metrics.Alarm{Member: a.MemberID, Type: a.Alarm.String()})
	}
	return list
}

func hex(id uint64) string { return fmt.Sprintf("%x", id) }
