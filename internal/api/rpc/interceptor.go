package rpc

import (
	"context"
	"errors"
	"log/slog"
	"time"
	"unicode/utf8"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/api/audit"
	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/base/pause"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/replication/stepaside"
)

// interceptor wraps every method: it counts calls, checks their metadata, translates errors, logs slow
// requests and writes the audit log. It replaces gRPC's interceptors, which get the method as a name and would have to
// look up its metrics for each call.
type interceptor struct {
	metrics       *metrics.Set
	log           *slog.Logger
	audit         *audit.Log    // nil if there is none
	slowThreshold time.Duration // requests that take longer are logged; 0 logs none
	slowLines     *slowLines
	leader        func() uint64 // 0 if there is none
	streams       *leaderStreams
	usage         *usageRecorder
	pauses        *pause.Monitor
	stepAside     *stepaside.Monitor
	learner       func() bool // reports whether this member is a learner
}

// validateUnary checks the call's metadata, and whether this member should answer the request.
func (i *interceptor) validateUnary(ctx context.Context, in any) error {
	if i.learner() && !supportedForLearner(in) {
		return rpctypes.ErrGRPCNotSupportedForLearner
	}
	version, err := clientVersion(ctx)
	if err != nil {
		return err
	}
	i.metrics.Server.ClientRequests.Unary(version).Inc()
	if requiresLeader(ctx) && i.leader() == 0 {
		return rpctypes.ErrGRPCNoLeader
	}
	return i.checkMember(ctx, in)
}

// supportedForLearner reports whether a learner answers a request, as in etcd: only its status and load, and serializable
// reads. Of the streams, a learner serves only Snapshot.
func supportedForLearner(in any) bool {
	switch r := in.(type) {
	case *pb.StatusRequest, *keelsonpb.TopRequest:
		return true
	case *pb.RangeRequest:
		return r.Serializable
	}
	return false
}

// clientVersion returns the API version that the client sent, or "".
func clientVersion(ctx context.Context) (string, error) {
	v, _ := grpchttp2.MetadataValue(ctx, rpctypes.MetadataClientAPIVersionKey)
	if !utf8.ValidString(v) {
		return "", rpctypes.ErrGRPCInvalidClientAPIVersion
	}
	return v, nil
}

func requiresLeader(ctx context.Context) bool {
	v, _ := grpchttp2.MetadataValue(ctx, rpctypes.MetadataRequireLeaderKey)
	return v == rpctypes.MetadataHasLeader
}

// stream returns a gRPC handler that calls f through the interceptor.
func (i *interceptor) stream(full string, f func(grpc.ServerStream) error) grpc.StreamHandler {
	m := i.metrics.GRPC.Method(full)
	if followsLog(full) {
		f = i.untilMemberStepsAside(f)
	}
	return i.audit.Stream(full, func(_ any, raw grpc.ServerStream) error {
		start := time.Now()
		m.Started()
		err := rpctypes.ErrGRPCNotSupportedForLearner
		if !i.learner() || full == pb.Maintenance_Snapshot_FullMethodName {
			err = toGRPCError(i.serveStream(raw, m, f))
		}
		m.Handled(status.Code(err))
		if m.Timed() {
			m.ObserveDuration(time.Since(start))
		}
		return err
	})
}

// serveStream checks a stream's metadata and runs f. If the client requires a leader, the stream is cancelled
// when there is none for too long, and the client gets ErrGRPCNoLeader whatever f returned.
func (i *interceptor) serveStream(raw grpc.ServerStream, m *metrics.Method, f func(grpc.ServerStream) error) error {
	ctx := raw.Context()
	version, err := clientVersion(ctx)
	if err != nil {
		return err
	}
	i.metrics.Server.ClientRequests.Stream(version).Inc()
	if !requiresLeader(ctx) {
		return f(&countedStream{ServerStream: raw, ctx: ctx, m: m})
	}
	if i.leader() == 0 {
		return rpctypes.ErrGRPCNoLeader
	}
	ctx, leave := i.streams.add(ctx)
	defer leave()
	err = f(&countedStream{ServerStream: raw, ctx: ctx, m: m})
	if errors.Is(context.Cause(ctx), rpctypes.ErrGRPCNoLeader) {
		return rpctypes.ErrGRPCNoLeader
	}
	return err
}

// countedStream counts messages. Its context may also be cancelled because there is no leader.
type countedStream struct {
	grpc.ServerStream
	ctx context.Context
	m   *metrics.Method
}

func (s *countedStream) Context() context.Context { return s.ctx }

func (s *countedStream) RecvMsg(in any) error {
	err := s.ServerStream.RecvMsg(in)
	if err == nil {
		s.m.MsgReceived()
	}
	return err
}

func (s *countedStream) SendMsg(out any) error {
	err := s.ServerStream.SendMsg(out)
	if err == nil {
		s.m.MsgSent()
	}
	return err
}
