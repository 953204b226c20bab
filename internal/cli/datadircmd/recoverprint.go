package datadircmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/raft/quorumloss"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// recoverySurvey is what a recovery has found, and which member it would use.
type recoverySurvey struct {
	now      time.Time
	clusters []*quorumloss.Cluster
	unusable []*quorumloss.MemberStatus

	cluster    *quorumloss.Cluster
	chosen     *quorumloss.MemberStatus // nil if there is none
	assessment quorumloss.Assessment
	bump       mvcc.Rev // how far the revision would be raised
}

// recoveryResult is the result of a recovery.
type recoveryResult struct {
	quorumloss.Recovered
	chosen *quorumloss.MemberStatus
	place  quorumloss.DataDir
	backup string // empty without a backup
}

func statusKind(f *quorumloss.MemberStatus) string {
	if f.Removed {
		return "removed"
	}
	return cmdline.MemberKind(f.Learner, f.Replica)
}

func printSurvey(p *cmdline.Printer, s *recoverySurvey) error {
	if p.IsJSON() {
		return printSurveyJSON(p, s)
	}
	var b strings.Builder
	for _, c := range s.clusters {
		fmt.Fprintf(&b, "Cluster %x\n", c.ID)
		t := cmdline.Table(&b)
		fmt.Fprintln(t, "  NAME\tID\tKIND\tLAST ENTRY\tCOMMITTED\tAPPLIED\tREVISION\tLAST WRITTEN\tFOUND IN")
		for _, f := range c.Found {
			last, written := "unknown", "-"
			if f.Last.Index > 0 {
				last = fmt.Sprintf("%d of term %d", f.Last.Index, f.Last.Term)
			}
			if !f.Written.IsZero() {
				written = f.Written.Local().Format("2006-01-02 15:04:05")
			}
			if f.Running {
				written = "running"
			}
			fmt.Fprintf(t, "  %s\t%x\t%s\t%s\t%d\t%d\t%d\t%s\t%s\n", f.Label(), uint64(f.ID), statusKind(f), last, f.Commit, f.Applied, f.Revision, written, f.Source)
		}
		for _, m := range c.Missing {
			fmt.Fprintf(t, "  %s\t%x\t%s\tunknown\t-\t-\t-\t-\tnot found\n",
				m.Label(), uint64(m.ID), cmdline.MemberKind(m.Learner, m.Replica))
		}
		_ = t.Flush() // writing to memory does not fail
		for _, f := range c.Found {
			if f.Problem != nil {
				fmt.Fprintf(&b, "  %s: %v\n", f.Source, f.Problem)
			}
		}
		b.WriteString("\n")
	}
	for _, f := range s.unusable {
		fmt.Fprintf(&b, "%s cannot be used: %v\n", f.Source, f.Problem)
	}
	if s.chosen != nil && s.chosen.LogKnown() {
		for _, line := range consequences(s) {
			fmt.Fprintf(&b, "%s\n", line)
		}
	}
	return p.Text(b.String())
}

// consequences describes the consequences of recovering from the chosen member.
func consequences(s *recoverySurvey) []string {
	f, v := s.chosen, s.assessment
	lines := []string{fmt.Sprintf("The cluster would be recovered from %s, in %s:", f.Label(), f.Source)}
	add := func(format string, args ...any) { lines = append(lines, "  - "+fmt.Sprintf(format, args...)) }
	if f == s.cluster.Found[0] && len(s.cluster.Found) > 1 {
		add("no log that was found is more up to date")
	}
	switch {
	case v.Safe && len(v.Unknown) == 0:
		add("no acknowledged write is lost: the logs of all %d voters are known", v.Voters)
	case v.Safe:
		add("no acknowledged write is lost: each of them is in the logs of at least %d of %d voters (unknown logs: %d)", v.Quorum, v.Voters, len(v.Unknown))
	case !v.Covered:
		add("acknowledged writes may be lost: the logs of %s are unknown, and without %s these members may have "+
			"acknowledged writes after entry %d", membership.Labels(v.Unknown), f.Label(), f.Last.Index)
	default:
		add("acknowledged writes may be lost: another log is more up to date")
	}
	for _, l := range v.Losses {
		if v.Safe {
			add("%s has %d entries that are not in its log; they were never committed: a later leader has replaced them", l.Member.Label(), l.Entries)
		} else {
			add("%s has at least %d entries that are not in its log and would be lost", l.Member.Label(), l.Entries)
		}
	}
	if v.Uncommitted > 0 {
		add("its last %d entries may not have been acknowledged; they will be applied", v.Uncommitted)
	}
	if !v.Safe && !f.LastWrite.IsZero() {
		add("its last write is from %s, %v ago: everything that was written after it is missing",
			f.LastWrite.Local().Format(time.DateTime), s.now.Sub(f.LastWrite).Truncate(time.Second))
	}
	if f.Replica && !v.Safe {
		add("a read replica cannot tell lost voters from a broken link: if they still run, there will be two clusters")
	}
	if s.bump > 0 {
		add("the revision will be raised by %d and all earlier ones marked as compacted, so that watchers start over",
			s.bump)
	} else if !v.Safe {
		add("revisions of lost writes will be used again; "+
			"--bump-revision %d makes clients that keep running start over", quorumloss.DefaultBump)
	}
	return lines
}

func printRecovered(p *cmdline.Printer, r *recoveryResult) error {
	if p.IsJSON() {
		return printRecoveredJSON(p, r)
	}
	var b strings.Builder
	self, address := r.chosen, "its peer address"
	for _, m := range self.Members {
		if m.ID == self.ID && len(m.PeerURLs) > 0 {
			address = m.PeerURLs[0]
		}
	}
	fmt.Fprintf(&b, "\nDone. %s is the only member of cluster %x.\n", self.Label(), self.Cluster)
	if r.Revision != r.LastRevision {
		fmt.Fprintf(&b, "It has the writes up to revision %d, and goes on from revision %d.\n",
			r.LastRevision, r.Revision)
	}
	if r.backup != "" {
		fmt.Fprintf(&b, "A backup of its directory is in %s.\n", r.backup)
	}
	b.WriteString("Next steps:\n")
	if len(r.Removed) > 0 {
		fmt.Fprintf(&b, "  - move the old data directories of %s aside, and never start a server on them again\n",
			membership.Labels(r.Removed))
	}
	flags := "its usual flags"
	if self.Replica {
		flags += ", without \"join\" and --read-replica"
	}
	fmt.Fprintf(&b, "  - start %s with %s: keelson --name %s --data-dir %s",
		self.Label(), flags, self.Label(), r.place.Path)
	if r.place.WALDir != "" {
		fmt.Fprintf(&b, " --wal-dir %s", r.place.WALDir)
	}
	fmt.Fprintf(&b, " ...\n  - on each other machine, with an empty data directory: keelson join %s --name NAME ...\n", address)
	return p.Text(b.String())
}
