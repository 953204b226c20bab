package sqlreplica

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/lease"
)

// Renew resets a lease to its full TTL, by a command in the log, and returns the TTL in seconds; 0 means that the lease
// does not exist. Any server can do it: the leader revokes an expired lease only if it had seen its last renewal.
func (r *Replica) Renew(ctx context.Context, id lease.ID) (ttl int64, err error) {
	// The caller has authorized the client.
	op := command.Authenticated{Caller: command.Identity{Member: true}, Op: &pb.LeaseKeepAliveRequest{ID: int64(id)}}
	result, err := r.Propose(ctx, op)
	if err == nil {
		err = result.Err
	}
	if err != nil {
		return 0, err
	}
	r.opts.Metrics.Lease.Renewed.Inc()
	return result.Response.(*pb.LeaseKeepAliveResponse).TTL, nil
}

// TimeToLive returns the seconds that a lease has left, as far as this server knows, and the seconds it was granted. ok
// is false if the lease does not exist. The leader's lessor knows the time exactly; this is an estimate from the times
// in the log, which does not know renewals before this server's start.
func (r *Replica) TimeToLive(ctx context.Context, id lease.ID) (left, granted int64, ok bool, err error) {
	if err := r.LinearizableReadNotify(ctx); err != nil {
		return 0, 0, false, err
	}
	l, ok := r.machine.Leases().Get(id)
	if !ok {
		return 0, 0, false, nil
	}
	passed := r.applier.leaseAge(id) / time.Second
	return min(max(l.TTL-int64(passed), 0), l.TTL), l.TTL, true, nil
}
