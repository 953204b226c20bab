package replication

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
)

// Applier applies log entries to the state machine and measures that. One goroutine uses it.
type Applier struct {
	*state.Machine
	warn     time.Duration // from which on applying a command is logged as slow
	metrics  *metrics.Set
	outcomes outcomes
	logger   *slog.Logger
}

// NewApplier returns an Applier. It logs commands that take at least warn.
func NewApplier(m *state.Machine, warn time.Duration, set *metrics.Set, logger *slog.Logger) *Applier {
	return &Applier{Machine: m, warn: warn, metrics: set, outcomes: newOutcomes(set), logger: logger}
}

// Apply executes a command.
func (a *Applier) Apply(op command.Op) (state.Result, error) {
	start := time.Now()
	result, err := a.Machine.Apply(op)
	took := time.Since(start)
	a.outcomes[command.KindOf(op)].Observe(took, errors.Join(err, result.Err))
	if errors.Is(result.Err, state.ErrBaseDiffers) {
		a.logger.Error("an update was refused", "error", result.Err.Error())
	}
	if took >= a.warn {
		a.metrics.Server.SlowApply.Inc()
		a.logger.Warn("apply request took too long", "took", took.String(), "expected-duration", a.warn.String(), "request", fmt.Sprintf("%T", op))
	}
	return result, err
}

// Commit makes the changes of a group of commands visible.
func (a *Applier) Commit(p state.Position) error {
	start := time.Now()
	err := a.Machine.Commit(p)
	a.metrics.Disk.BackendCommit.Observe(time.Since(start).Seconds())
	return err
}

// RecordCounts adds what was applied since the last call to the metrics.
func (a *Applier) RecordCounts() {
	c, kv := a.ResetCounts(), a.metrics.MVCC
	kv.Puts.Add(c.Puts)
	kv.PutBytes.Add(c.PutBytes)
	kv.Deletes.Add(c.Deletes)
	kv.Ranges.Add(c.Ranges)
	kv.Txns.Add(c.Txns)
	a.metrics.Lease.Granted.Add(float64(c.LeasesGranted))
	a.metrics.Lease.Revoked.Add(float64(c.LeasesRevoked))
}

// outcomes holds the histograms of apply times by kind of command.
type outcomes [command.DeltaUpdate + 1]metrics.Outcomes

func newOutcomes(m *metrics.Set) (a outcomes) {
	for kind, name := range map[command.Kind]string{
		command.Put: "Put", command.DeleteRange: "DeleteRange", command.Txn: "Txn", command.Compact: "Compaction",
		command.GrantLease: "LeaseGrant", command.RevokeLeases: "LeaseRevoke",
		command.CheckpointLease: "LeaseCheckpoint", command.PublishMember: "ClusterMemberAttrSet",
		command.EnableAuth: "AuthEnable", command.DisableAuth: "AuthDisable",
		command.AddUser: "AuthUserAdd", command.DeleteUser: "AuthUserDelete", command.ChangePassword: "AuthUserChangePassword",
		command.GrantRole: "AuthUserGrantRole", command.RevokeRole: "AuthUserRevokeRole",
		command.AddRole: "AuthRoleAdd", command.DeleteRole: "AuthRoleDelete",
		command.GrantPermission: "AuthRoleGrantPermission", command.RevokePermission: "AuthRoleRevokePermission",
		command.RaiseAlarm: "Alarm", command.SetDowngrade: "DowngradeInfoSet",
		command.AnnounceMember: "ClusterMemberAttrSet", command.UpdateMember: "ClusterMemberUpdate", command.SetLevel: "ClusterVersionSet",
		command.MarkDigest: "DigestMark", command.ReportDigest: "DigestReport", command.RenewLease: "LeaseRenew",
		command.PurgeHistory: "Purge", command.ReportPurge: "PurgeReport", command.SetQuota: "QuotaSet",
		command.CountQuota:  "QuotaCount",
		command.DeltaUpdate: "Txn",
	} {
		a[kind] = m.Server.ApplyOutcomes(name)
	}
	return a
}
