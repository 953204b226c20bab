package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

func moveLeaderCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "move-leader MEMBER",
		Short: "Transfer leadership to another member",
		Long: "Transfer leadership to another member, for example before the leader's machine is restarted.\n" +
			"MEMBER is the name or the ID of a voter.",
		Example: "  keelson move-leader n2",
		Args:    cmdline.ArgumentCount(1, 1),
	}
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		list, err := x.Members(ctx, false)
		if err != nil {
			return err
		}
		to, err := findMember(list, args[0])
		if err != nil {
			return err
		}
		if keelsonpb.IsReplica(to) {
			return fmt.Errorf("%s is a read replica, which never leads: name a voter from \"keelson member list\"",
				to.Name)
		}
		from, err := findLeader(ctx, x, list)
		if err != nil {
			return err
		}
		if from.ID != to.ID {
			if err := moveLeader(ctx, x, from, to); err != nil {
				return err
			}
		}
		return printLeaderMoved(x.Out, from, to)
	})
}

// findLeader asks the endpoints for the leader's ID and returns that member.
func findLeader(ctx context.Context, x *cmdline.Connection, list []*pb.Member) (*pb.Member, error) {
	var failed error
	for _, endpoint := range x.Endpoints {
		s, err := x.StatusOf(ctx, endpoint)
		if err != nil {
			failed = err
			continue
		}
		i := slices.IndexFunc(list, func(m *pb.Member) bool { return m.ID == s.Leader })
		if i >= 0 {
			return list[i], nil
		}
	}
	if failed != nil {
		return nil, failed
	}
	return nil, errors.New("the cluster has no leader at the moment: try again, and run \"keelson status --cluster\" if the error persists")
}

// moveLeader sends the request to the leader's client URLs, because only the leader can transfer leadership.
func moveLeader(ctx context.Context, x *cmdline.Connection, from, to *pb.Member) error {
	at := x.At(from.ClientURLs...)
	if len(at.Endpoints) == 0 {
		return fmt.Errorf("the leader %s (%x) has not published its client URLs yet: try again", from.Name, from.ID)
	}
	var err error
	at.Client, err = at.Dial(at.Endpoints)
	if err != nil {
		return err
	}
	defer at.Client.Close()
	ctx, cancel, err := at.Request(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	if _, err := at.Client.MoveLeader(ctx, to.ID); err != nil {
		return at.Explain(err)
	}
	return nil
}

func printLeaderMoved(p *cmdline.Printer, from, to *pb.Member) error {
	if p.IsJSON() {
		return printLeaderMovedJSON(p, from, to)
	}
	var b strings.Builder
	if from.ID == to.ID {
		fmt.Fprintf(&b, "%s (%x) is already the leader\n", to.Name, to.ID)
	} else {
		fmt.Fprintf(&b, "leadership moved from %s (%x) to %s (%x)\n", from.Name, from.ID, to.Name, to.ID)
	}
	return p.Text(b.String())
}

func printLeaderMovedJSON(p *cmdline.Printer, from, to *pb.Member) error {
	return p.JSON(struct {
		From string `json:"from"`
		To   string `json:"to"`
	}{cmdline.Hex(from.ID), cmdline.Hex(to.ID)})
}
