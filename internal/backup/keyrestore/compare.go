package keyrestore

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/service/history"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

const (
	// MaxPlanBytes is the maximum size of the keys that differ, with both values (bytes).
	MaxPlanBytes = 1 << 30
	// firstPageKeys and maxPageKeys are how many keys are read from the cluster at once: at first, and when they are small
	// (count). After a page of more than pageBytes (bytes), the next one has fewer.
	firstPageKeys = 64
	maxPageKeys   = 8192
	pageBytes     = 4 << 20
)

// ErrTooLarge is returned by Compare if the plan would exceed MaxPlanBytes.
var ErrTooLarge = errors.New("too many keys differ")

// Options are the settings of Compare.
type Options struct {
	Client  *clientv3.Client
	Timeout time.Duration // of one request
	// SkipExisting leaves alone the keys that exist, and restores only deleted ones.
	SkipExisting bool
}

// Plan is what a restore changes, or has changed. Keys that exist at present come first, then deleted ones. The Header is that of
// the last response.
type Plan struct {
	*keelsonpb.UndoResponse
	Skipped int // number of the keys that differ and are not in the plan because of SkipExisting

	options Options
	bytes   int            // size of the keys
	granted map[int64]bool // whether leases exist
}

// Compare plans the restore of the keys from key to end, as in RangeQuery, to what they are in past.
func Compare(ctx context.Context, o Options, past *mvcc.View, key, end []byte) (*Plan, error) {
	p := &Plan{UndoResponse: new(keelsonpb.UndoResponse), options: o, granted: map[int64]bool{}}
	for limit, more := int64(firstPageKeys), true; more; {
		// Pages may have different revisions: each key is compared again when it is written.
		page, err := p.read(ctx, key, end, limit)
		if err != nil {
			return nil, err
		}
		next := end
		if more = page.More; more {
			next = append(bytes.Clone(page.Kvs[len(page.Kvs)-1].Key), 0)
		}
		if err := p.comparePage(ctx, past, key, next, page.Kvs); err != nil {
			return nil, err
		}
		p.Header = page.Header
		if key = next; proto.Size((*pb.RangeResponse)(page)) > pageBytes {
			limit = max(1, limit/2)
		} else {
			limit = min(2*limit, maxPageKeys)
		}
	}
	slices.SortStableFunc(p.Keys, func(a, b *keelsonpb.UndoneKey) int {
		switch {
		case (a.Current == nil) == (b.Current == nil):
			return 0
		case b.Current == nil:
			return -1
		}
		return 1
	})
	return p, nil
}

func (p *Plan) read(ctx context.Context, key, end []byte, limit int64) (*clientv3.GetResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, p.options.Timeout)
	defer cancel()
	return p.options.Client.Get(ctx, string(key), clientv3.WithRange(string(end)), clientv3.WithLimit(limit))
}

// comparePage compares the keys from key to end. now has all of them that exist at present.
func (p *Plan) comparePage(ctx context.Context, past *mvcc.View, key, end []byte, now []*mvccpb.KeyValue) (err error) {
	present := map[string]*keelsonpb.Version{}
	for _, kv := range now {
		present[string(kv.Key)] = &keelsonpb.Version{Kv: kv}
	}
	past.Items(key, end, func(it *mvcc.Item) bool {
		then := &keelsonpb.Version{Kv: new(mvccpb.KeyValue)}
		var record []byte
		if record, err = past.Record(it); err == nil {
			err = proto.Unmarshal(record, then.Kv)
		}
		if err == nil {
			err = p.add(ctx, &keelsonpb.UndoneKey{Key: then.Kv.Key, Current: present[it.Key()], Restored: then})
		}
		delete(present, it.Key())
		return err == nil
	})
	for _, kv := range now {
		if one := present[string(kv.Key)]; one != nil && err == nil {
			err = p.add(ctx, &keelsonpb.UndoneKey{Key: kv.Key, Current: one})
		}
	}
	return err
}

// add adds a key to the plan if it is not as it was.
func (p *Plan) add(ctx context.Context, one *keelsonpb.UndoneKey) error {
	if err := p.findLease(ctx, one); err != nil {
		return err
	}
	now, then := one.Current, one.Restored
	switch {
	case history.SameState(now, then):
		return nil
	case renewed(now, then, one.LeaseGone):
		return nil
	case now != nil && p.options.SkipExisting:
		p.Skipped++
		return nil
	}
	p.Keys = append(p.Keys, one)
	if p.bytes += proto.Size(one); p.bytes > MaxPlanBytes {
		return ErrTooLarge
	}
	return nil
}

// renewed reports whether the owner of a key has written the same value again, with another lease. The key must not go back to the
// old lease, which ends soon or has ended.
func renewed(now, then *keelsonpb.Version, gone bool) bool {
	return now != nil && then.GetKv().GetLease() != 0 && (gone || now.Kv.Lease != 0) && bytes.Equal(now.Kv.Value, then.Kv.Value)
}

// findLease sets LeaseGone of a key.
func (p *Plan) findLease(ctx context.Context, one *keelsonpb.UndoneKey) error {
	id := one.Restored.GetKv().GetLease()
	if id == 0 {
		return nil
	}
	granted, known := p.granted[id]
	if !known {
		ctx, cancel := context.WithTimeout(ctx, p.options.Timeout)
		defer cancel()
		found, err := p.options.Client.TimeToLive(ctx, clientv3.LeaseID(id))
		if err != nil {
			return err
		}
		granted = found.TTL > 0
		p.granted[id] = granted
	}
	one.LeaseGone = !granted
	return nil
}
