package server

import (
	"context"
	"encoding/json"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"

	"github.com/keelson-db/keelson/internal/api/rpc"
	"github.com/keelson-db/keelson/internal/raft/peer"
	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// peerRaft implements peer.Raft with the replica.
type peerRaft struct{ *replica.Replica }

// Outbox implements peer.Raft.
func (r peerRaft) Outbox(to uint64, lane replica.Lane) peer.Outbox { return r.Replica.Outbox(to, lane) }

// peerService provides what the peer port serves to other members.
type peerService struct {
	webNode
	replica  *replica.Replica
	lessor   *rpc.ConfirmedLessor
	promoter *rpc.Promoter
}

// HandleRequest implements peer.RequestHandler.
func (a *peerService) HandleRequest(ctx context.Context, from uint64, kind peer.RequestKind, body []byte) ([]byte, error) {
	switch kind {
	case peer.RequestStatus:
		return json.Marshal(a.s.ownStatus())
	case peer.RequestReportTransfer, peer.RequestPinLog:
		return nil, a.s.cluster.retention.HandleReport(kind, body)
	case peer.RequestOfferBackup:
		a.s.acceptOffer(from, string(body))
		return nil, nil
	case peer.RequestSelfReport, peer.RequestLoad:
		return a.s.answerConsole(kind, body)
	}
	return peer.LeaderRequestHandler{Lessor: a.lessor, Promoter: a.promoter}.HandleRequest(ctx, from, kind, body)
}

// DowngradeEnabled implements peer.Local.
func (a *peerService) DowngradeEnabled() bool { return a.s.data.machine.DowngradeTarget() != "" }

// HashKV implements peer.Local.
func (a *peerService) HashKV(ctx context.Context, revision int64) (*pb.HashKVResponse, error) {
	h, rev, err := a.s.data.machine.KV().HashKV(ctx, mvcc.Rev(revision))
	if err != nil {
		return nil, err
	}
	members := a.s.data.machine.Members()
	return &pb.HashKVResponse{
		Header: &pb.ResponseHeader{
			ClusterId: members.ClusterID(), MemberId: uint64(members.LocalID()), Revision: int64(rev), RaftTerm: a.replica.Status().Term,
		},
		Hash: h.Hash, CompactRevision: int64(h.Compact), HashRevision: int64(h.Rev),
	}, nil
}

// Promote implements peer.Local. It calls the gRPC service, which checks the permissions of the token.
func (a *peerService) Promote(ctx context.Context, id uint64, authorization string) error {
	if authorization != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", authorization)
	}
	_, err := pb.NewClusterClient(a.s.loopback.conn).MemberPromote(ctx, &pb.MemberPromoteRequest{ID: id})
	return err
}
