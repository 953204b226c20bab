package liveimport

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// stableTime is how long the revision of the etcd must not change before a copy is complete.
const stableTime = time.Second

// hashTimeout is how long the etcd may take to hash all its keys, unless Options.Timeout is longer.
const hashTimeout = 10 * time.Minute

// verify compares the copy with the etcd. It returns false if a client has written to the etcd meanwhile.
func (s *syncer) verify(ctx context.Context) (r Result, same bool, err error) {
	if err := s.checkUsers(ctx); err != nil {
		return r, false, err
	}
	if err := s.reconcileLeases(ctx); err != nil {
		return r, false, err
	}
	r.Revision = s.target.revision()
	// Hashing many keys takes long, so do it only when clients have stopped writing.
	if now, err := s.revision(ctx); err != nil || now > r.Revision {
		return r, false, err
	}
	theirs, err := s.hash(ctx, r.Revision)
	if err != nil {
		return r, false, err
	}
	ours := s.target.machine.KV()
	if theirs.CompactRevision > compacted(ours) {
		if err := s.target.apply(&pb.CompactionRequest{Revision: theirs.CompactRevision}); err != nil {
			return r, false, err
		}
	}
	h, _, err := ours.HashKV(ctx, mvcc.Rev(r.Revision))
	if err != nil {
		return r, false, fmt.Errorf("compute the hash of the copy: %w", err)
	}
	if err := pause(ctx, stableTime); err != nil {
		return r, false, err
	}
	now, err := s.revision(ctx)
	if err != nil || now > r.Revision {
		return r, false, err
	}
	r.Leases = s.target.machine.Leases().Len()
	if theirs.CompactRevision != compacted(ours) {
		// For the revision of its last compaction, an etcd returns the hash from before that compaction,
		// which cannot be compared. In all other cases the server that was asked is behind.
		return r, r.Revision == compacted(ours), nil
	}
	if h.Hash != theirs.Hash {
		return r, false, fmt.Errorf("%w: at revision %d its hash is %d, and the etcd's is %d", ErrMismatch, r.Revision, h.Hash, theirs.Hash)
	}
	r.Hash, r.Compared = h.Hash, true
	return r, true, nil
}

// compacted returns the revision up to which the history is compacted.
func compacted(s *mvcc.Store) int64 { return int64(s.Stats().CompactRev) }

// hash asks one server for the hash of its keys. It retries while the server does not have the revision yet.
func (s *syncer) hash(ctx context.Context, rev int64) (*clientv3.HashKVResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, max(s.Timeout, hashTimeout))
	defer cancel()
	for {
		r, err := s.Source.HashKV(ctx, s.Source.Endpoints()[0], rev)
		if errors.Is(err, rpctypes.ErrFutureRev) {
			if err = pause(ctx, retryPause); err == nil {
				continue
			}
		}
		if err != nil {
			return nil, fmt.Errorf("ask the etcd for the hash of its keys: %w", err)
		}
		return r, nil
	}
}

// checkUsers checks that users and roles have not changed since the snapshot was taken.
func (s *syncer) checkUsers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	r, err := s.Source.AuthStatus(ctx)
	if err != nil {
		return fmt.Errorf("ask the etcd whether its users have changed: %w", err)
	}
	if users := s.target.machine.Auth().View(); r.AuthRevision != users.Revision() || r.Enabled != users.Enabled() {
		return ErrUsersChanged
	}
	return nil
}
