package backupcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/v3/snapshot"
	"go.uber.org/zap"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// replicaPatience is how long a read replica may take for each request, such as to log in or to catch up, before the
// snapshot is taken from another member. A longer time spares the voters more often, and delays the backup when a
// replica is down.
const replicaPatience = 2 * time.Second

// snapshotSource is a member that a snapshot can be taken from.
type snapshotSource struct {
	endpoint string
	replica  bool
	// stale is nil if the member has every write that was acknowledged before the probe. Otherwise it says why that
	// could not be confirmed.
	stale   error
	applied uint64
}

// probe checks with a linearizable read whether the member at an endpoint is up to date, and records the outcome in
// s.stale. It returns an error only if the member does not answer at all.
func probe(
	ctx context.Context, x *cmdline.Connection, endpoint string,
) (s snapshotSource, members []*pb.Member, err error) {
	alone := x.At(endpoint)
	alone.Client, err = alone.Dial(alone.Endpoints)
	if err != nil {
		return s, nil, err
	}
	defer func() { _ = alone.Client.Close() }()
	status, err := alone.StatusOf(ctx, endpoint)
	if err != nil {
		return s, nil, err
	}
	s = snapshotSource{
		endpoint: endpoint,
		replica:  keelsonpb.ReplicaOf((*pb.StatusResponse)(status)) != nil,
		applied:  status.RaftAppliedIndex,
	}
	members, s.stale = alone.Members(ctx, false)
	return s, members, nil
}

// chooseSource returns the first endpoint that has all acknowledged writes, and the member list. If there is none, it
// returns the one that has applied the most entries, because a copy is most valuable when the quorum is lost.
func chooseSource(ctx context.Context, x *cmdline.Connection) (best snapshotSource, members []*pb.Member, err error) {
	for _, endpoint := range x.Endpoints {
		s, members, failed := probe(ctx, x, endpoint)
		switch {
		case failed != nil:
			err = failed
		case s.stale == nil:
			return s, members, nil
		case best.endpoint == "" || s.applied > best.applied:
			best = s
		}
	}
	if best.endpoint != "" {
		err = nil
	}
	return best, nil, err
}

// findReplica probes all read replicas at once, and returns the first that confirms it has all acknowledged writes. If
// the user has asked for TLS, it skips addresses that do not use TLS.
func findReplica(ctx context.Context, x *cmdline.Connection, members []*pb.Member) (first snapshotSource, ok bool) {
	config, err := x.Secure.TLSConfig()
	secure := err != nil || config != nil || slices.ContainsFunc(x.Endpoints, func(e string) bool {
		return strings.HasPrefix(e, "https://")
	})
	quick := x.At()
	quick.Timeout = min(x.Timeout, replicaPatience)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var probes sync.WaitGroup
	var once sync.Once
	for _, m := range members {
		if !keelsonpb.IsReplica(m) {
			continue
		}
		for _, endpoint := range m.ClientURLs {
			if secure && !strings.HasPrefix(endpoint, "https://") {
				continue
			}
			probes.Go(func() {
				s, theirs, err := probe(ctx, quick, endpoint)
				// An address such as localhost may belong to another cluster on this machine.
				sameCluster := slices.ContainsFunc(theirs, func(o *pb.Member) bool { return o.ID == m.ID })
				if err == nil && s.stale == nil && s.replica && sameCluster {
					once.Do(func() {
						first, ok = s, true
						cancel()
					})
				}
			})
		}
	}
	probes.Wait()
	return first, ok
}

// saveSnapshot saves the state into a file. Unless the user has named a single endpoint, it tries a read replica first.
func saveSnapshot(ctx context.Context, x *cmdline.Connection, file string) error {
	source, members, err := chooseSource(ctx, x)
	if err != nil {
		return err
	}
	if !source.replica && (len(x.Endpoints) > 1 || x.DefaultEndpoint) {
		if replica, ok := findReplica(ctx, x, members); ok {
			// If the replica fails, the snapshot is taken from source instead.
			if err := replica.save(ctx, x, file); err == nil {
				return replica.report(x.Out, file)
			}
		}
	}
	if err := source.save(ctx, x, file); err != nil {
		return err
	}
	return source.report(x.Out, file)
}

func (s snapshotSource) save(ctx context.Context, x *cmdline.Connection, file string) error {
	config, err := x.Config([]string{s.endpoint})
	if err != nil {
		return err
	}
	if _, err := snapshot.SaveWithVersion(ctx, zap.NewNop(), config, file); err != nil {
		return fmt.Errorf("save a copy of the state: %w", err)
	}
	return nil
}

// report prints what was saved. It returns an error for a copy that may be outdated, although the file is kept.
func (s snapshotSource) report(out *cmdline.Printer, file string) error {
	if s.stale != nil {
		return cmdline.ExplainedError("%s has the state of %s, but may lack acknowledged writes, "+
			"because that member could not confirm its state with a leader (%v): "+
			"keep the file, and save another one from a member that has a leader",
			file, s.endpoint, s.stale)
	}
	from := ""
	if s.replica {
		from = ", from the read replica at " + s.endpoint
	}
	return out.Result(fmt.Sprintf("Saved the state of the cluster to %s%s. Restore it with: %s restore %s",
		file, from, cmdline.ProductName, file), struct {
		File     string `json:"file"`
		Endpoint string `json:"endpoint"`
	}{file, s.endpoint})
}
