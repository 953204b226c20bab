package rpc

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/pb/electionpb"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/replication/stepaside"
)

// clientKind recognizes etcd's Go client, which sends its version with every call.
func clientKind(ctx context.Context) stepaside.Client {
	if _, ok := grpchttp2.MetadataValue(ctx, rpctypes.MetadataClientAPIVersionKey); ok {
		return stepaside.Retrying
	}
	return stepaside.Plain
}

// checkMember refuses a request that another member would serve better.
func (i *interceptor) checkMember(ctx context.Context, in any) error {
	if i.stepAside.Well() || answeredLocally(ctx, in) {
		return nil
	}
	if !mayWait(ctx) {
		// The member was well a moment ago, when the call was left on the goroutine of its connection.
		return i.stepAside.Admit(ctx, stepaside.Plain)
	}
	return i.stepAside.Admit(ctx, clientKind(ctx))
}

// answeredLocally reports whether a request is about this very member, or accepts its possibly stale data. Operators
// need these most while the member is sick.
func answeredLocally(ctx context.Context, in any) bool {
	switch r := in.(type) {
	case *pb.StatusRequest, *pb.HashRequest, *pb.HashKVRequest, *pb.DefragmentRequest, *pb.MoveLeaderRequest,
		*keelsonpb.TopRequest, *healthpb.HealthCheckRequest, *healthpb.HealthListRequest:
		return true
	case *pb.RangeRequest:
		return r.Serializable
	case *pb.TxnRequest:
		return readOnly(r) && serializable(r)
	case *pb.MemberListRequest:
		return !r.Linearizable
	case *pb.AuthenticateRequest, *pb.AuthStatusRequest:
		return diagnosing(ctx)
	}
	return false
}

// refusalFor returns the error that a unary call gets for err. If this member has sent the call elsewhere, that is
// Unavailable for most clients. etcd's Go client never repeats a write after Unavailable, so it gets Canceled.
func refusalFor(ctx context.Context, in any, err error) error {
	answer := toGRPCError(err)
	if !sentElsewhere(err) || clientKind(ctx) != stepaside.Retrying {
		return answer
	}
	if _, login := in.(*pb.AuthenticateRequest); login {
		// A login is repeated after either code, but a watch that is being reopened survives only Unavailable.
		return answer
	}
	return withCode(codes.Canceled, answer)
}

func sentElsewhere(err error) bool {
	return errors.Is(err, stepaside.ErrOutOfSpace) || errors.Is(err, stepaside.ErrBehind) ||
		errors.Is(err, replication.ErrCutOff)
}

// followsLog reports whether a streaming method stays open to follow the cluster.
func followsLog(full string) bool {
	return full == pb.Watch_Watch_FullMethodName || full == pb.Lease_LeaseKeepAlive_FullMethodName ||
		full == electionpb.Election_Observe_FullMethodName
}

// streamHandler serves one stream.
type streamHandler = func(grpc.ServerStream) error

// untilMemberStepsAside makes a stream end when this member steps aside. It would otherwise stay silent, and its client
// would take that for a quiet cluster.
func (i *interceptor) untilMemberStepsAside(serve streamHandler) streamHandler {
	return func(stream grpc.ServerStream) error {
		ctx, leave, err := i.stepAside.AdmitStream(stream.Context(), clientKind(stream.Context()))
		if err != nil {
			return err
		}
		defer leave()
		err = serve(endableStream{ServerStream: stream, ctx: ctx})
		if cause := context.Cause(ctx); sentElsewhere(cause) {
			return cause
		}
		return err
	}
}

// endableStream is a stream whose context also ends when the member steps aside.
type endableStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements grpc.ServerStream.
func (s endableStream) Context() context.Context { return s.ctx }
