package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// roundLife is how long the reports of the members serve all callers of Examine.
	roundLife = 2 * time.Second
	// minObserved and maxObserved limit the time between the two samples of the metrics.
	minObserved, maxObserved = time.Second, 15 * time.Second
	// reportTimeout limits how long a member may take to report.
	reportTimeout = 2 * time.Second
)

// Cluster is a cluster as one of its members reaches it.
type Cluster interface {
	// Members returns new values with the ID, name, role and URLs of all members, and the ID of the one that examines.
	Members() (all []*Member, self uint64)
	// Report asks a member for its report. It is called concurrently.
	Report(ctx context.Context, id uint64) (SelfReport, error)
	// UsersEnabled reports whether authentication is enabled.
	UsersEnabled() bool
}

// Examiner examines a cluster from one of its members, and only when it is asked to. It is safe for concurrent use.
type Examiner struct {
	cluster Cluster
	rounds  chan []round // of the last maxObserved, the oldest first; they belong to the caller that has taken them
}

// round has the facts of one moment: no member has a first sample.
type round struct {
	Facts
	self   *Member
	others int // servers above the same datastore, which cannot be asked
}

// NewExaminer returns an Examiner for a cluster.
func NewExaminer(c Cluster) *Examiner {
	e := &Examiner{c, make(chan []round, 1)}
	e.rounds <- nil
	return e
}

// Examination is a Report with the facts that say at a glance how the cluster is.
type Examination struct {
	*Report
	// Self is the name of the member that has examined.
	Self    string        `json:"self"`
	Members []MemberState `json:"members"`
	// Datastore is set above a SQL database. Members then has only this server.
	Datastore bool `json:"datastore,omitempty"`
	// DataBytes is the size that counts for the space quota, QuotaBytes, which is 0 if there is none.
	DataBytes  int64 `json:"data_bytes"`
	QuotaBytes int64 `json:"quota_bytes"`
	// Backups says for each store of the continuous backup whether all members that answer call it up to date.
	Backups map[string]bool `json:"backups"`
}

// MemberState is a member in an Examination.
type MemberState struct {
	Name       string   `json:"name"`
	ClientURLs []string `json:"client_urls"`
	Learner    bool     `json:"learner"`
	Replica    bool     `json:"read_replica,omitempty"`
	Leader     bool     `json:"leader"`
	Answers    bool     `json:"answers"`
}

// Examine diagnoses the cluster. Without withLoad, which only root may have, no finding names keys, users or clients. The first
// call after a pause takes minObserved.
func (e *Examiner) Examine(ctx context.Context, withLoad bool) (*Examination, error) {
	first, last, err := e.observe(ctx)
	if err != nil {
		return nil, err
	}
	f := last.since(first, withLoad)
	x := &Examination{Report: Diagnose(f), Self: last.self.String(), Datastore: f.aboveDatastore(), Backups: map[string]bool{}}
	last.qualify(x.Report)
	if last.self.Last != nil {
		x.QuotaBytes, x.DataBytes = last.self.space()
	}
	for _, m := range f.Members {
		x.Members = append(x.Members, MemberState{m.String(), m.ClientURLs, m.Learner, m.Replica, m == f.leader(), m.Status != nil})
		for _, b := range m.Backups {
			current, known := x.Backups[b.Store]
			x.Backups[b.Store] = b.Current() && (current || !known)
		}
	}
	return x, nil
}

// observe returns two rounds that are at least minObserved apart, the last of which is fresh.
func (e *Examiner) observe(ctx context.Context) (first, last round, err error) {
	var rounds []round
	select {
	case rounds = <-e.rounds:
		defer func() { e.rounds <- rounds }()
	case <-ctx.Done():
		return first, last, context.Cause(ctx)
	}
	rounds = slices.DeleteFunc(rounds, func(r round) bool { return time.Since(r.Now) > maxObserved })
	if len(rounds) == 0 {
		rounds = append(rounds, e.ask(ctx))
	}
	if len(rounds) == 1 || time.Since(rounds[len(rounds)-1].Now) > roundLife {
		select {
		case <-time.After(minObserved - time.Since(rounds[0].Now)):
		case <-ctx.Done():
			return first, last, context.Cause(ctx)
		}
		rounds = append(rounds, e.ask(ctx))
	}
	return rounds[0], rounds[len(rounds)-1], nil
}

// ask asks all members for their reports. Other callers use the result too, so it does not end with the context.
func (e *Examiner) ask(ctx context.Context) round {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	members, self := e.cluster.Members()
	r := round{Facts: Facts{Members: members, AuthKnown: true, AuthEnabled: e.cluster.UsersEnabled()}}
	if r.self = r.member(self); r.self == nil { // it was removed and is about to stop
		r.self = &Member{ID: self}
	}
	if r.aboveDatastore() {
		r.Members, r.others = []*Member{r.self}, len(members)-1
	}
	forEach(r.Members, func(m *Member) {
		began := time.Now()
		var report SelfReport
		if report, m.Err = e.cluster.Report(ctx, m.ID); m.Err == nil {
			m.adopt(report, began)
		}
	})
	r.Now = time.Now()
	return r
}

// member returns the member with an ID, or nil.
func (r round) member(id uint64) *Member {
	if i := slices.IndexFunc(r.Members, func(m *Member) bool { return m.ID == id }); i >= 0 {
		return r.Members[i]
	}
	return nil
}

// adopt takes the facts from the report that a member has just sent.
func (m *Member) adopt(r SelfReport, requested time.Time) {
	took := time.Since(requested)
	m.Status, m.Version, m.Backups, m.Top, m.Certificates = (*clientv3.StatusResponse)(r.Status), r.Version, r.Backups, r.Top, r.Certificates
	if r.Metrics == "" {
		m.MetricsErr = errors.New("its release does not send them to other members")
	} else if m.Last, m.MetricsErr = parseMetrics(requested.Add(took), strings.NewReader(r.Metrics)); m.Last != nil {
		m.compareClock(m.Last, requested, took)
	}
}

// since returns the facts of a round with the metrics of an earlier one as the first sample.
func (r round) since(first round, withLoad bool) *Facts {
	f := r.Facts
	f.Members = nil
	for _, one := range r.Members {
		m := *one
		if !withLoad {
			m.Top = nil
		}
		m.First = &Metrics{At: r.Now} // a member that has just come back has no rates yet
		if m.Last != nil {
			m.First.At = m.Last.At
		}
		if earlier := first.member(m.ID); earlier != nil && earlier.Last != nil {
			m.First = earlier.Last
		}
		f.Members = append(f.Members, &m)
	}
	return &f
}

// qualify adapts a report to the place of the examination: the reports came over the peer connections of one member, which
// cannot tell whether the others are down or it is cut off from them.
func (r round) qualify(report *Report) {
	if r.others > 0 {
		report.Unchecked = append(report.Unchecked, plural(r.others, "other server")+", because servers above a SQL database have no "+
			"connections to each other; \"keelson doctor\" examines all")
	}
	answering := slices.DeleteFunc(r.voters(), func(m *Member) bool { return m.Status == nil })
	inMinority := 2*len(answering) <= len(r.voters())
	for i := range report.Findings {
		switch one := &report.Findings[i]; {
		case one.ID == "member-unreachable-from-here":
			one.Happened = fmt.Sprintf("%s does not answer %s, although a member is connected to it.", one.Members[0], r.self)
			one.Meaning = "It hangs or is overloaded, or the network between these two is broken. It was not examined."
			one.Advice, one.Command = "Read its log, and examine it from a machine that reaches all members.", "keelson doctor"
		case one.Certainty == Possible: // see fromReplicasOnly
		case inMinority && one.ID == "member-down":
			one.Certainty = Likely
		case inMinority && one.ID == "no-leader":
			one.Certainty = Likely
			one.Happened = "No member that answers knows a leader."
			one.Advice += fmt.Sprintf(" If the others run, %s is cut off from them, and they may still serve: ask one of them first.", r.self)
		}
	}
}
