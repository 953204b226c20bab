package backupcmd

import (
	"time"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/service/doctor"
)

// DescribeBackup describes what a member knows about a store of the continuous backup.
func DescribeBackup(b *keelsonpb.BackupStatus) string {
	text := b.Store + ": "
	lag := time.Duration(b.LagMs) * time.Millisecond
	switch {
	case b.Current():
		text += "up to date"
	case b.StoredIndex == 0 && b.UpToDate != nil:
		text += "nothing can be restored"
	case lag == 0:
		text += "not confirmed"
	default:
		text += "behind for " + lag.Truncate(time.Second).String()
	}
	if b.Writing {
		text += ", written by this member"
	}
	if b.ProvenMs > 0 {
		text += ", proven on " + time.UnixMilli(b.ProvenMs).Format(time.DateTime)
	}
	if b.Problem != "" {
		text += "; " + b.Problem
	} else if b.MissingKey != "" {
		text += "; older moments cannot be restored: " + b.MissingKey
	}
	if to := time.UnixMilli(b.GapToMs); time.Since(to) < doctor.RecentGap {
		text += "; nothing from " + time.UnixMilli(b.GapFromMs).Format(time.DateTime) + " to " +
			to.Format(time.DateTime) + " can be restored"
	}
	if b.Unproven != "" {
		text += "; the last check failed: " + b.Unproven
	}
	return text
}

// JSONBackup is the state of a store of the continuous backup, as a member knows it.
type JSONBackup struct {
	Store      string  `json:"store"`
	LagSeconds float64 `json:"lag_seconds"`
	Writing    bool    `json:"writing"`
	Proven     string  `json:"proven,omitempty"`
	Unproven   string  `json:"unproven,omitempty"`
	UpToDate   *bool   `json:"up_to_date,omitempty"` // nil for earlier releases
	Problem    string  `json:"problem,omitempty"`
	MissingKey string  `json:"missing_key,omitempty"`
}

// JSONBackups converts the stores in a member's status.
func JSONBackups(all []*keelsonpb.BackupStatus) (out []JSONBackup) {
	for _, b := range all {
		one := JSONBackup{
			Store: b.Store, LagSeconds: float64(b.LagMs) / 1000, Writing: b.Writing, Unproven: b.Unproven,
			UpToDate: b.UpToDate, Problem: b.Problem, MissingKey: b.MissingKey,
		}
		if b.ProvenMs > 0 {
			one.Proven = cmdline.FormatTime(time.UnixMilli(b.ProvenMs))
		}
		out = append(out, one)
	}
	return out
}
