package rpc

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/migrate/etcdsnapshot"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/raft/catchup"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// maintenanceServer implements Alarm, MoveLeader and Status of the Maintenance service.
type maintenanceServer struct {
	headers
	replica         Replica
	cluster         Cluster // nil with a datastore
	machine         *state.Machine
	members         *membership.Table
	version         string
	productVersion  string
	versions        func() etcdsnapshot.Versions
	databaseBytes   func() (total, inUse int64)
	backups         func() []*keelsonpb.BackupStatus
	keyFailing      func() bool
	diskFull        func() bool
	catchingUp      func() *catchup.Status          // may be nil
	readReplica     func() *keelsonpb.ReplicaStatus // may be nil
	quotaBytes      int64
	transferTimeout time.Duration // of a leadership transfer
	alarmChanges    *typedProposer[*pb.AlarmResponse]
	log             *slog.Logger
}

func maintenanceMethods(d Deps) (*maintenanceServer, serviceMethods) {
	down := &downgradeServer{
		headers: d.headers(), machine: d.Machine, replica: d.Replica, release: d.StorageVersion,
		proposals: newTypedProposer[*pb.DowngradeResponse](d, "DowngradeInfoSet", nil),
	}
	m := &maintenanceServer{
		headers: d.headers(), replica: d.Replica, cluster: d.Cluster, machine: d.Machine, members: d.Machine.Members(),
		version: d.Version, productVersion: d.ProductVersion, versions: down.versions,
		databaseBytes: d.DatabaseBytes, backups: d.Backups, keyFailing: d.KeyFailing, diskFull: d.DiskFull, quotaBytes: d.QuotaBackendBytes,
		transferTimeout: d.requestTimeout(), log: d.Log, catchingUp: d.CatchingUp, readReplica: d.ReadReplica,
		alarmChanges: newTypedProposer(d, "Alarm", func(out *pb.AlarmResponse, h *pb.ResponseHeader) { out.Header = h }),
	}
	hashes := &hashServer{headers: d.headers(), machine: d.Machine, versions: down.versions, metrics: d.Metrics.MVCC}
	snapshots := &snapshotServer{machine: d.Machine, gate: d.gate, versions: down.versions, took: d.Metrics.Disk.BackendSnapshot, log: d.Log, stallTimeout: snapshotStallTimeout}
	return m, serviceMethods{
		unary: map[string]unaryMethod{
			"Alarm":      preauthorizedMethod(d.access(), m.alarm),
			"Defragment": preauthorizedMethod(d.access(), defragmentServer{d}.defragment),
			"Downgrade":  preauthorizedMethod(d.access(), down.downgrade),
			"Hash":       preauthorizedMethod(d.access(), hashes.hash),
			"HashKV":     preauthorizedMethod(d.access(), hashes.hashKV),
			"MoveLeader": preauthorizedMethod(d.access(), m.moveLeader),
			"Status":     preauthorizedMethod(d.access(), m.status),
		},
		stream: map[string]streamMethod{"Snapshot": preauthorizedStream(d.access(), snapshots.send)},
	}
}

// status returns the state of this member. It contacts no other member and waits for nothing, because
// operators use it when nothing else answers.
func (s *maintenanceServer) status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return s.ownStatus(), nil
}

// Status returns what Maintenance.Status answers. The caller must be a user while authentication is enabled.
func (s *Services) Status() *pb.StatusResponse { return s.maintenance.ownStatus() }

func (s *maintenanceServer) ownStatus() *pb.StatusResponse {
	st := s.replica.Status()
	total, inUse := s.databaseBytes()
	out := &pb.StatusResponse{
		Header:  s.currentHeader(),
		Version: s.version,
		// Clients divide by the size, which is 0 for a new store that was never flushed.
		DbSize:           max(total, 1),
		DbSizeInUse:      max(inUse, 1),
		Leader:           st.Leader,
		RaftIndex:        st.Commit,
		RaftTerm:         st.Term,
		RaftAppliedIndex: st.Applied,
		StorageVersion:   s.versions().Storage,
		DbSizeQuota:      s.quotaBytes,
		DowngradeInfo:    &pb.DowngradeInfo{},
	}
	if target := s.machine.DowngradeTarget(); target != "" {
		out.DowngradeInfo = &pb.DowngradeInfo{Enabled: true, TargetVersion: target}
	}
	if self, ok := s.members.Get(membership.ID(s.member)); ok {
		out.IsLearner = self.Learner
	}
	if st.Leader == 0 {
		out.Errors = append(out.Errors, rpctypes.ErrorDesc(rpctypes.ErrGRPCNoLeader))
	}
	for _, a := range s.machine.Alarms() {
		out.Errors = append(out.Errors, a.String())
	}
	if s.keyFailing() {
		out.Errors = append(out.Errors, keelsonpb.KeyProblem)
	}
	if s.diskFull() {
		out.Errors = append(out.Errors, keelsonpb.DiskFullProblem)
	}
	version.Attach(out, s.productVersion)
	if s.catchingUp != nil {
		catchup.Attach(out, s.catchingUp())
	}
	if s.readReplica != nil {
		keelsonpb.AttachReplica(out, s.readReplica())
	}
	keelsonpb.AttachBackups(out, s.backups())
	return out
}

// errTransferTimeout is etcd's error for a failed leadership transfer; it has no code there.
var errTransferTimeout = status.Error(codes.Unknown, "etcdserver: request timed out, leader transfer took too long")

// errNoTransfer is returned if an operator chooses the next leader of servers that use a datastore.
var errNoTransfer = status.Error(codes.FailedPrecondition, "any server above the SQL datastore can lead, and writes do not depend on it: "+
	"the leadership cannot be transferred; stop the leader, and another server takes over")

// moveLeader transfers leadership to a voter and waits until that member leads.
func (s *maintenanceServer) moveLeader(ctx context.Context, r *pb.MoveLeaderRequest) (*pb.MoveLeaderResponse, error) {
	if !isLeader(s.replica) {
		return nil, rpctypes.ErrGRPCNotLeader
	}
	if to, ok := s.members.Get(membership.ID(r.TargetID)); !ok || to.Learner {
		return nil, rpctypes.ErrGRPCBadLeaderTransferee
	}
	if r.TargetID == s.member {
		return &pb.MoveLeaderResponse{}, nil
	}
	if s.cluster == nil {
		return nil, errNoTransfer
	}
	// Raft aborts a transfer by itself; etcd then waits as long as its client does.
	limited, cancel := context.WithTimeout(ctx, s.transferTimeout)
	defer cancel()
	err := s.cluster.TransferLeader(limited, r.TargetID)
	switch {
	case err == nil && s.replica.Status().Leader == r.TargetID:
		s.log.Info("transferred leadership", slog.String("to", strconv.FormatUint(r.TargetID, 16)))
		return &pb.MoveLeaderResponse{}, nil
	case err == nil || errors.Is(err, replication.ErrTimeout):
		return nil, errTransferTimeout
	}
	return nil, err
}
