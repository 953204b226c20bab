package rpc

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/rbac"
)

// leaseIDTries is how many lease IDs are generated for one request. A second one is needed only if a random
// number of 63 bits is the ID of an existing lease.
const leaseIDTries = 10

// leaseServer implements the Lease service. Commands decide which leases exist; the leader's clock decides
// when they expire. The member that receives a request authorizes it.
type leaseServer struct {
	headers
	access
	spaceChecker
	replica       Replica
	clock         LeaseClock // lists leases
	lessor        *ConfirmedLessor
	leader        LeaderClient
	leaderTimeout time.Duration // of a request to the leader
	table         *lease.Table
	metrics       *metrics.Set
	minSeconds    int64
	grants        *typedProposer[*pb.LeaseGrantResponse]
	revokes       *typedProposer[*pb.LeaseRevokeResponse]

	mu  sync.Mutex // protects ids
	ids *rand.Rand
}

// MinLeaseSeconds returns the shortest TTL: a lease must outlive an election.
func MinLeaseSeconds(election time.Duration) int64 {
	return int64((election*3/2 + time.Second - 1) / time.Second)
}

func (s *leaseServer) grant(ctx context.Context, r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	if err := s.checkSpace(r); err != nil {
		return nil, err
	}
	if err := s.authorize(ctx, r); err != nil { // before checking the TTL, as in etcd
		return nil, err
	}
	if r.TTL > lease.MaxTTL {
		return nil, s.ttlTooLargeError()
	}
	r.TTL = max(r.TTL, s.minSeconds)
	generate := r.ID == 0
	for try := 1; ; try++ {
		if generate {
			r.ID = s.newID()
		}
		out, err := s.grants.propose(ctx, r)
		if generate && try < leaseIDTries && errors.Is(err, lease.ErrExists) {
			continue
		}
		if err == nil {
			s.metrics.Lease.TTL.Observe(float64(r.TTL))
		}
		return out, err
	}
}

// ttlTooLargeError returns the error for a TTL above lease.MaxTTL. Alarms take precedence, because in etcd the
// request fails only after it has become a command.
func (s *leaseServer) ttlTooLargeError() error {
	switch {
	case s.machine.Raised(pb.AlarmType_CORRUPT):
		return state.ErrCorrupt
	case s.machine.Raised(pb.AlarmType_NOSPACE):
		return state.ErrNoSpace
	}
	return rpctypes.ErrGRPCLeaseTTLTooLarge
}

// newID generates a lease ID. It is positive, because clients print and parse it as such.
func (s *leaseServer) newID() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return 1 + s.ids.Int64N(1<<63-1)
}

func (s *leaseServer) revoke(ctx context.Context, r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	return s.revokes.propose(ctx, &command.LeaseRevoke{IDs: []int64{r.ID}})
}

// keepAlive answers the renewals of a stream in order. They are received in a second goroutine, because only
// the end of the call interrupts a receive, and a stream that requires a leader may have to end earlier.
func (s *leaseServer) keepAlive(stream grpc.ServerStream) error {
	ended := make(chan error, 1)
	go func() { ended <- s.renewAll(stream) }()
	select {
	case err := <-ended:
		return err
	case <-stream.Context().Done():
		return stream.Context().Err()
	}
}

func (s *leaseServer) renewAll(stream grpc.ServerStream) error {
	ctx, in := stream.Context(), new(pb.LeaseKeepAliveRequest)
	for {
		if err := stream.RecvMsg(in); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			if ctx.Err() == nil {
				s.metrics.Network.StreamFailures.WithLabelValues("receive", "lease-keepalive").Inc()
			}
			return err
		}
		// Read the revision first: at a later one, the lease may not exist any more.
		out := &pb.LeaseKeepAliveResponse{Header: s.currentHeader(), ID: in.ID}
		var err error
		if out.TTL, err = s.renew(ctx, lease.ID(in.ID)); err != nil {
			return err
		}
		if err := stream.SendMsg(out); err != nil {
			if ctx.Err() == nil {
				s.metrics.Network.StreamFailures.WithLabelValues("send", "lease-keepalive").Inc()
			}
			return err
		}
	}
}

// renew resets a lease to its full TTL if the caller may write all keys attached to it.
func (s *leaseServer) renew(ctx context.Context, id lease.ID) (int64, error) {
	authorized := func(renew func(context.Context, lease.ID) (int64, error)) func(context.Context) (int64, error) {
		return func(ctx context.Context) (int64, error) {
			if err := s.authorize(ctx, &pb.LeaseKeepAliveRequest{ID: int64(id)}); err != nil {
				return 0, localError{err}
			}
			return renew(ctx, id)
		}
	}
	return leaderRequest[int64]{local: authorized(s.lessor.Renew), remote: authorized(s.leader.Renew), isFinal: isLocalError}.do(ctx, s.replica, s.leaderTimeout)
}

// localError marks an error of this member, to tell it from an answer of another member.
type localError struct{ error }

// Unwrap returns the wrapped error.
func (e localError) Unwrap() error { return e.error }

func isLocalError(err error) bool { return errors.As(err, new(localError)) }

// leaseTTL is the result of a TimeToLive request to the leader.
type leaseTTL struct {
	left, granted int64
	ok            bool // the lease exists
}

// leaderTimeToLive asks the leader how long a lease has left.
func (s *leaseServer) leaderTimeToLive(ctx context.Context, id lease.ID) (leaseTTL, error) {
	bound := func(timeToLive func(context.Context, lease.ID) (int64, int64, bool, error)) func(context.Context) (leaseTTL, error) {
		return func(ctx context.Context) (t leaseTTL, err error) {
			t.left, t.granted, t.ok, err = timeToLive(ctx, id)
			return t, err
		}
	}
	never := func(error) bool { return false }
	t, err := leaderRequest[leaseTTL]{local: bound(s.lessor.TimeToLive), remote: bound(s.leader.TimeToLive), isFinal: never}.do(ctx, s.replica, s.leaderTimeout)
	if isNotLeaderError(err) {
		err = rpctypes.ErrGRPCLeaderChanged
	}
	return t, err
}

func (s *leaseServer) timeToLive(ctx context.Context, r *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	if err := s.authorize(ctx, r); err != nil {
		return nil, err
	}
	// Only a leader that has applied everything acknowledged reports that a lease does not exist: the client
	// then gives up its session.
	t, err := s.leaderTimeToLive(ctx, lease.ID(r.ID))
	if err != nil {
		return nil, err
	}
	if !t.ok {
		return &pb.LeaseTimeToLiveResponse{Header: s.currentHeader(), ID: r.ID, TTL: -1}, nil
	}
	if r.Keys && !isLeader(s.replica) {
		// The leader had applied everything acknowledged when it answered; this member may be behind.
		if err := s.replica.LinearizableReadNotify(ctx); err != nil {
			return nil, err
		}
	}
	out := &pb.LeaseTimeToLiveResponse{Header: s.currentHeader(), ID: r.ID, TTL: t.left, GrantedTTL: t.granted}
	if r.Keys {
		for _, key := range s.table.Keys(lease.ID(r.ID)) {
			out.Keys = append(out.Keys, []byte(key))
		}
		// Authorize again: keys may have been attached to the lease since the first check, and their names
		// are returned.
		if err := s.authorizeKeys(ctx, out.Keys); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// authorizeKeys returns an error unless the caller may read all keys attached to a lease. As in all lease
// requests, the root user is allowed at any auth revision.
func (s *leaseServer) authorizeKeys(ctx context.Context, keys [][]byte) error {
	by, view, err := s.caller(ctx)
	if !view.Enabled() {
		return err
	}
	if err == nil && view.CheckRoot(by) == nil {
		return nil
	}
	for i := 0; i < len(keys) && err == nil; i++ {
		err = view.CheckRange(by, rbac.Read, keys[i], nil)
	}
	return err
}

// leases returns the leases that this member has, those that expire first in front.
func (s *leaseServer) leases(ctx context.Context, r *pb.LeaseLeasesRequest) (*pb.LeaseLeasesResponse, error) {
	out := &pb.LeaseLeasesResponse{Header: s.currentHeader()}
	for _, id := range s.clock.ByExpiry() {
		out.Leases = append(out.Leases, &pb.LeaseStatus{ID: int64(id)})
	}
	if err := s.authorize(ctx, r); err != nil { // checks the keys attached now, which are no older than the list
		return nil, err
	}
	return out, nil
}
