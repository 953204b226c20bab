package harness

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Add adds a member to the cluster, as a voter or as a learner, and prepares its node. Start then makes it
// join.
func (c *Cluster) Add(t testing.TB, learner bool) *Member {
	t.Helper()
	client := c.ClientAs(t, c.user, c.password, c.activeMembers()...)
	m := c.addMember(t)
	url := []string{m.AdvertisedURL()}
	var all []*pb.Member
	// A cluster rejects membership changes for a while after the last one.
	Eventually(t, SettleTimeout, "add "+m.Name, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), CallTimeout)
		defer cancel()
		add := client.MemberAdd
		if learner {
			add = client.MemberAddAsLearner
		}
		resp, err := add(ctx, url)
		if err == nil {
			all, m.ID = resp.Members, resp.Member.ID
			return nil
		}
		if !errors.Is(err, rpctypes.ErrPeerURLExist) {
			return err
		}
		// An earlier attempt whose response was lost has succeeded.
		list, err := client.MemberList(ctx)
		if err == nil {
			all = list.Members
		}
		return err
	})
	m.opt.InitialCluster = m.initialClusterWith(all)
	m.SetArgs("--initial-cluster-state", "existing")
	return m
}

// JoinReplica prepares a read replica of Keelson with additional flags. Start then makes it join through the running members.
func (c *Cluster) JoinReplica(t testing.TB, args ...string) *Member {
	t.Helper()
	var urls []string
	for _, other := range c.activeMembers() {
		urls = append(urls, other.AdvertisedURL())
	}
	m := c.addMember(t)
	m.args = append(m.args, "--join", strings.Join(urls, ","), "--read-replica")
	m.SetArgs(args...)
	return m
}

// initialClusterWith returns the value of --initial-cluster for a list of members, with the new member's own name.
func (m *Member) initialClusterWith(all []*pb.Member) string {
	var parts []string
	for _, other := range all {
		name := other.Name
		if slices.Contains(other.PeerURLs, m.AdvertisedURL()) {
			name = m.Name
			m.ID = other.ID
		}
		for _, url := range other.PeerURLs {
			parts = append(parts, name+"="+url)
		}
	}
	return strings.Join(parts, ",")
}

// Remove removes a member from the cluster. Its process must end by itself.
func (c *Cluster) Remove(t testing.TB, m *Member) {
	t.Helper()
	m.removed = true
	client := c.ClientAs(t, c.user, c.password, c.activeMembers()...)
	c.retryChange(t, "remove "+m.Name, func(ctx context.Context) error {
		_, err := client.MemberRemove(ctx, m.ID)
		if errors.Is(err, rpctypes.ErrMemberNotFound) {
			return nil // an earlier attempt whose response was lost
		}
		return err
	})
}

// Promote makes a learner a voter as soon as the cluster accepts that it has caught up.
func (c *Cluster) Promote(t testing.TB, m *Member) {
	t.Helper()
	client := c.ClientAs(t, c.user, c.password, c.activeMembers()...)
	c.retryChange(t, "promote "+m.Name, func(ctx context.Context) error {
		_, err := client.MemberPromote(ctx, m.ID)
		if errors.Is(err, rpctypes.ErrMemberNotLearner) {
			return nil // an earlier attempt whose response was lost
		}
		return err
	})
}

// retryChange retries a membership change until the cluster accepts it.
func (c *Cluster) retryChange(t testing.TB, what string, do func(context.Context) error) {
	t.Helper()
	Eventually(t, SettleTimeout, what, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), CallTimeout)
		defer cancel()
		return do(ctx)
	})
}

// MoveLeader transfers leadership to another member.
func (c *Cluster) MoveLeader(t testing.TB, to *Member) {
	t.Helper()
	c.retryChange(t, "move the leadership to "+to.Name, func(ctx context.Context) error {
		leader := c.Leader(t)
		if leader == to {
			return nil
		}
		conn := leader.connection(t)
		_, err := pb.NewMaintenanceClient(conn).MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: to.ID})
		return err
	})
}

// MemberList returns the member list of the given member.
func (c *Cluster) MemberList(t testing.TB, from *Member) []*pb.Member {
	t.Helper()
	list, err := c.Client(t, from).MemberList(Ctx(t))
	if err != nil {
		t.Fatalf("list the members: %v", err)
	}
	return list.Members
}

// activeMembers returns the running members that are not removed. It includes learners.
func (c *Cluster) activeMembers() []*Member {
	var all []*Member
	for _, m := range c.Running() {
		if !m.removed {
			all = append(all, m)
		}
	}
	return all
}

// CheckSameData checks that all given members have the same keys and history. Clients must have stopped writing.
func (c *Cluster) CheckSameData(t testing.TB, members ...*Member) {
	t.Helper()
	var first *pb.HashKVResponse
	for _, m := range members {
		client := pb.NewMaintenanceClient(m.connection(t))
		rev := int64(0)
		if first != nil {
			rev = first.HashRevision
		}
		// After a linearizable read, the member has applied everything that the others have acknowledged.
		_, err := pb.NewKVClient(m.connection(t)).Range(Ctx(t), &pb.RangeRequest{Key: []byte("any"), CountOnly: true})
		if err != nil {
			t.Errorf("linearizable read of %s: %v", m.Name, err)
			continue
		}
		resp, err := client.HashKV(Ctx(t), &pb.HashKVRequest{Revision: rev})
		switch {
		case err != nil:
			t.Errorf("hash of %s: %v", m.Name, err)
		case first == nil:
			first = resp
		case resp.Hash != first.Hash || resp.CompactRevision != first.CompactRevision:
			t.Errorf("at revision %d %s holds other data: hash %d compacted at %d, %s has hash %d compacted at %d",
				rev, m.Name, resp.Hash, resp.CompactRevision, members[0].Name, first.Hash, first.CompactRevision)
		}
	}
}
