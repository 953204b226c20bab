package history

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

const (
	// maxResponseBytes ends a response of the History service: the version that exceeds it is the last one (bytes of keys
	// and values).
	maxResponseBytes = 4 << 20
	// versionOverhead is what a version counts for maxResponseBytes in addition to its key and value (bytes).
	versionOverhead = 128
)

// Options are what a Service needs of the server.
type Options struct {
	Machine *state.Machine
	// Header returns the header of a response for a revision.
	Header func(mvcc.Rev) *pb.ResponseHeader
	// ReadIndex waits until this member has applied everything that was acknowledged before the call.
	ReadIndex func(context.Context) error
	// Authorize returns an error if the caller of a method may not make a request of the KV service.
	Authorize func(ctx context.Context, request any) error
	// Commit executes a transaction with the permissions of the caller. The number of its operations is not limited.
	Commit func(context.Context, *pb.TxnRequest) (*pb.TxnResponse, error)
	// ProposePurge executes a purge with the permissions of the caller.
	ProposePurge func(context.Context, *command.Purge) (state.PurgeNumber, error)
	// Backups returns the stores of the continuous backup; it may be nil.
	Backups func() []*keelsonpb.BackupStatus
	// Datastore says that the log is in a SQL datastore.
	Datastore bool
	// MaxRequestBytes is the maximum size of a transaction (bytes).
	MaxRequestBytes int
}

// Service implements the History service. Its reads are linearizable. It is safe for concurrent use.
type Service struct {
	keelsonpb.UnsafeHistoryServer
	Options
}

var _ keelsonpb.HistoryServer = (*Service)(nil)

// New returns a Service.
func New(o Options) *Service { return &Service{Options: o} }

// open returns a view of the history that includes everything acknowledged before. The caller is authorized after it.
func (s *Service) open(ctx context.Context) (*mvcc.HistoryView, error) {
	if err := s.ReadIndex(ctx); err != nil {
		return nil, err
	}
	return s.Machine.KV().History()
}

// Versions implements keelsonpb.HistoryServer.
func (s *Service) Versions(ctx context.Context, r *keelsonpb.VersionsRequest) (_ *keelsonpb.VersionsResponse, err error) {
	if len(r.Key) == 0 {
		return nil, rpctypes.ErrGRPCEmptyKey
	}
	view, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	defer closeView(view, &err)
	if err := s.Authorize(ctx, &pb.RangeRequest{Key: r.Key}); err != nil {
		return nil, err
	}
	before := view.Rev + 1
	if r.Before > 0 {
		before = min(before, mvcc.Rev(r.Before))
	}
	out := &keelsonpb.VersionsResponse{Header: s.Header(view.Rev)}
	page := pageSize{limit: r.Limit}
	var bad error
	err = view.Versions(r.Key, before, func(v mvcc.Version) bool {
		if out.More = page.full(); out.More {
			return false
		}
		var one *keelsonpb.Version
		if one, bad = s.newVersion(r.Key, v, r.KeysOnly); bad != nil {
			return false
		}
		page.add(one)
		out.Versions = append(out.Versions, one)
		return true
	})
	if err == nil {
		err = bad
	}
	return out, err
}

// closeView closes a view at the end of a method that returns err.
func closeView(view *mvcc.HistoryView, err *error) {
	if cerr := view.Close(); *err == nil {
		*err = cerr
	}
}

// pageSize measures a response.
type pageSize struct{ limit, entries, bytes int64 }

func (p *pageSize) full() bool {
	return p.bytes >= maxResponseBytes || p.limit > 0 && p.entries >= p.limit
}

// add counts an entry with its versions, which may be nil.
func (p *pageSize) add(versions ...*keelsonpb.Version) {
	p.entries++
	for _, v := range versions {
		p.bytes += int64(len(v.GetKv().GetKey())+len(v.GetKv().GetValue())) + versionOverhead
	}
}

// newVersion returns a version of a key for a response, or nil if the key did not exist.
func (s *Service) newVersion(key []byte, v mvcc.Version, keysOnly bool) (*keelsonpb.Version, error) {
	if v.Pos.Rev == 0 {
		return nil, nil
	}
	author := s.Machine.Authors().Get(v.Author)
	out := &keelsonpb.Version{
		Deleted: v.Delete, Kv: &mvccpb.KeyValue{Key: key, ModRevision: int64(v.Pos.Rev)},
		TimeMs: v.Time, Author: author.Name, Address: author.Address, Expired: author.Expiry,
	}
	if !v.Delete {
		if err := proto.Unmarshal(v.Record, out.Kv); err != nil {
			return nil, fmt.Errorf("decode a version of %q: %w", key, err)
		}
	}
	if keysOnly {
		out.Kv.Value = nil
	}
	return out, nil
}

// Exists reports whether a version is a value. It may be nil.
func Exists(v *keelsonpb.Version) bool { return v != nil && !v.Deleted }

// SameState reports whether a key had the same value and lease in two versions, or existed in neither.
func SameState(a, b *keelsonpb.Version) bool {
	return Exists(a) == Exists(b) && a.GetKv().GetLease() == b.GetKv().GetLease() && bytes.Equal(a.GetKv().GetValue(), b.GetKv().GetValue())
}

// Changes implements keelsonpb.HistoryServer.
func (s *Service) Changes(ctx context.Context, r *keelsonpb.ChangesRequest) (_ *keelsonpb.ChangesResponse, err error) {
	if len(r.Key) == 0 {
		return nil, rpctypes.ErrGRPCEmptyKey
	}
	view, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	defer closeView(view, &err)
	if err := s.Authorize(ctx, &pb.RangeRequest{Key: r.Key, RangeEnd: r.RangeEnd}); err != nil {
		return nil, err
	}
	from, to := revisionOr(r.From, view.Rev), revisionOr(r.To, view.Rev)
	changed, unknown, err := changes(ctx, view, r.Key, r.RangeEnd, min(from, to), max(from, to))
	if err != nil {
		return nil, err
	}
	out := &keelsonpb.ChangesResponse{Header: s.Header(view.Rev), From: int64(from), To: int64(to), Unknown: unknown, Touched: r.Touched}
	page := pageSize{limit: r.Limit}
	for _, c := range changed {
		change, err := s.newChange(view, c)
		if err != nil {
			return nil, err
		}
		if !r.Touched && SameState(change.Before, change.After) {
			continue
		}
		if from > to {
			change.Before, change.After = change.After, change.Before
		}
		if out.More = page.full(); out.More {
			break
		}
		page.add(change.Before, change.After)
		if r.KeysOnly {
			withoutValue(change.Before)
			withoutValue(change.After)
		}
		out.Changes = append(out.Changes, change)
	}
	return out, nil
}

// changes is HistoryView.Changes with a status for the error that only this service has.
func changes(ctx context.Context, view *mvcc.HistoryView, key, end []byte, from, to mvcc.Rev) (list []mvcc.KeyChange, unknown [][]byte, err error) {
	list, prefixes, err := view.Changes(ctx, key, end, from, to)
	if errors.Is(err, mvcc.ErrTooManyChanges) {
		return nil, nil, status.Error(codes.InvalidArgument, mvcc.ErrTooManyChanges.Error())
	}
	for _, p := range prefixes {
		unknown = append(unknown, []byte(p))
	}
	return list, unknown, err
}

func withoutValue(v *keelsonpb.Version) {
	if v != nil {
		v.Kv.Value = nil
	}
}

// revisionOr returns a revision of a request, or the current one for 0.
func revisionOr(rev int64, current mvcc.Rev) mvcc.Rev {
	if rev <= 0 {
		return current
	}
	return mvcc.Rev(rev)
}

// newChange returns the state of a key before its first and after its last change.
func (s *Service) newChange(view *mvcc.HistoryView, c mvcc.KeyChange) (*keelsonpb.Change, error) {
	out := &keelsonpb.Change{Key: []byte(c.Key)}
	after := mvcc.Version{Pos: c.Last.Pos, Delete: true, Time: c.Last.Time, Author: c.Last.Author}
	var before mvcc.Version
	var err error
	if !c.Last.Delete {
		if after, err = view.Load(c.Key, c.Last.Pos, c.Next); err != nil {
			return nil, err
		}
	}
	if c.First.Prev.Rev > 0 {
		if before, err = view.Load(c.Key, c.First.Prev, c.First.Pos); err != nil {
			return nil, err
		}
	}
	if out.Before, err = s.newVersion(out.Key, before, false); err != nil {
		return nil, err
	}
	out.After, err = s.newVersion(out.Key, after, false)
	return out, err
}

// changedSince returns the keys that an undo must leave alone.
func changedSince(keys []*keelsonpb.UndoneKey) []*keelsonpb.UndoneKey {
	return slices.DeleteFunc(slices.Clone(keys), func(k *keelsonpb.UndoneKey) bool { return !k.ChangedSince })
}
