package historycmd

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// KeysAt returns a range of keys as it was at a time. If that revision has been compacted, it reads the current keys
// and reverses the later changes from the history.
func KeysAt(ctx context.Context, x *cmdline.Connection, key, end []byte, at time.Time) (*clientv3.GetResponse, error) {
	rev, err := RevisionBefore(ctx, x, key, end, at.Add(time.Nanosecond))
	if err != nil {
		return nil, err
	}
	get := func(rev int64) (*clientv3.GetResponse, error) {
		ctx, cancel := context.WithTimeout(ctx, x.Timeout)
		defer cancel()
		return x.Client.Get(ctx, string(key), clientv3.WithRange(string(end)), clientv3.WithRev(rev))
	}
	r, err := get(rev)
	if !errors.Is(err, rpctypes.ErrCompacted) {
		return r, err
	}
	r, err = get(0)
	if err != nil {
		return nil, err
	}
	keys := map[string]*mvccpb.KeyValue{}
	for _, kv := range r.Kvs {
		keys[string(kv.Key)] = kv
	}
	since := &keelsonpb.ChangesRequest{Key: key, RangeEnd: end, From: rev, To: r.Header.Revision}
	if err := takeBack(ctx, x, keys, since); err != nil {
		return nil, err
	}
	r.Kvs = slices.SortedFunc(maps.Values(keys), func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
	r.Count = int64(len(r.Kvs))
	return r, nil
}

// takeBack changes keys, which must hold the state at the revision r.To, to the state at r.From.
func takeBack(
	ctx context.Context, x *cmdline.Connection, keys map[string]*mvccpb.KeyValue, r *keelsonpb.ChangesRequest,
) error {
	for {
		page, err := callHistory(ctx, x, r, keelsonpb.HistoryClient.Changes)
		if err != nil {
			return err
		}
		if len(page.Unknown) > 0 {
			return cmdline.ExplainedError("under %q, %w", page.Unknown[0], errNotKept)
		}
		for _, change := range page.Changes {
			if change.Before == nil || change.Before.Deleted {
				delete(keys, string(change.Key))
			} else {
				keys[string(change.Key)] = change.Before.Kv
			}
		}
		if !page.More {
			return nil
		}
		r.Key = append(page.Changes[len(page.Changes)-1].Key, 0)
	}
}
