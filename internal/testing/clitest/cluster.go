package clitest

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// fakeCluster has the services that the membership commands need.
type fakeCluster struct {
	pb.UnimplementedClusterServer
	pb.UnimplementedAuthServer

	mu sync.Mutex
	Cluster
}

// Cluster is the state of a fake cluster. A test may change it between commands.
type Cluster struct {
	List     []*pb.Member
	Leader   uint64
	Password string // if it is set, only root may use the cluster
}

// fakeMember is one member of a fakeCluster: it answers Status and MoveLeader, and refuses to report its load.
type fakeMember struct {
	pb.UnimplementedMaintenanceServer
	keelsonpb.UnimplementedUsageServer
	cluster *fakeCluster
	id      uint64
}

// StartFakeCluster starts a cluster of two voters and a learner, and returns it with the address of its first member,
// which is a follower.
func StartFakeCluster(t *testing.T) (*Cluster, string) {
	t.Helper()
	f := &fakeCluster{Cluster: Cluster{Leader: 0xb2}}
	for i, name := range []string{"m1", "m2", "m3"} {
		member := &fakeMember{cluster: f, id: 0xa1 + uint64(i)*0x11}
		addr := Serve(t, func(g *grpc.Server) {
			pb.RegisterClusterServer(g, f)
			pb.RegisterAuthServer(g, f)
			pb.RegisterMaintenanceServer(g, member)
			keelsonpb.RegisterUsageServer(g, member)
		})
		f.List = append(f.List, &pb.Member{
			ID: member.id, Name: name, PeerURLs: []string{"http://" + name + ":2380"},
			ClientURLs: []string{"http://" + addr}, IsLearner: i == 2,
		})
	}
	version.Attach(f.List[2], "0.1.0")
	return &f.Cluster, strings.TrimPrefix(f.List[0].ClientURLs[0], "http://")
}

func (f *fakeCluster) Authenticate(_ context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	if r.Name != "root" || r.Password != f.Password {
		return nil, rpctypes.ErrGRPCAuthFailed
	}
	return &pb.AuthenticateResponse{Header: &pb.ResponseHeader{}, Token: "t." + r.Name}, nil
}

func (*fakeMember) Top(context.Context, *keelsonpb.TopRequest) (*keelsonpb.TopResponse, error) {
	return nil, rpctypes.ErrGRPCPermissionDenied
}

func (f *fakeCluster) authorize(ctx context.Context) error {
	md, _ := metadata.FromIncomingContext(ctx)
	if f.Password != "" && !slices.Contains(md.Get(rpctypes.TokenFieldNameGRPC), "t.root") {
		return rpctypes.ErrGRPCUserEmpty
	}
	return nil
}

func (f *fakeCluster) MemberList(ctx context.Context, r *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if r.Linearizable && f.Leader == 0 {
		return nil, rpctypes.ErrGRPCNoLeader
	}
	return &pb.MemberListResponse{Header: &pb.ResponseHeader{}, Members: f.List}, f.authorize(ctx)
}

func (f *fakeCluster) MemberAdd(_ context.Context, r *pb.MemberAddRequest) (*pb.MemberAddResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	m := &pb.Member{ID: 0xd4, PeerURLs: r.PeerURLs, IsLearner: r.IsLearner}
	f.List = append(f.List, m)
	return &pb.MemberAddResponse{Header: &pb.ResponseHeader{}, Member: m, Members: f.List}, nil
}

func (f *fakeCluster) find(id uint64) (int, error) {
	i := slices.IndexFunc(f.List, func(m *pb.Member) bool { return m.ID == id })
	if i < 0 {
		return 0, rpctypes.ErrGRPCMemberNotFound
	}
	return i, nil
}

func (f *fakeCluster) MemberRemove(_ context.Context, r *pb.MemberRemoveRequest) (*pb.MemberRemoveResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i, err := f.find(r.ID)
	if err != nil {
		return nil, err
	}
	f.List = slices.Delete(f.List, i, i+1)
	return &pb.MemberRemoveResponse{Header: &pb.ResponseHeader{}, Members: f.List}, nil
}

func (f *fakeCluster) MemberPromote(_ context.Context, r *pb.MemberPromoteRequest) (*pb.MemberPromoteResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i, err := f.find(r.ID)
	if err != nil {
		return nil, err
	}
	if !f.List[i].IsLearner {
		return nil, rpctypes.ErrGRPCMemberNotLearner
	}
	f.List[i].IsLearner = false
	return &pb.MemberPromoteResponse{Header: &pb.ResponseHeader{}, Members: f.List}, nil
}

func (f *fakeCluster) MemberUpdate(_ context.Context, r *pb.MemberUpdateRequest) (*pb.MemberUpdateResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i, err := f.find(r.ID)
	if err != nil {
		return nil, err
	}
	if r.PeerURLs[0] == "http://unhealthy:1" {
		return nil, rpctypes.ErrGRPCUnhealthy
	}
	f.List[i].PeerURLs = r.PeerURLs
	return &pb.MemberUpdateResponse{Header: &pb.ResponseHeader{}, Members: f.List}, nil
}

func (r *fakeMember) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	r.cluster.mu.Lock()
	defer r.cluster.mu.Unlock()
	i, err := r.cluster.find(r.id)
	if err != nil {
		return nil, err
	}
	return &pb.StatusResponse{
		Header:  &pb.ResponseHeader{ClusterId: 0xc1, MemberId: r.id, Revision: 7},
		Version: "3.7.0", Leader: r.cluster.Leader, RaftTerm: 2, RaftIndex: 9, RaftAppliedIndex: 8,
		IsLearner: r.cluster.List[i].IsLearner,
	}, r.cluster.authorize(ctx)
}

func (r *fakeMember) MoveLeader(_ context.Context, q *pb.MoveLeaderRequest) (*pb.MoveLeaderResponse, error) {
	r.cluster.mu.Lock()
	defer r.cluster.mu.Unlock()
	if r.id != r.cluster.Leader {
		return nil, rpctypes.ErrGRPCNotLeader
	}
	r.cluster.Leader = q.TargetID
	return &pb.MoveLeaderResponse{Header: &pb.ResponseHeader{}}, nil
}
