package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

// endpointStatus is the status of one server, or the error of the request.
type endpointStatus struct {
	endpoint string
	name     string // of the member that advertises the endpoint; empty without --cluster
	status   *clientv3.StatusResponse
	err      error
}

// StatusCommand returns "keelson status".
func StatusCommand() *cobra.Command {
	var cluster bool
	c := &cobra.Command{
		Use:   "status",
		Short: "Print the state of servers",
		Long:  "Print role, version, revision, data size, raft state and problems of the servers at --endpoints.",
		Example: "  keelson status\n" +
			"  keelson status --cluster --endpoints 10.0.0.1:2379",
		Args: cmdline.ArgumentCount(0, 0),
	}
	c.Flags().BoolVar(&cluster, "cluster", false, "print all members of the cluster; their client URLs are requested from --endpoints")
	return cmdline.DiagnosticCommand(c, func(ctx context.Context, x *cmdline.Connection, _ []string) error {
		var members []*pb.Member
		if cluster {
			var err error
			if members, err = useAllMembers(ctx, x); err != nil {
				return err
			}
		}
		list := make([]endpointStatus, len(x.Endpoints))
		var requests sync.WaitGroup // each server that does not answer takes the whole timeout
		for i, endpoint := range x.Endpoints {
			requests.Go(func() {
				list[i].endpoint, list[i].name = endpoint, nameAt(members, endpoint)
				list[i].status, list[i].err = x.StatusOf(ctx, endpoint)
			})
		}
		requests.Wait()
		if len(list) == 1 && list[0].err != nil {
			return list[0].err
		}
		if err := printStatus(x.Out, list); err != nil {
			return err
		}
		if slices.ContainsFunc(list, func(one endpointStatus) bool { return one.err != nil }) {
			return cmdline.WithExitCode(errors.New("not all servers responded"+describeQuorum(members, list)),
				cmdline.ExitError)
		}
		return nil
	})
}

// useAllMembers replaces the endpoints by the client URLs of all members, which it returns.
func useAllMembers(ctx context.Context, x *cmdline.Connection) ([]*pb.Member, error) {
	list, err := x.Members(ctx, true)
	if err != nil {
		return nil, err
	}
	var all []string
	for _, m := range list {
		all = append(all, m.ClientURLs...)
	}
	if len(all) == 0 {
		return nil, errors.New("no member has published its client URLs yet: " +
			"remove --cluster and give the addresses with --endpoints")
	}
	x.Endpoints, x.DefaultEndpoint = all, false
	return list, nil
}

// nameAt returns the name of the member with a client URL, or "".
func nameAt(members []*pb.Member, endpoint string) string {
	for _, m := range members {
		if slices.Contains(m.ClientURLs, endpoint) {
			return m.Name
		}
	}
	return ""
}

// describeQuorum says what it means that some members do not respond. Servers with a datastore have no peer URLs and
// need no quorum.
func describeQuorum(members []*pb.Member, list []endpointStatus) string {
	var voters int
	var silent []string
	for _, m := range members {
		if m.IsLearner || len(m.PeerURLs) == 0 {
			continue
		}
		voters++
		responds := func(one endpointStatus) bool { return one.err == nil && one.status.Header.GetMemberId() == m.ID }
		if !slices.ContainsFunc(list, responds) {
			silent = append(silent, cmp.Or(m.Name, cmdline.Hex(m.ID)))
		}
	}
	if len(silent) == 0 {
		return ""
	}
	text := fmt.Sprintf(": %d of %d voters respond, and %d are needed. Bring back %s; "+
		"\"keelson doctor\" may know the cause",
		voters-len(silent), voters, voters/2+1, strings.Join(silent, ", "))
	hasLeader := func(one endpointStatus) bool { return one.err == nil && one.status.Leader != 0 }
	if 2*len(silent) >= voters && !slices.ContainsFunc(list, hasLeader) {
		text += ". Only if they are lost for good, see \"keelson recover --help\""
	}
	return text
}
