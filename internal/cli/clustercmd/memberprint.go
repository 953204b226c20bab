package clustercmd

import (
	"cmp"
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

func memberKind(m *pb.Member) string { return cmdline.MemberKind(m.IsLearner, keelsonpb.IsReplica(m)) }

func printMembers(p *cmdline.Printer, list []*pb.Member) error {
	if p.IsJSON() {
		return printMembersJSON(p, list)
	}
	var b strings.Builder
	t := cmdline.Table(&b)
	fmt.Fprintln(t, "ID\tNAME\tKIND\tVERSION\tPEER URLS\tCLIENT URLS")
	for _, m := range list {
		name, clients := m.Name, strings.Join(m.ClientURLs, ",")
		if name == "" {
			name, clients = "-", "not started yet"
		}
		fmt.Fprintf(t, "%x\t%s\t%s\t%s\t%s\t%s\n",
			m.ID, cmdline.Cell(name), memberKind(m), cmdline.Cell(cmp.Or(version.Of(m), "-")),
			cmdline.Cell(strings.Join(m.PeerURLs, ",")), cmdline.Cell(clients))
	}
	_ = t.Flush() // writing to memory does not fail
	return p.Text(b.String())
}

func printMember(p *cmdline.Printer, c changedMember) error {
	if p.IsJSON() {
		return printMemberJSON(p, c)
	}
	var b strings.Builder
	name := c.member.Name
	if name == "" {
		name = c.name
	}
	fmt.Fprintf(&b, "%s %s (%x), a %s\n", c.verb, name, c.member.ID, memberKind(c.member))
	if c.verb == "added" {
		fmt.Fprintf(&b, "Start it with an empty data directory and these flags in addition to its own:\n\n  --name %s --initial-cluster-state existing \\\n"+
			"  --initial-advertise-peer-urls %s \\\n  --initial-cluster %s\n", c.name, strings.Join(c.member.PeerURLs, ","), initialCluster(c))
		switch started, quorum := startedVoters(c.list); {
		case c.member.IsLearner:
			fmt.Fprintf(&b, "\nWhen it has caught up, make it a voter: keelson member promote %x\n", c.member.ID)
		case started < quorum:
			fmt.Fprintf(&b, "\nThe cluster serves no writes until it runs (voters needed: %d, started: %d).\n", quorum, started)
		}
	}
	return p.Text(b.String())
}

// startedVoters returns how many voters have been started, and how many the cluster needs.
func startedVoters(list []*pb.Member) (started, quorum int) {
	voters := 0
	for _, m := range list {
		if m.IsLearner {
			continue
		}
		if voters++; m.Name != "" {
			started++
		}
	}
	return started, voters/2 + 1
}

// initialCluster returns the --initial-cluster flag for an added member.
func initialCluster(c changedMember) string {
	var parts []string
	for _, m := range c.list {
		name := m.Name
		switch {
		case m.ID == c.member.ID:
			name = c.name
		case name == "":
			// A member that has not started has no name yet. Any name works: members are identified by their
			// URLs.
			name = cmdline.Hex(m.ID)
		}
		for _, u := range m.PeerURLs {
			parts = append(parts, name+"="+u)
		}
	}
	return strings.Join(parts, ",")
}

func membersToJSON(list []*pb.Member) []cmdline.JSONMember {
	out := make([]cmdline.JSONMember, 0, len(list))
	for _, m := range list {
		out = append(out, cmdline.JSONMember{
			ID:         cmdline.Hex(m.ID),
			Name:       m.Name,
			Learner:    m.IsLearner,
			Replica:    keelsonpb.IsReplica(m),
			Version:    version.Of(m),
			PeerURLs:   m.PeerURLs,
			ClientURLs: m.ClientURLs,
		})
	}
	return out
}

func printMembersJSON(p *cmdline.Printer, list []*pb.Member) error {
	return p.JSON(struct {
		Members []cmdline.JSONMember `json:"members"`
	}{membersToJSON(list)})
}

func printMemberJSON(p *cmdline.Printer, c changedMember) error {
	out := struct {
		Verb           string               `json:"done"`
		Member         cmdline.JSONMember   `json:"member"`
		Members        []cmdline.JSONMember `json:"members"`
		InitialCluster string               `json:"initial_cluster,omitempty"`
	}{Verb: c.verb, Member: membersToJSON([]*pb.Member{c.member})[0], Members: membersToJSON(c.list)}
	if c.verb == "added" {
		out.InitialCluster = initialCluster(c)
	}
	return p.JSON(out)
}
