package history

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/archive"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// Purge implements keelsonpb.HistoryServer.
func (s *Service) Purge(ctx context.Context, r *keelsonpb.PurgeRequest) (*keelsonpb.PurgeResponse, error) {
	switch {
	case len(r.Key) == 0 && !r.Prefix:
		return nil, rpctypes.ErrGRPCEmptyKey
	case len(r.Key) > archive.MaxPurgeKeyBytes:
		return nil, status.Errorf(codes.InvalidArgument, "nothing was purged: the key has more than %d bytes; purge a shorter prefix of it", archive.MaxPurgeKeyBytes)
	}
	out, err := s.planPurge(ctx, r)
	if err != nil || r.DryRun {
		return out, err
	}
	number, err := s.ProposePurge(ctx, &command.Purge{Key: string(r.Key), Prefix: r.Prefix, CompactRevision: out.CompactRevision})
	if err != nil {
		return nil, err
	}
	out.Purge = uint64(number)
	return out, nil
}

// levelWait limits awaitLevel, and levelPoll is the time between its checks.
const levelWait, levelPoll = 5 * time.Second, 50 * time.Millisecond

// awaitLevel waits for the feature level of purges if all members support it. The leader raises it a second after a start or an upgrade.
func (s *Service) awaitLevel(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, levelWait)
	defer cancel()
	older := func(m membership.Member) bool { return m.Level > 0 && m.Level < command.Purges }
	for s.Machine.Level() < command.Purges && !slices.ContainsFunc(s.Machine.Members().List(), older) {
		if !ctxtime.Sleep(ctx, levelPoll) {
			return
		}
	}
}

// planPurge returns what a purge removes, and how far it has to compact the store.
func (s *Service) planPurge(ctx context.Context, r *keelsonpb.PurgeRequest) (_ *keelsonpb.PurgeResponse, err error) {
	s.awaitLevel(ctx)
	view, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	defer closeView(view, &err)
	if err := s.Authorize(ctx, r); err != nil {
		return nil, err
	}
	if s.Machine.Level() < command.Purges {
		return nil, status.Error(codes.FailedPrecondition, "nothing was purged: a member runs a release that cannot purge history; "+
			`upgrade all members, which "keelson member list" shows with their versions`)
	}
	rev := revisionOr(r.Revision, view.Rev)
	if rev > view.Rev {
		return nil, mvcc.ErrFutureRev
	}
	plan, err := view.PlanPurge(ctx, archive.Purge{Key: string(r.Key), Prefix: r.Prefix, Rev: int64(rev)})
	if err != nil {
		return nil, err
	}
	if plan.Compact > view.Rev {
		return nil, status.Error(codes.FailedPrecondition, "nothing was purged: the newest transaction both wrote and replaced a version, "+
			"which only a later revision can compact; write any key and purge again")
	}
	out := &keelsonpb.PurgeResponse{Header: s.Header(view.Rev), Revision: int64(rev), CurrentKeys: plan.Keys, PastVersions: plan.Versions}
	if plan.Compact > max(view.CompactRev, 0) {
		out.CompactRevision = int64(plan.Compact)
	}
	return out, nil
}

// PurgeStatus implements keelsonpb.HistoryServer.
func (s *Service) PurgeStatus(ctx context.Context, r *keelsonpb.PurgeStatusRequest) (*keelsonpb.PurgeStatusResponse, error) {
	if err := s.ReadIndex(ctx); err != nil {
		return nil, err
	}
	if err := s.Authorize(ctx, r); err != nil {
		return nil, err
	}
	purges := s.Machine.Purges()
	if r.Purge == 0 || r.Purge > purges.Newest {
		return nil, status.Errorf(codes.InvalidArgument, "this cluster knows no purge %d: purge the keys again", r.Purge)
	}
	out := &keelsonpb.PurgeStatusResponse{Header: s.Header(s.Machine.KV().Stats().Rev)}
	for _, m := range s.Machine.Members().List() {
		report := purges.Report(m.ID)
		out.Progress = append(out.Progress, &keelsonpb.PurgeProgress{MemberId: uint64(m.ID), Name: m.Name, Done: report.Purge >= r.Purge, Copies: report.Copies})
	}
	if s.Datastore {
		out.Progress = append(out.Progress, &keelsonpb.PurgeProgress{Done: purges.Report(0).Purge >= r.Purge})
	}
	if s.Backups != nil {
		for _, b := range s.Backups() {
			out.Backups = append(out.Backups, b.Store)
		}
	}
	return out, nil
}
