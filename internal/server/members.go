package server

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/keelson-db/keelson/internal/api/rpc"
	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/raft/catchup"
	"github.com/keelson-db/keelson/internal/raft/peer"
	"github.com/keelson-db/keelson/internal/raft/peercodec"
	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/raft/retention"
	"github.com/keelson-db/keelson/internal/raft/snaptransfer"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/server/bootstrap"
	"github.com/keelson-db/keelson/internal/service/maintenance"
	"github.com/keelson-db/keelson/internal/state/command"
)

// members is the backend of a member of a cluster: it replicates commands with raft, over connections to the other
// members.
type members struct {
	*base
	data         *data
	replica      *replica.Replica
	retention    *retention.Keeper
	logCompactor *maintenance.LogCompactor
	autopilot    *maintenance.Autopilot
	remover      *maintenance.ReplicaRemover
	peers        *peerListeners
	mesh         *peer.Mesh
	leader       *peer.LeaderClient
	transfers    *snaptransfer.Server
	peerService  *peerService
	lastTransfer *completedTransfer // set by catchUp before it ends
	membership   *rpc.Membership    // membership changes on behalf of this server
	joinTokens   joinTokens

	lag       *catchup.Lag                   // of this member, if it is a read replica
	replaying atomic.Pointer[catchup.Status] // nil unless this member is behind
	caughtUp  chan struct{}                  // closed when it has caught up
}

// openMembers opens the peer sockets and the data directory.
func openMembers(ctx context.Context, b *base) (_ *members, err error) {
	ms := &members{base: b, caughtUp: make(chan struct{})}
	defer func() {
		if err != nil {
			err = errors.Join(err, ms.disconnect(), ms.closeData())
		}
	}()
	if ms.peers, err = openPeerListeners(ctx, b.config, b.env); err != nil {
		return nil, err
	}
	if ms.data, err = openData(ctx, b.config, b.env, ms.peers); err != nil {
		return nil, err
	}
	c := b.config
	ms.lag = catchup.NewLag(time.UnixMilli(ms.data.machine.LatestTime()))
	ms.replica, err = replica.New(replica.Options{
		Log: ms.data.log, Machine: ms.data.machine, DiskStall: ms.data.engine.DiskStall, Pauses: b.pauses,
		Heartbeat: c.HeartbeatInterval, Election: c.ElectionTimeout,
		MaxRequestBytes: int(c.MaxRequestBytes), WarnApply: c.WarningApplyDuration,
		Seed: b.env.Seed, Metrics: b.metrics, Logger: b.log,
		Priority: c.LeaderPriority, LeaseReads: c.LeaderLeaseReads, TickAdvance: c.InitialElectionTickAdvance,
	})
	if err != nil {
		return nil, fmt.Errorf("open the data directory %s: %w", c.DataDir, err)
	}
	return ms, nil
}

// connect builds what communicates with the other members.
func (ms *members) connect(s *Server) {
	c, machine := ms.config, ms.data.machine
	ms.remover = ms.newReplicaRemover(s.leadership())
	ms.autopilot = maintenance.NewAutopilot(maintenance.AutopilotOptions{
		Promote: c.AutopilotPromote, RemoveDeadAfter: c.AutopilotRemoveDeadAfter,
		Machine: machine, Cluster: autopilotCluster{ms.replica}, Leadership: s.leadership(), Logger: ms.log,
	})
	o := peer.Options{
		Members: machine.Members(), Metrics: ms.metrics.Network, Log: ms.log,
		Version: version.EtcdAPI(), Level: command.Level, MinLevel: machine.Level, AskLevel: ms.askLevel,
		MaxFrameBytes: max(peercodec.DefaultMaxBytes, 2*int(c.MaxRequestBytes)),
		Dial:          peerDialer(c), ReadTimeout: c.RaftReadTimeout, WriteTimeout: c.RaftWriteTimeout,
		Serve: ms.peers.serveConn, Pauses: ms.pauses,
	}
	ms.peerService = &peerService{webNode: webNode{s}, replica: ms.replica}
	o.Local, o.RequestHandler = ms.peerService, ms.peerService
	if ms.peers.tls != nil {
		o.TLS = func() *tls.Config { return ms.peers.tls.Client("") }
	}
	ms.mesh = peer.New(peerRaft{ms.replica}, o)
	ms.leader = peer.NewLeaderClient(ms.mesh, ms.replica.Status)
	ms.peers.enableReverseDial(ms.dialReverse)
	ms.keepLog(s)
	ms.transfers = snaptransfer.NewServer(machine, snaptransfer.Options{
		Cluster: machine.Members().ClusterID(), BytesPerSecond: int64(c.SnapshotRate), OnStart: ms.beginTransfer, Log: ms.log,
		Engine: ms.data.engine,
	})
	mux := http.NewServeMux()
	mux.Handle(snaptransfer.Path, ms.awaitReceiver(ms.transfers))
	mux.Handle(bootstrap.JoinPath, bootstrap.JoinHandler(ms.handleJoin))
	mux.Handle(bootstrap.JoinReplicaPath, bootstrap.JoinHandler(ms.handleJoin))
	mux.Handle("/", ms.mesh.Handler())
	ms.peers.build(browserPolicy(c).Guard(mux, ms.log), ms.env)
}

// keepLog builds what decides how much of the raft log is kept, and what truncates the rest.
func (ms *members) keepLog(s *Server) {
	var backups []retention.Reader
	for _, a := range s.jobs.archivers {
		backups = append(backups, a)
	}
	ms.retention = retention.New(retention.Options{
		Raft: ms.replica, Peers: ms.mesh, Members: ms.data.machine.Members(), Backups: backups, Logger: ms.log,
		SizeAfter: ms.data.log.SizeAfter, Disk: ms.env.space, RecentEntries: ms.config.SnapshotCatchUpEntries,
	})
	ms.logCompactor = maintenance.NewLogCompactor(maintenance.LogCompactorOptions{
		Log: ms.data.log, Engine: ms.data.engine, Machine: ms.data.machine, KeepAfter: ms.retention.KeepAfter,
		Disk: ms.env.space, SyncLog: ms.replica.SyncLog, Logger: ms.log,
	})
}

// clusterCalls implements rpc.Cluster.
type clusterCalls struct {
	*replica.Replica
	*peer.Mesh
	*peer.LeaderClient
}

// wire implements backend.
func (ms *members) wire(s *Server, d *rpc.Deps) {
	ms.connect(s)
	d.Cluster, d.Leader = clusterCalls{ms.replica, ms.mesh, ms.leader}, ms.leader
	d.CatchingUp, d.ReadReplica = ms.catchingUp, ms.replicaStatus
	ms.peerService.lessor, ms.peerService.promoter = rpc.NewConfirmedLessor(*d), rpc.NewPromoter(*d)
	ms.membership = rpc.NewMembership(*d)
}

// enter implements backend. A member was added before it has started.
func (ms *members) enter(ctx context.Context) error { return waitForLeader(ctx, ms.replica) }

// goroutines implements backend.
func (ms *members) goroutines(ctx context.Context) []func() error {
	bind := func(run func(context.Context) error) func() error { return func() error { return run(ctx) } }
	return append(ms.peers.goroutines(ctx), bind(ms.runMesh), bind(ms.catchUp), bind(ms.reportPromotion), bind(ms.publishPeerURLs),
		bind(ms.transfers.Run), bind(ms.retention.Run), bind(ms.followReplay), bind(ms.paceWrites), bind(ms.requestPromotion), bind(ms.dropSetAside),
		until(ctx, ms.replica.Run), ms.replica.RunAppend, ms.replica.RunApply, until(ctx, ms.data.log.Run),
		until(ctx, ms.logCompactor.Run), until(ctx, ms.autopilot.Run), bind(ms.remover.Run), bind(ms.followLag))
}

// entries implements backend.
func (ms *members) entries() backup.Log { return ms.data.log }

// evictRecent implements backend.
func (ms *members) evictRecent() {
	ms.data.log.EvictEntries()
	ms.data.evictRecent()
}

// requestStatus asks another member for its state.
func (ms *members) requestStatus(ctx context.Context, id uint64) (status MemberStatus, err error) {
	body, err := ms.mesh.Request(ctx, id, peer.RequestStatus, nil)
	if err == nil {
		err = json.Unmarshal(body, &status)
	}
	if _, refused := errors.AsType[*peer.RemoteError](err); refused {
		err = errors.New("the member runs a release that does not report its state")
	} else if err != nil {
		err = errNoResponse
	}
	return status, err
}

// issueJoinToken returns a token with which another member can join.
func (ms *members) issueJoinToken() (JoinToken, error) {
	var fingerprint [sha256.Size]byte
	if ms.peers.secure() {
		fingerprint = ms.peers.tls.Fingerprint()
	}
	token, until, err := ms.joinTokens.issue(fingerprint)
	if err != nil {
		return JoinToken{}, err
	}
	all := ms.data.machine.Members()
	local, _ := all.Get(all.LocalID())
	return JoinToken{Token: token.String(), Join: local.PeerURLs, Expires: until.UTC().Truncate(time.Second)}, nil
}

// recover implements backend. After a snapshot was fetched, the next start installs it. A member that cannot continue
// with its data joins again, if it may.
func (ms *members) recover(ctx context.Context, err error) error {
	ms.env.rejoined = nil
	if ms.noteFoundingLevel(err) {
		return nil
	}
	if plan, ok := errors.AsType[*discardState](err); ok {
		return ms.data.markDiscarded(plan)
	}
	removed := errors.Is(err, replication.ErrRemoved)
	// A member that was removed without ever having followed a leader has started with an empty data directory as its
	// predecessor, because no other member answered at that moment.
	impostor := removed && ms.data.machine.Applied().Term <= origin.Term
	switch {
	case errors.Is(err, ErrSnapshotFetched):
		ms.env.lastTransfer = ms.lastTransfer
		return nil
	case ms.removedWhileAway(err):
		return ms.recoverRemovedReplica(ctx, err)
	case isDamage(err), errors.Is(err, replica.ErrDataLost), errors.Is(err, maintenance.ErrDiverged),
		impostor && ms.config.AutoRejoin:
		return ms.rejoin(ctx, err)
	case removed:
		return fmt.Errorf("%w; %s", err, hintRemoved)
	}
	return err
}

// disconnect closes the sockets for other members. ms may be nil.
func (ms *members) disconnect() error {
	if ms == nil || ms.peers == nil {
		return nil
	}
	return ms.peers.close()
}

// closeData implements backend.
func (ms *members) closeData() error {
	if ms.data == nil {
		return nil
	}
	return ms.data.close()
}

// autopilotCluster implements maintenance.Cluster with the replica.
type autopilotCluster struct{ *replica.Replica }

// Followers implements maintenance.Cluster.
func (e autopilotCluster) Followers() (all []maintenance.Follower) {
	now := time.Now()
	for id, p := range e.Progress() {
		if p.Replica {
			continue
		}
		all = append(all, maintenance.Follower{ID: id, Match: p.Match, Learner: p.Learner, Active: p.Active, Silent: p.SilentFor(now)})
	}
	return all
}
