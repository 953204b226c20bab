package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

func memberCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "member",
		Short: "List, add, promote, remove and update members",
		Long: "List, add, promote, remove and update the members of a cluster. MEMBER is the name or the ID of\n" +
			"a member.",
		Args: cmdline.RejectUnknownCommand,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },

		SuggestionsMinimumDistance: 2,
		// Report the misspelt subcommand, not the flags after it.
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true},
	}
	c.AddCommand(memberListCommand(), memberAddCommand(), memberPromoteCommand(), memberRemoveCommand(), memberUpdateCommand())
	return c
}

func memberListCommand() *cobra.Command {
	x := new(cmdline.Connection)
	c := &cobra.Command{
		Use:   "list",
		Short: "Print the members of the cluster",
		Long: "Print the ID, name, kind (voter, learner or read replica), " +
			"version of Keelson and URLs of all members.\n" +
			"The list comes from the leader.",
		Example: "  keelson member list\n" +
			"  keelson member list --stale --endpoints 10.0.0.1:2379",
		Args: cmdline.ArgumentCount(0, 0),
	}
	c.Flags().BoolVar(&x.Diagnostic, "stale", false,
		"print the list that the contacted member has, which may be outdated; works without a leader")
	return x.Command(c, func(ctx context.Context, x *cmdline.Connection, _ []string) error {
		list, err := x.Members(ctx, x.Diagnostic)
		if err != nil {
			return err
		}
		return printMembers(x.Out, list)
	})
}

func memberAddCommand() *cobra.Command {
	var urls []string
	var learner bool
	c := &cobra.Command{
		Use:   "add NAME --peer-urls URL",
		Short: "Add a member to the cluster before it is started; \"keelson join\" does both",
		Long: "Add a member to the cluster and print the flags with which to start it. Until it is started, it\n" +
			"counts as a failed voter: in a small cluster, prefer --learner or \"keelson join\".",
		Example: "  keelson member add n4 --learner --peer-urls http://10.0.0.4:2380",
		Args:    cmdline.ArgumentCount(1, 1),
	}
	c.Flags().StringSliceVar(&urls, "peer-urls", nil, "URLs at which the other members will reach it, separated by commas")
	c.Flags().BoolVar(&learner, "learner", false, "add it as a learner without a vote; promote it when it has caught up")
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		if len(urls) == 0 {
			return cmdline.UsageErrorf("--peer-urls is missing: " +
				"give the URLs at which the other members will reach the new member")
		}
		ctx, cancel, err := x.Request(ctx)
		if err != nil {
			return err
		}
		defer cancel()
		add := x.Client.MemberAdd
		if learner {
			add = x.Client.MemberAddAsLearner
		}
		r, err := add(ctx, urls)
		if err != nil {
			return err
		}
		return printMember(x.Out, changedMember{verb: "added", member: r.Member, list: r.Members, name: args[0]})
	})
}

func memberPromoteCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "promote MEMBER",
		Short: "Make a learner a voter",
		Long:  "Make a learner a voter. This fails until the learner has caught up with the leader.",
		Args:  cmdline.ArgumentCount(1, 1),
	}
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		return changeMember(ctx, x, "promoted", args[0], func(ctx context.Context, id uint64) ([]*pb.Member, error) {
			r, err := x.Client.MemberPromote(ctx, id)
			// Keelson uses this code for refusals that etcd does not have, such as promoting a read replica.
			if status.Code(err) == codes.FailedPrecondition {
				return nil, errors.New(rpctypes.ErrorDesc(err))
			}
			if err != nil {
				return nil, err
			}
			return r.Members, nil
		})
	})
}

func memberRemoveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "remove MEMBER",
		Short: "Remove a member from the cluster permanently",
		Long: "Remove a member from the cluster permanently. The member stops and can never return under its\n" +
			"ID. To bring the machine back, start it with an empty data directory and \"keelson join\".",
		Example: "  keelson member remove n3",
		Args:    cmdline.ArgumentCount(1, 1),
	}
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		return changeMember(ctx, x, "removed", args[0], func(ctx context.Context, id uint64) ([]*pb.Member, error) {
			r, err := x.Client.MemberRemove(ctx, id)
			if err != nil {
				return nil, err
			}
			return r.Members, nil
		})
	})
}

func memberUpdateCommand() *cobra.Command {
	var urls []string
	c := &cobra.Command{
		Use:   "update MEMBER --peer-urls URL",
		Short: "Change the peer URLs of a member",
		Long: "Change the URLs at which the other members reach a member. Do this before the member is started\n" +
			"at its new address.",
		Example: "  keelson member update n3 --peer-urls http://10.0.0.33:2380",
		Args:    cmdline.ArgumentCount(1, 1),
	}
	c.Flags().StringSliceVar(&urls, "peer-urls", nil, "new URLs at which the other members reach it, separated by commas")
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		if len(urls) == 0 {
			return cmdline.UsageErrorf("--peer-urls is missing: " +
				"give the new URLs at which the other members reach the member")
		}
		return changeMember(ctx, x, "updated", args[0], func(ctx context.Context, id uint64) ([]*pb.Member, error) {
			r, err := x.Client.MemberUpdate(ctx, id, urls)
			if err != nil {
				return nil, err
			}
			return r.Members, nil
		})
	})
}

// changedMember is the result of a membership change.
type changedMember struct {
	verb   string
	member *pb.Member
	list   []*pb.Member // all members after the change
	name   string       // name with which an added member will be started
}

// changeMember resolves a member's name or ID, applies change to that member and prints the result.
func changeMember(
	ctx context.Context, x *cmdline.Connection, verb, who string,
	change func(ctx context.Context, id uint64) ([]*pb.Member, error),
) error {
	list, err := x.Members(ctx, false)
	if err != nil {
		return err
	}
	m, err := findMember(list, who)
	if err != nil {
		return err
	}
	ctx, cancel, err := x.Request(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	after, err := change(ctx, m.ID)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(after, func(one *pb.Member) bool { return one.ID == m.ID }); i >= 0 {
		m = after[i]
	}
	return printMember(x.Out, changedMember{verb: verb, member: m, list: after})
}

// findMember returns the member with the given name or hexadecimal ID.
func findMember(list []*pb.Member, who string) (*pb.Member, error) {
	var found []*pb.Member
	id, err := strconv.ParseUint(who, 16, 64)
	for _, m := range list {
		if err == nil && m.ID == id {
			return m, nil // an ID is unique and takes precedence over names
		}
		if m.Name == who {
			found = append(found, m)
		}
	}
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return nil, cmdline.UsageErrorf("there is no member %q: the members are %s", who, memberNames(list))
	}
	return nil, cmdline.UsageErrorf("%d members have the name %q: use the ID of one, from %s",
		len(found), who, memberNames(list))
}

func memberNames(list []*pb.Member) string {
	var all []string
	for _, m := range list {
		all = append(all, fmt.Sprintf("%s (%x)", m.Name, m.ID))
	}
	return strings.Join(all, ", ")
}
