package datadircmd

import (
	"time"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/raft/quorumloss"
)

type jsonMemberStatus struct {
	Source    string     `json:"source"`
	Running   bool       `json:"running,omitempty"`
	Problem   string     `json:"problem,omitempty"`
	ID        string     `json:"id,omitempty"`
	Name      string     `json:"name,omitempty"`
	Kind      string     `json:"kind,omitempty"`
	LastIndex uint64     `json:"last_index,omitempty"`
	LastTerm  uint64     `json:"last_term,omitempty"`
	Committed uint64     `json:"committed,omitempty"`
	Applied   uint64     `json:"applied,omitempty"`
	Revision  int64      `json:"revision,omitempty"`
	Written   *time.Time `json:"written,omitempty"`
	LastWrite time.Time  `json:"last_write,omitzero"`
}

func statusToJSON(list []*quorumloss.MemberStatus) (out []jsonMemberStatus) {
	for _, f := range list {
		one := jsonMemberStatus{
			Source:    f.Source,
			Running:   f.Running,
			ID:        cmdline.Hex(uint64(f.ID)),
			Name:      f.Name,
			LastIndex: f.Last.Index,
			LastTerm:  f.Last.Term,
			Committed: f.Commit,
			Applied:   f.Applied,
			Revision:  int64(f.Revision),
			LastWrite: f.LastWrite,
		}
		if f.Problem != nil {
			one.Problem = f.Problem.Error()
		}
		if f.ID != 0 {
			one.Kind = statusKind(f)
		}
		if !f.Written.IsZero() {
			one.Written = &f.Written
		}
		out = append(out, one)
	}
	return out
}

type jsonLoss struct {
	Of      string `json:"of"`
	Entries uint64 `json:"entries"`
}

type jsonAssessment struct {
	Source    string               `json:"source"`
	ID        string               `json:"id"`
	Safe      bool                 `json:"nothing_acknowledged_is_lost"`
	Uncertain uint64               `json:"entries_perhaps_not_acknowledged,omitempty"`
	Lost      []jsonLoss           `json:"entries_of_others_only,omitempty"`
	Unknown   []cmdline.JSONMember `json:"unknown_voters,omitempty"`
	Voters    int                  `json:"voters"`
	Quorum    int                  `json:"quorum"`
	Bump      int64                `json:"bump_revision,omitempty"`
}

type jsonCluster struct {
	ID      string               `json:"cluster_id"`
	Found   []jsonMemberStatus   `json:"found"`
	Missing []cmdline.JSONMember `json:"missing,omitempty"`
}

func printSurveyJSON(p *cmdline.Printer, s *recoverySurvey) error {
	out := struct {
		Clusters []jsonCluster      `json:"clusters"`
		Unusable []jsonMemberStatus `json:"unusable,omitempty"`
		Chosen   *jsonAssessment    `json:"chosen,omitempty"`
	}{Clusters: []jsonCluster{}, Unusable: statusToJSON(s.unusable)}
	for _, c := range s.clusters {
		out.Clusters = append(out.Clusters, jsonCluster{
			ID:      cmdline.Hex(c.ID),
			Found:   statusToJSON(c.Found),
			Missing: cmdline.MembershipToJSON(c.Missing),
		})
	}
	if s.chosen != nil {
		v := s.assessment
		out.Chosen = &jsonAssessment{
			Source: s.chosen.Source, ID: cmdline.Hex(uint64(s.chosen.ID)), Safe: v.Safe, Uncertain: v.Uncommitted,
			Unknown: cmdline.MembershipToJSON(v.Unknown), Voters: v.Voters, Quorum: v.Quorum, Bump: int64(s.bump),
		}
		for _, l := range v.Losses {
			out.Chosen.Lost = append(out.Chosen.Lost, jsonLoss{
				Of:      cmdline.Hex(uint64(l.Member.ID)),
				Entries: l.Entries,
			})
		}
	}
	return p.JSON(out)
}

func printRecoveredJSON(p *cmdline.Printer, r *recoveryResult) error {
	return p.JSON(struct {
		Rebuilt  string               `json:"rebuilt"`
		ID       string               `json:"id"`
		Cluster  string               `json:"cluster_id"`
		Removed  []cmdline.JSONMember `json:"removed,omitempty"`
		Backup   string               `json:"backup,omitempty"`
		Last     int64                `json:"last_revision"`
		Revision int64                `json:"revision"`
	}{r.place.Path, cmdline.Hex(uint64(r.chosen.ID)), cmdline.Hex(r.chosen.Cluster),
		cmdline.MembershipToJSON(r.Removed), r.backup, int64(r.LastRevision), int64(r.Revision)})
}
