package clitest

import (
	"context"
	"net"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/raft/catchup"
)

// statusServer is a minimal server that only answers Status.
type statusServer struct {
	pb.UnimplementedMaintenanceServer
}

func (*statusServer) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	r := &pb.StatusResponse{
		Header:  &pb.ResponseHeader{ClusterId: 0xc1, MemberId: 0xa1, Revision: 8, RaftTerm: 2},
		Version: "3.7.3", DbSize: 5 << 20, DbSizeInUse: 1500,
		Leader: 0xa1, RaftTerm: 2, RaftIndex: 9, RaftAppliedIndex: 9,
		Errors: []string{"memberID:161 alarm:NOSPACE"},
	}
	version.Attach(r, "0.1.0")
	keelsonpb.AttachBackups(r, []*keelsonpb.BackupStatus{
		{Store: "file:///b", LagMs: 300, Writing: true, ProvenMs: 1_800_000_000_000},
		{Store: "s3://c", LagMs: 125900, Unproven: "full disk"},
	})
	catchup.Attach(r, &catchup.Status{Phase: catchup.Replaying, Left: 40, SecondsLeft: 3})
	return r, nil
}

// StartStatusServer starts a tiny server and returns its address.
func StartStatusServer(t *testing.T) string {
	t.Helper()
	return Serve(t, RegisterStatus)
}

// Serve starts a gRPC server with the services that register adds, and returns its address.
func Serve(t *testing.T, register func(*grpc.Server), options ...grpc.ServerOption) string {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g := grpc.NewServer(options...)
	register(g)
	go func() { _ = g.Serve(l) }()
	t.Cleanup(g.Stop)
	return l.Addr().String()
}

// RegisterStatus makes g answer Status as the server of StartStatusServer does.
func RegisterStatus(g *grpc.Server) { pb.RegisterMaintenanceServer(g, new(statusServer)) }
