package doctor

import (
	"cmp"
	"slices"
)

// Severity says how much a finding matters.
type Severity string

// The severities, from the highest.
const (
	// Critical means that the cluster does not serve, or will soon stop to.
	Critical Severity = "critical"
	// Warning means that the cluster serves, but something needs attention.
	Warning Severity = "warning"
	// Note is for facts that may be intended. A cluster with nothing but notes is healthy.
	Note Severity = "note"
)

func (s Severity) rank() int { return slices.Index([]Severity{Critical, Warning, Note}, s) }

// Certainty says how sure a finding is.
type Certainty string

// The certainties, from the highest.
const (
	// Certain means that members report the fact itself.
	Certain Certainty = "certain"
	// Likely means that no other explanation is usual.
	Likely Certainty = "likely"
	// Possible means that there are other explanations, which the finding names.
	Possible Certainty = "possible"
)

// Finding is one problem, in the three parts of every message to an operator.
type Finding struct {
	// ID names the kind of problem, such as "disk-slow". It never changes, so that scripts can depend on it.
	ID        string    `json:"id"`
	Severity  Severity  `json:"severity"`
	Certainty Certainty `json:"certainty"`
	// Members are the names of the members that the problem is about; empty means the whole cluster.
	Members []string `json:"members,omitempty"`
	// Happened says what was found, Meaning what follows for the cluster, and Advice what to do.
	Happened string `json:"happened"`
	Meaning  string `json:"meaning"`
	Advice   string `json:"advice"`
	// Command does what Advice says, or its first step. It can be pasted into a shell; empty if no command can do it.
	Command string `json:"command,omitempty"`
	// needsLeader is set if Command changes members or data.
	needsLeader bool
}

// Report is the result of Diagnose.
type Report struct {
	Findings []Finding `json:"findings"`
	// Checked names the subjects that were examined.
	Checked []string `json:"checked"`
	// Unchecked says what could not be examined, and why.
	Unchecked []string `json:"unchecked,omitempty"`
}

// Worst returns the highest severity of the findings; it is Note for a healthy cluster.
func (r *Report) Worst() Severity {
	worst := Note
	for _, f := range r.Findings {
		if f.Severity.rank() < worst.rank() {
			worst = f.Severity
		}
	}
	return worst
}

// withoutLeader removes the commands that fail as long as the cluster has no leader.
func withoutLeader(found []Finding) {
	for i := range found {
		if one := &found[i]; one.needsLeader {
			one.Command = ""
			one.Advice += " Before the cluster has a leader again, nothing can be written, and no member can be added or removed."
		}
	}
}

// Ignore removes the findings with the given IDs.
func (r *Report) Ignore(ids []string) {
	r.Findings = slices.DeleteFunc(r.Findings, func(f Finding) bool { return slices.Contains(ids, f.ID) })
}

// Diagnose returns everything that is wrong according to the facts, the worst first.
func Diagnose(f *Facts) *Report {
	r := &Report{Findings: []Finding{}, Unchecked: f.unchecked()}
	for _, subject := range []struct {
		name  string
		check func(*Facts) []Finding
	}{
		{"members and their connections", checkMembers},
		{"lag and processor time", checkService},
		{"leader and elections", checkLeader},
		{"voters and learners", checkVoters},
		{"read replicas", checkReplicas},
		{"members that catch up", checkCatchUp},
		{"alarms", checkAlarms},
		{"disks", checkDisks},
		{"space", checkQuota},
		{"quotas of prefixes and users", checkPrefixQuotas},
		{"memory", checkMemory},
		{"continuous backup", checkBackups},
		{"clocks", checkClocks},
		{"versions", checkReleases},
		{"certificates", checkCertificates},
		{"encryption and authentication", checkAccess},
		{"leases", checkLeases},
		{"watchers", checkWatchers},
		{"open files", checkOpenFiles},
		{"distances", checkDistances},
	} {
		r.Checked = append(r.Checked, subject.name)
		r.Findings = append(r.Findings, subject.check(f)...)
	}
	r.Findings = withoutConsequences(r.Findings)
	r.Findings = append(r.Findings, checkReadiness(f, r.Findings)...)
	if !f.aboveDatastore() && f.leader() == nil {
		withoutLeader(r.Findings)
		fromReplicasOnly(f, r.Findings)
	}
	slices.SortStableFunc(r.Findings, func(a, b Finding) int { return cmp.Compare(a.Severity.rank(), b.Severity.rank()) })
	return r
}
