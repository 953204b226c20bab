package server

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/base/ageclock"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/raft/peer"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// lastUploadTimeout is how long a member that stops waits for the continuous backup. It is enough to take over from a writer that has
// stopped first.
const lastUploadTimeout = 5 * time.Second

// newArchivers returns one Archiver for each store of the continuous backup, and the members' turns by the name of the store.
func (s *Server) newArchivers(clock *ageclock.Clock) (all []*backup.Archiver, byStore map[string]*backup.Turns) {
	members, byStore := s.data.machine.Members(), map[string]*backup.Turns{}
	for _, store := range s.config.Backups {
		turns := new(backup.Turns)
		byStore[store.String()] = turns
		a := backup.NewArchiver(backup.ArchiverOptions{
			Store: store, Log: s.backend.entries(), Machine: s.data.machine, Cluster: s.replica, Retention: s.config.BackupRetention, Logger: s.log,
			Clock: clock,
			Turn: func() int {
				return turns.Of(members.LocalID(), membership.ID(s.replica.Status().Leader), members.List())
			},
			ReplicaLag: func() time.Duration { return time.Duration(s.cluster.replicaStatus().GetLagMs()) * time.Millisecond },
		})
		s.metrics.AddBackup(store.String(), func() metrics.Backup {
			st := a.Status()
			return metrics.Backup{
				UpToDate: st.UpToDate(), Lag: st.Lag(), Failing: st.Problem != nil, KeyMissing: st.MissingKey != nil, GapEnd: st.GapTo,
				Proven: st.Proven, Unproven: st.Unproven != nil,
			}
		})
		all = append(all, a)
	}
	return all, byStore
}

// offerBackups makes a read replica offer the other members to write the continuous backup, until the context is done.
func (s *Server) offerBackups(ctx context.Context) error {
	members := s.data.machine.Members()
	if s.cluster == nil || !members.LocalIsReplica() {
		return nil
	}
	var stores sync.WaitGroup
	for i, a := range s.jobs.archivers {
		store := s.config.Backups[i].String()
		stores.Go(func() {
			a.RunOffers(ctx, s.jobs.backupTurns[store], members.LocalID(), func(ctx context.Context) { s.announceOffer(ctx, store) })
		})
	}
	stores.Wait()
	return nil
}

// announceOffer tells all other members that this one offers to write to a store. One that misses it writes too, which does no harm.
func (s *Server) announceOffer(ctx context.Context, store string) {
	members := s.data.machine.Members()
	var requests sync.WaitGroup
	for _, m := range members.List() {
		if m.ID != members.LocalID() {
			requests.Go(func() { _, _ = s.cluster.mesh.Request(ctx, uint64(m.ID), peer.RequestOfferBackup, []byte(store)) })
		}
	}
	requests.Wait()
}

// acceptOffer records the offer of a read replica to write to a store, if this member uses that store.
func (s *Server) acceptOffer(replica uint64, store string) {
	if turns := s.jobs.backupTurns[store]; turns != nil {
		turns.Offer(membership.ID(replica))
	}
}

// awaitBackups waits until all stores of the continuous backup have the entry at an index, because this may be the last member that runs.
func (s *Server) awaitBackups(ctx context.Context, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, lastUploadTimeout)
	defer cancel()
	for i, a := range s.jobs.archivers {
		if err := a.Await(ctx, index); err != nil {
			s.log.Warn("stopping although the continuous backup may lack the last writes: keep the data until a running member has stored them",
				"store", s.config.Backups[i].String(), "error", err.Error())
		}
	}
}

// backupStatus returns what this member knows about each store of the continuous backup.
func (s *Server) backupStatus() (all []*keelsonpb.BackupStatus) {
	for i, a := range s.jobs.archivers {
		a.LookSoon()
		st := a.Status()
		one := &keelsonpb.BackupStatus{
			Store: s.config.Backups[i].String(), Writing: st.Writing, StoredIndex: st.Stored, LagMs: st.Lag().Milliseconds(), UpToDate: new(st.UpToDate()),
			VerifyIntervalMs: s.config.BackupVerify.Milliseconds(), SeenMs: time.Since(st.Seen).Milliseconds(),
			Problem: errorText(st.Problem), MissingKey: errorText(st.MissingKey), Unproven: errorText(st.Unproven),
		}
		if !st.GapTo.IsZero() {
			one.GapFromMs, one.GapToMs = st.GapFrom.UnixMilli(), st.GapTo.UnixMilli()
		}
		if !st.Proven.IsZero() {
			one.ProvenMs = st.Proven.UnixMilli()
		}
		all = append(all, one)
	}
	return all
}

// errorText returns an error as one line of valid UTF-8; nil is empty.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return strings.Join(strings.Fields(strings.ToValidUTF8(err.Error(), "?")), " ")
}
