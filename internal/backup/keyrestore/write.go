package keyrestore

import (
	"context"
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/service/history"
)

const (
	// maxKeys and maxBytes limit a transaction to what --max-txn-ops and --max-request-bytes allow by default (count; bytes). A
	// value that is larger has a transaction of its own.
	maxKeys  = 128
	maxBytes = 1 << 20
	// keyOverhead is what a key adds to a transaction besides its value and three times itself (bytes).
	keyOverhead = 64
)

// Progress is told how many keys are finished.
type Progress interface {
	Start(total int64)
	Add(n int)
}

// Write restores the keys of the plan. It marks those that have changed since they were compared with ChangedSince, and leaves them
// alone. Done says whether any key was restored, also after an error; then Compare finds the rest.
func (p *Plan) Write(ctx context.Context, progress Progress) error {
	keys, bytes := maxKeys, maxBytes
	progress.Start(int64(len(p.Keys)))
	for todo := deletionsFirst(p.Keys); len(todo) > 0; {
		txn, n := nextTxn(todo, keys, bytes)
		out, err := p.commit(ctx, txn)
		switch {
		case n > 1 && isTooLarge(err):
			keys, bytes = n/2, bytes/2
		case errors.Is(err, rpctypes.ErrLeaseNotFound): // it has ended since the keys were compared
			clear(p.granted)
			for _, one := range todo[:n] {
				if err := p.findLease(ctx, one); err != nil {
					return err
				}
			}
		case err != nil:
			return err
		case out.Succeeded:
			todo, p.Done, p.Header = todo[n:], true, out.Header
			progress.Add(n)
		default:
			if err := p.markChanged(ctx, todo[:n], out.Responses); err != nil {
				return err
			}
			todo = slices.DeleteFunc(todo, func(one *keelsonpb.UndoneKey) bool { return one.ChangedSince })
		}
	}
	return nil
}

// deletionsFirst returns the keys in an order that makes room in a full prefix before it is needed.
func deletionsFirst(keys []*keelsonpb.UndoneKey) []*keelsonpb.UndoneKey {
	var deletions, puts []*keelsonpb.UndoneKey
	for _, one := range keys {
		if history.Exists(one.Restored) {
			puts = append(puts, one)
		} else {
			deletions = append(deletions, one)
		}
	}
	return append(deletions, puts...)
}

// nextTxn returns a transaction that restores the first n keys. If one of them has changed, it returns the revisions of all.
func nextTxn(todo []*keelsonpb.UndoneKey, keys, bytes int) (txn *pb.TxnRequest, n int) {
	txn = new(pb.TxnRequest)
	for size := 0; n < min(len(todo), keys); n++ {
		one := todo[n]
		size += 3*len(one.Key) + len(one.Restored.GetKv().GetValue()) + keyOverhead
		if n > 0 && size > bytes {
			break
		}
		history.AppendRestore(txn, one)
		txn.Failure = append(txn.Failure, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: one.Key, KeysOnly: true}}})
	}
	return txn, n
}

func (p *Plan) commit(ctx context.Context, txn *pb.TxnRequest) (*pb.TxnResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, p.options.Timeout)
	defer cancel()
	out, err := pb.NewKVClient(p.options.Client.ActiveConnection()).Txn(ctx, txn)
	return out, rpctypes.Error(err)
}

// isTooLarge reports whether a transaction exceeds the limits of a server.
func isTooLarge(err error) bool {
	return errors.Is(err, rpctypes.ErrTooManyOps) || errors.Is(err, rpctypes.ErrRequestTooLarge) || status.Code(err) == codes.ResourceExhausted
}

// markChanged marks the keys that have changed since they were compared. found has the present revision of each key.
func (p *Plan) markChanged(ctx context.Context, keys []*keelsonpb.UndoneKey, found []*pb.ResponseOp) error {
	for i, one := range keys {
		now := &keelsonpb.Version{Deleted: true, Kv: &mvccpb.KeyValue{Key: one.Key}}
		if kvs := found[i].GetResponseRange().GetKvs(); len(kvs) > 0 {
			now = &keelsonpb.Version{Kv: kvs[0]}
		}
		if now.Kv.ModRevision == one.Current.GetKv().GetModRevision() {
			continue
		}
		// The history has the value, the time and the author, too, unless it is not kept.
		last, err := p.lastVersion(ctx, one.Key)
		if err != nil {
			return err
		}
		if len(last.Versions) > 0 {
			now = last.Versions[0]
		}
		one.Current, one.ChangedSince = now, true
	}
	return nil
}

func (p *Plan) lastVersion(ctx context.Context, key []byte) (*keelsonpb.VersionsResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, p.options.Timeout)
	defer cancel()
	out, err := keelsonpb.NewHistoryClient(p.options.Client.ActiveConnection()).Versions(ctx, &keelsonpb.VersionsRequest{Key: key, Limit: 1})
	return out, rpctypes.Error(err)
}
