package rpc

import (
	"context"
	"math/rand/v2"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/api/admission"
	"github.com/keelson-db/keelson/internal/api/audit"
	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/pb/electionpb"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/pb/lockpb"
	"github.com/keelson-db/keelson/internal/service/watch"
	"github.com/keelson-db/keelson/internal/state/rbac"
)

// leaseSeedStream separates the sequence of lease IDs from other sequences with the same seed.
const leaseSeedStream = 0x6c65617365

// Services are etcd's gRPC services of one member.
type Services struct {
	interceptor *interceptor
	health      *health.Server
	users       *rbac.Table
	hub         *watch.Hub
	quotas      *quotasServer
	descs       []*grpc.ServiceDesc
	starters    map[string]grpchttp2.Starter // by full name of the method
	access      access
	maintenance *maintenanceServer
	gate        *admission.Gate
}

// serviceMethods holds the implemented methods of one service, by name.
type serviceMethods struct {
	unary  map[string]unaryMethod
	stream map[string]streamMethod
}

// New builds the services. They serve requests once they are registered and the transport is started.
func New(d Deps) *Services {
	leader := func() uint64 { return d.Replica.Status().Leader }
	d.usage = newUsageRecorder(d)
	d.gate = admission.New(d.Budget, d.usage.client)
	s := &Services{
		interceptor: &interceptor{
			metrics: d.Metrics, log: d.Log, slowThreshold: d.WarningUnaryRequestDuration,
			leader: leader, streams: newLeaderStreams(leader, d.ElectionTimeout), learner: d.learner,
			usage: d.usage, pauses: d.Pauses, slowLines: newSlowLines(), stepAside: d.StepAside,
		},
		health: health.NewServer(), users: d.Machine.Auth(), hub: d.Hub, starters: map[string]grpchttp2.Starter{},
		access: d.access(), gate: d.gate,
	}
	if d.AuditHandler != nil {
		s.interceptor.audit = audit.New(audit.Options{Policy: d.AuditPolicy, Handler: d.AuditHandler, User: s.User, Authorize: s.Authorize})
	}
	s.add(d, &pb.KV_ServiceDesc, kvMethods(d))
	s.add(d, &pb.Watch_ServiceDesc, watchMethods(d))
	s.add(d, &pb.Lease_ServiceDesc, leaseMethods(d))
	s.add(d, &pb.Cluster_ServiceDesc, clusterMethods(d))
	maintenance, methods := maintenanceMethods(d)
	s.maintenance = maintenance
	s.add(d, &pb.Maintenance_ServiceDesc, methods)
	s.add(d, &pb.Auth_ServiceDesc, authMethods(d))
	s.add(d, &lockpb.Lock_ServiceDesc, lockMethods(d))
	s.add(d, &electionpb.Election_ServiceDesc, electionMethods(d))
	s.add(d, &keelsonpb.History_ServiceDesc, historyMethods(d))
	s.add(d, &keelsonpb.Usage_ServiceDesc, serviceMethods{unary: map[string]unaryMethod{"Top": preauthorizedMethod(d.access(), d.usage.top)}})
	s.quotas = newQuotasServer(d)
	s.add(d, &keelsonpb.Quotas_ServiceDesc, s.quotas.methods())
	s.add(d, &healthpb.Health_ServiceDesc, healthMethods(s.health))
	return s
}

// Register registers the services with a transport, which must have been created with TransportOptions or
// ServerOptions: they contain the codec.
func (s *Services) Register(r grpc.ServiceRegistrar) {
	for _, desc := range s.descs {
		r.RegisterService(desc, nil)
	}
	if t, ok := r.(*grpchttp2.Server); ok {
		for full, start := range s.starters {
			t.RegisterStarter(full, start)
		}
	}
}

// Run cancels streams that require a leader while there is none, finishes the counts of quotas, and makes watch streams
// check permissions again when users or roles change. It returns when ctx is done.
func (s *Services) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return s.interceptor.streams.run(ctx) })
	group.Go(func() error { return s.quotas.run(ctx) })
	group.Go(func() error {
		for {
			changed := s.users.Changed() // taken before the interrupt, so that no change is missed in between
			s.hub.Interrupt()
			select {
			case <-changed:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	})
	return group.Wait()
}

// User returns the user who makes a call, or "" if there is none.
func (s *Services) User(ctx context.Context) string {
	if by, ok := s.access.diagnosticCaller(ctx); ok {
		return by.User
	}
	by, _, _ := s.access.caller(ctx) // an invalid token names no user
	return by.User
}

// Authorize returns the error that a client gets if it may not make a request.
func (s *Services) Authorize(ctx context.Context, request any) error {
	return toGRPCError(s.access.authorize(ctx, request))
}

// Top returns what causes the load of this member. The caller has to check that a root asks.
func (s *Services) Top(r *keelsonpb.TopRequest) *keelsonpb.TopResponse {
	return s.interceptor.usage.Top(r)
}

// Shutdown makes health checks report that this member no longer serves.
func (s *Services) Shutdown() { s.health.Shutdown() }

// add registers a copy of etcd's description of a service in which every method is called through the
// interceptor. Methods that b does not have return Unimplemented.
func (s *Services) add(d Deps, theirs *grpc.ServiceDesc, b serviceMethods) {
	ours := &grpc.ServiceDesc{ServiceName: theirs.ServiceName, HandlerType: (*any)(nil), Metadata: theirs.Metadata}
	var infos []metrics.MethodInfo
	for _, m := range theirs.Methods {
		infos = append(infos, metrics.MethodInfo{Service: theirs.ServiceName, Method: m.MethodName, Type: metrics.Unary})
	}
	for _, m := range theirs.Streams {
		infos = append(infos, metrics.MethodInfo{
			Service: theirs.ServiceName, Method: m.StreamName, Type: metrics.MethodTypeOf(m.ClientStreams, m.ServerStreams),
		})
	}
	d.Metrics.GRPC.Register(infos, d.ExtensiveMetrics)

	for _, m := range theirs.Methods {
		full := "/" + theirs.ServiceName + "/" + m.MethodName
		handler := errorHandler(s.interceptor, full, unimplementedError(m.MethodName))
		if method, ok := b.unary[m.MethodName]; ok {
			handler = method.handler(s.interceptor, full)
			if method.start != nil {
				s.starters[full] = method.start(s.interceptor.unary(full))
			}
		}
		ours.Methods = append(ours.Methods, grpc.MethodDesc{MethodName: m.MethodName, Handler: handler})
	}
	for _, m := range theirs.Streams {
		method, ok := b.stream[m.StreamName]
		if !ok {
			method = publicStream(func(grpc.ServerStream) error { return unimplementedError(m.StreamName) })
		}
		if m.StreamName != "RangeStream" { // a list waits, because its clients would not repeat it after a refusal
			method.serve = tallied(d.gate, method.serve)
		}
		m.Handler = method.handler(s.interceptor, "/"+theirs.ServiceName+"/"+m.StreamName)
		ours.Streams = append(ours.Streams, m)
	}
	s.descs = append(s.descs, ours)
}

// unimplementedError returns the error of a method that is not implemented.
func unimplementedError(name string) error {
	return status.Error(codes.Unimplemented, "keelson: "+name+" is not implemented; see docs/reference/compatibility.md")
}

// errorHandler returns a handler that always returns answer and does not decode the request.
func errorHandler(i *interceptor, full string, answer error) grpc.MethodHandler {
	m := i.metrics.GRPC.Method(full)
	return func(any, context.Context, func(any) error, grpc.UnaryServerInterceptor) (any, error) {
		m.Started()
		m.Handled(status.Code(answer))
		return nil, answer
	}
}

// learner reports whether this member is a learner and no read replica. It is cheap.
func (d Deps) learner() bool {
	return slices.Contains(d.Machine.ConfState().GetLearners(), d.MemberID) && !d.Machine.Members().LocalIsReplica()
}

func (d Deps) headers() headers {
	return headers{
		cluster: d.ClusterID, member: d.MemberID, store: d.Machine.KV(),
		term: func() uint64 { return d.Replica.Status().Term },
	}
}

func kvMethods(d Deps) serviceMethods {
	kv := &kvServer{
		usage: d.usage, gate: d.gate,
		headers: d.headers(), access: d.access(), spaceChecker: spaceChecker{d.Space},
		replica: d.Replica, store: d.Machine.KV(), counts: d.Metrics.MVCC,
		maxOps: d.MaxTxnOps, maxBytes: d.MaxRequestBytes,
		puts:         newTypedProposer(d, "Put", func(out *pb.PutResponse, h *pb.ResponseHeader) { out.Header = h }),
		deletes:      newTypedProposer(d, "DeleteRange", func(out *pb.DeleteRangeResponse, h *pb.ResponseHeader) { out.Header = h }),
		txns:         newTypedProposer(d, "Txn", func(out *pb.TxnResponse, h *pb.ResponseHeader) { out.Header = h }),
		compactions:  newTypedProposer(d, "Compaction", func(out *pb.CompactionResponse, h *pb.ResponseHeader) { out.Header = h }),
		rangeTook:    d.Metrics.Server.RequestOutcomes("Range"),
		readTxnTook:  d.Metrics.Server.RequestOutcomes("ReadonlyTxn"),
		viewReadTook: d.Metrics.Server.RangeOutcomes(),
	}
	return serviceMethods{
		unary: map[string]unaryMethod{
			"Range":       plannedMethod(selfAuthorized, kv.rangeKeys, kv.quick),
			"Put":         plannedMethod(proposed, kv.put, kv.quick),
			"DeleteRange": plannedMethod(proposed, kv.deleteRange, kv.quick),
			"Txn":         plannedMethod(selfAuthorized, kv.txn, kv.quick),
			"Compact":     proposedMethod(kv.compact),
		},
		stream: map[string]streamMethod{"RangeStream": selfAuthorizedStream(kv.rangeStream)},
	}
}

func watchMethods(d Deps) serviceMethods {
	w := &watchServer{
		client: d.usage.client, gate: d.gate,
		headers: d.headers(), access: d.access(), hub: d.Hub,
		progressInterval: d.WatchProgressNotifyInterval,
		fragmentBytes:    d.MaxRequestBytes + grpcOverheadBytes,
		metrics:          d.Metrics.Watch,
		sent: func(messages, bytes int) {
			d.Metrics.Network.ClientSentBytes.Add(uint64(bytes))
			m := d.Metrics.GRPC.Method(pb.Watch_Watch_FullMethodName)
			for range messages {
				m.MsgSent()
			}
		},
	}
	return serviceMethods{stream: map[string]streamMethod{"Watch": selfAuthorizedStream(func(stream grpc.ServerStream) error {
		return w.Watch(&grpc.GenericServerStream[pb.WatchRequest, pb.WatchResponse]{ServerStream: stream})
	})}}
}

func leaseMethods(d Deps) serviceMethods {
	l := &leaseServer{
		headers: d.headers(), access: d.access(), spaceChecker: spaceChecker{d.Space},
		replica: d.Replica, clock: d.Clock, lessor: NewConfirmedLessor(d), leader: d.Leader, table: d.Machine.Leases(), metrics: d.Metrics,
		minSeconds: MinLeaseSeconds(d.ElectionTimeout), leaderTimeout: d.requestTimeout(),
		grants:  newTypedProposer(d, "LeaseGrant", func(out *pb.LeaseGrantResponse, h *pb.ResponseHeader) { out.Header = h }),
		revokes: newTypedProposer(d, "LeaseRevoke", func(out *pb.LeaseRevokeResponse, h *pb.ResponseHeader) { out.Header = h }),
		ids:     rand.New(rand.NewPCG(d.Seed^d.MemberID, leaseSeedStream)),
	}
	return serviceMethods{
		unary: map[string]unaryMethod{
			"LeaseGrant":      selfAuthorizedMethod(l.grant),
			"LeaseRevoke":     proposedMethod(l.revoke),
			"LeaseTimeToLive": selfAuthorizedMethod(l.timeToLive),
			"LeaseLeases":     selfAuthorizedMethod(l.leases),
		},
		stream: map[string]streamMethod{"LeaseKeepAlive": selfAuthorizedStream(l.keepAlive)},
	}
}

func healthMethods(h *health.Server) serviceMethods {
	return serviceMethods{
		unary: map[string]unaryMethod{"Check": publicMethod(h.Check), "List": publicMethod(h.List)},
		stream: map[string]streamMethod{"Watch": publicStream(func(stream grpc.ServerStream) error {
			r := new(healthpb.HealthCheckRequest)
			if err := stream.RecvMsg(r); err != nil {
				return err
			}
			return h.Watch(r, &grpc.GenericServerStream[healthpb.HealthCheckRequest, healthpb.HealthCheckResponse]{ServerStream: stream})
		})},
	}
}
