package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

const (
	// maxBackupLag is how long the continuous backup may lack something, as in the alert KeelsonBackupBehind.
	maxBackupLag = time.Minute
	// RecentGap is how long a gap of the backup is reported after its end.
	RecentGap = 24 * time.Hour
	// maxProofIntervals is how old the last proof of the backup may be, as a multiple of --backup-verify. A check takes a while, and
	// another member may have to begin it again.
	maxProofIntervals = 3
)

// checkBackups finds stores of the continuous backup that lack something.
func checkBackups(f *Facts) (found []Finding) {
	var stores []string
	for _, m := range f.Members {
		for _, b := range m.Backups {
			if !slices.Contains(stores, b.Store) {
				stores = append(stores, b.Store)
			}
		}
	}
	for _, store := range stores {
		found = append(found, checkBackupLag(f, store)...)
		found = append(found, checkBackupKey(f, store)...)
		found = append(found, checkBackupGap(f, store)...)
		found = append(found, checkBackupProof(f, store)...)
	}
	return found
}

// backup returns what a member knows about a store; an empty status if it does not use the store.
func (m *Member) backup(store string) *keelsonpb.BackupStatus {
	for _, b := range m.Backups {
		if b.Store == store {
			return b
		}
	}
	return new(keelsonpb.BackupStatus)
}

func checkBackupLag(f *Facts, store string) []Finding {
	var behind []*Member
	var longest time.Duration
	var problem string
	written := false // the member that writes the backup has stored everything
	for _, m := range f.Members {
		b := m.backup(store)
		lag := time.Duration(b.LagMs) * time.Millisecond
		if lag < maxBackupLag && b.Problem == "" {
			written = written || b.Writing
			continue
		}
		behind, longest, problem = append(behind, m), max(longest, lag), cmp.Or(problem, b.Problem)
	}
	const readBackupLog = "journalctl -u keelson -g 'continuous backup' -n 5"
	switch {
	case len(behind) == 0:
		return nil
	case written:
		return []Finding{{
			ID: "backup-unreachable", Severity: Warning, Certainty: Likely, Members: names(behind),
			Happened: fmt.Sprintf("Another member writes the continuous backup to %s, but %s cannot read it%s.", store, list(behind), because(problem)),
			Meaning:  "The backup is complete. If the member that writes it fails, these members cannot continue it.",
			Advice:   "Read in the member's log why the store does not answer: look for \"continuous backup\". Give all members access to it.",
			Command:  readBackupLog,
		}}
	case longest < maxBackupLag:
		return []Finding{{
			ID: "backup-failing", Severity: Warning, Certainty: Certain, Members: names(behind),
			Happened: fmt.Sprintf("The continuous backup in %s fails%s.", store, because(problem)),
			Meaning:  "A restore may not reach the present state of the cluster.",
			Advice:   "Correct what the text says. The backup continues by itself.",
			Command:  readBackupLog,
		}}
	}
	return []Finding{{
		ID: "backup-behind", Severity: Warning, Certainty: Certain, Members: names(behind),
		Happened: fmt.Sprintf("The continuous backup in %s has lacked something for %v%s.", store, longest.Truncate(time.Second), because(problem)),
		Meaning:  "What was written since then is lost if all members are lost. If this lasts until the log is truncated, that time can never be restored.",
		Advice:   "Read in the member's log why the store accepts nothing: look for \"continuous backup\". The backup continues by itself.",
		Command:  readBackupLog,
	}}
}

// because returns a problem as the end of a sentence.
func because(problem string) string {
	if problem == "" {
		return ""
	}
	return ": " + problem
}

func checkBackupKey(f *Facts, store string) []Finding {
	var lacking []*Member
	for _, m := range f.Members {
		if m.backup(store).MissingKey != "" {
			lacking = append(lacking, m)
		}
	}
	if len(lacking) == 0 {
		return nil
	}
	return []Finding{{
		ID: "backup-undecryptable", Severity: Warning, Certainty: Certain, Members: names(lacking),
		Happened: fmt.Sprintf("The keys of %s cannot decrypt a part of the continuous backup in %s: %s.", list(lacking), store, lacking[0].backup(store).MissingKey),
		Meaning:  "The moments that need this key cannot be restored without it.",
		Advice:   "Add the key again, below the present one, and keep it until these moments have expired. The command shows what your keys restore.",
		Command:  "keelson backup list '" + store + "' --encryption-key=file:///PATH",
	}}
}

func checkBackupGap(f *Facts, store string) []Finding {
	for _, m := range f.Members {
		b := m.backup(store)
		from, to := time.UnixMilli(b.GapFromMs), time.UnixMilli(b.GapToMs)
		if b.GapToMs == 0 || f.Now.Sub(to) > RecentGap {
			continue
		}
		return []Finding{{
			ID: "backup-gap", Severity: Warning, Certainty: Certain, Members: names([]*Member{m}),
			Happened: fmt.Sprintf("The continuous backup in %s has nothing from %s to %s.", store, from.Format(time.DateTime), to.Format(time.DateTime)),
			Meaning:  "The cluster cannot be restored to that time. Every moment after it can be restored.",
			Advice:   "The store did not accept objects for so long that the log was truncated, or objects were damaged or have vanished, for example with a mounted directory. Find out why; this finding ends after a day.",
			Command:  "keelson backup list '" + store + "'",
		}}
	}
	return nil
}

func checkBackupProof(f *Facts, store string) []Finding {
	writer := slices.IndexFunc(f.Members, func(m *Member) bool { return m.backup(store).Writing })
	wanted := slices.ContainsFunc(f.Members, func(m *Member) bool { return m.backup(store).VerifyIntervalMs > 0 })
	if wanted && writer >= 0 && f.Members[writer].backup(store).VerifyIntervalMs == 0 {
		return []Finding{{
			ID: "backup-unproven", Severity: Warning, Certainty: Certain, Members: names(f.Members[writer : writer+1]),
			Happened: fmt.Sprintf("%s writes the continuous backup in %s, and lacks the --backup-verify that other members have.", f.Members[writer], store),
			Meaning:  "Only the member that writes the backup restores it for a check, so no check takes place.",
			Advice:   "Start all members that have --backup with the same --backup-verify, including read replicas.",
		}}
	}
	for _, m := range f.Members {
		b := m.backup(store)
		proven, interval := time.UnixMilli(b.ProvenMs), time.Duration(b.VerifyIntervalMs)*time.Millisecond
		old := b.Writing && b.ProvenMs > 0 && interval > 0 && f.Now.Sub(proven) > maxProofIntervals*interval
		if b.Unproven == "" && !old {
			continue
		}
		reason, last := "no check has been completed since then", "It has never been proven."
		if b.Unproven != "" {
			reason = b.Unproven
		}
		if b.ProvenMs > 0 {
			last = "It was last proven on " + proven.Format(time.DateTime) + "."
		}
		return []Finding{{
			ID: "backup-unproven", Severity: Warning, Certainty: Certain, Members: names([]*Member{m}),
			Happened: fmt.Sprintf("%s could not prove that the continuous backup in %s can be restored: %s. %s", m, store, reason, last),
			Meaning:  "The backup may be useless when you need it.",
			Advice:   "Correct what the text says. If objects are damaged, the member stores a new base by itself; find out which times can still be restored.",
			Command:  "keelson backup verify '" + store + "'",
		}}
	}
	return nil
}
