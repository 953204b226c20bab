package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/service/maintenance"
)

const (
	// lagInterval is how often a read replica asks the leader for its commit index.
	lagInterval = time.Second
	// awayAfter is how long a read replica has had no answer from a leader when it counts as having been away.
	awayAfter = 5 * lagInterval
)

// followLag measures how far this member is behind the leader, if it is a read replica.
func (ms *members) followLag(ctx context.Context) error {
	if !ms.data.machine.Members().LocalIsReplica() {
		if ms.config.ReadReplica {
			ms.log.Warn("--read-replica has no effect: it counts when a member joins, and this one is a member already, of another kind")
		}
		return nil
	}
	for {
		asked, pause := time.Now(), lagInterval
		if commit, ok := ms.leaderCommit(ctx); ok {
			ms.lag.Observe(asked, commit, ms.replica.Status().Applied)
		} else {
			pause /= 10
		}
		if !ctxtime.Sleep(ctx, pause) {
			return nil
		}
	}
}

// replicaStatus returns the lag of this member, or nil if it is no read replica. ms may be nil.
func (ms *members) replicaStatus() *keelsonpb.ReplicaStatus {
	if ms == nil || !ms.data.machine.Members().LocalIsReplica() {
		return nil
	}
	st := ms.replica.Status()
	age, entries := ms.lag.Behind(time.Now(), st.Applied)
	return &keelsonpb.ReplicaStatus{LagMs: age.Milliseconds(), LagEntries: entries, CutOff: st.CutOff}
}

// newReplicaRemover returns the job that removes read replicas that are gone.
func (ms *members) newReplicaRemover(l leadership) *maintenance.ReplicaRemover {
	return maintenance.NewReplicaRemover(maintenance.ReplicaRemoverOptions{
		After: ms.config.ReadReplicaRemoveAfter, Members: ms.data.machine.Members(), Cluster: autopilotCluster{ms.replica},
		Leadership: l, Logger: ms.log,
		Connected: func(id uint64) bool { _, ok := ms.mesh.ActiveSince(id); return ok },
	})
}

// removedWhileAway reports whether an error says that this read replica was removed while it was down or cut off. One that was
// removed while it followed the leader is not wanted any more.
func (ms *members) removedWhileAway(err error) bool {
	return errors.Is(err, replication.ErrRemoved) && ms.data.machine.Members().LocalIsReplica() && time.Since(ms.lag.LastContact()) > awayAfter
}

// recoverRemovedReplica lets a read replica that was removed while it was away join again, if it may. Its data is kept either way,
// because it may be a standby.
func (ms *members) recoverRemovedReplica(ctx context.Context, err error) error {
	if !ms.config.AutoRejoin || !ms.config.ReadReplica {
		return fmt.Errorf("%w while this read replica was away (see --read-replica-remove-after); its data is unchanged: "+
			"start it with --read-replica and --auto-rejoin, which moves the data aside and joins again", err)
	}
	ms.log.Warn("this read replica was removed while it was away: moving its data aside and joining again")
	return ms.rejoin(ctx, err)
}
