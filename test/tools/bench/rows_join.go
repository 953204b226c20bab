package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// joinLag is the maximum number of entries by which a member that has caught up is behind: the background puts of a
// tenth of a second.
const joinLag = joinPutRate / 10

// joinPutRate is the rate of the background puts (per second), and joinValue the size of the values in the store (bytes),
// which is that of a pod.
const (
	joinPutRate = 2500
	joinValue   = 6 << 10
)

// joinTimeout is the timeout for a new member to catch up.
const joinTimeout = 30 * time.Minute

// joinPoll is the pause between two status requests to a new member. It limits the precision of the time.
const joinPoll = 10 * time.Millisecond

// addTimeout is the timeout for adding a member. A cluster rejects membership changes for a while after its start.
const addTimeout = time.Minute

// newMemberName is the name of the member that joins.
const newMemberName = "new"

var (
	caughtUp  = metric{name: "time to catch up", unit: "ms"}
	joinRate  = metric{name: "data rate", unit: "MB/s", moreIsBetter: true}
	transfers = metric{name: "snapshot transfers", unit: "", noRatio: true}
	joinCPU   = metric{name: "server CPU, without puts", unit: "ms"}
)

func joinGroup() group {
	return group{
		name: "join", sheet: sheetCluster,
		rows: []row{{
			id: "join", title: "learner joins a store of 6 KiB values, with 2,500 puts/s at the leader",
			metrics: []metric{joinRate, transfers, caughtUp, joinCPU, putP99, putP99Alone, putP99More},
		}},
		prepare:  prepareJoin,
		measure:  measureJoin,
		maxPairs: storePairs,
	}
}

// joinSpace returns the keyspace of the store that the member joins.
func (r *run) joinSpace() keyspace {
	size := r.joinMB * 1e6 / (keySize + joinValue)
	if r.quick {
		size /= 10
	}
	return keyspace{prefix: "bench/store/", size: max(size, 1), value: joinValue}
}

func joinPuts() fixedRateLoad {
	puts := backgroundPuts()
	puts.perSecond, puts.conns = joinPutRate, kubeInFlight
	return puts
}

// countTransfers returns how many snapshots the members have begun to send since they started.
func countTransfers(ctx context.Context, members []*server) (n float64, err error) {
	for _, s := range members {
		text, err := s.get(ctx, "/metrics")
		if err != nil {
			return 0, err
		}
		for _, sample := range transferSample.FindAllSubmatch(text, -1) {
			count, err := strconv.ParseFloat(string(sample[1]), 64)
			if err != nil {
				return 0, err
			}
			n += count
		}
	}
	return n, nil
}

// transferSample matches the samples that count snapshots: sent, failed and on their way.
var transferSample = regexp.MustCompile(`(?m)^etcd_network_snapshot_send_(?:success|failures|inflights_total)\S* (\S+)$`)

func prepareJoin(ctx context.Context, r *run, p product) (block, error) {
	return nil, r.fillCluster(ctx, p, "join", r.joinSpace())
}

// fillCluster fills a new cluster, stops it and stores the configurations of its members for the blocks.
func (r *run) fillCluster(ctx context.Context, p product, group string, space keyspace) error {
	configs, err := planMembers(r.dataDir(p, group))
	if err != nil {
		return err
	}
	r.configs[p.slot] = configs
	c, err := startCluster(ctx, p, configs)
	if err != nil {
		return err
	}
	defer c.kill()
	lead, err := c.leader()
	if err != nil {
		return err
	}
	if err := fillUnmeasured(lead, space); err != nil {
		return err
	}
	// The log of a store that was only just loaded still holds the load; see singlePuts.
	if err := overwrite(lead, space, singlePuts); err != nil {
		return err
	}
	if err := settle(c.members...); err != nil {
		return err
	}
	return c.stop()
}

// measureJoin starts the filled cluster and measures background puts at its leader, alone and while a member joins. At
// the end it removes the new member, for the next block.
func measureJoin(ctx context.Context, r *run, p product) (block, error) {
	c, err := startCluster(ctx, p, r.configs[p.slot])
	if err != nil {
		return nil, err
	}
	defer c.kill()
	lead, err := c.leader()
	if err != nil {
		return nil, err
	}
	var alone measurement
	for range 2 { // the first is a warm-up
		alone, err = measureWithLoad(joinPuts(), []*server{lead}, c.members, false, func() error {
			pause(ctx, r.longTime())
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	at, id, err := addLearner(ctx, lead)
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(at.dir) }()
	f, err := joinFigures(ctx, c, lead, at, r.joinSpace(), alone)
	if err != nil {
		return nil, err
	}
	if err := lead.ask(methodsCluster+"MemberRemove", &pb.MemberRemoveRequest{ID: id}, &pb.MemberRemoveResponse{}); err != nil {
		return nil, err
	}
	return block{"join": f}, c.stop()
}

// addLearner adds a learner as soon as the cluster accepts it, and returns its configuration and its ID.
func addLearner(ctx context.Context, lead *server) (memberConfig, uint64, error) {
	free, err := freeAddresses(2)
	if err != nil {
		return memberConfig{}, 0, err
	}
	at := memberConfig{
		name: newMemberName, dir: filepath.Join(filepath.Dir(lead.dir), newMemberName), client: free[0], peer: free[1],
		initialCluster: lead.config.initialCluster + "," + newMemberName + "=http://" + free[1],
		flags:          []string{"--initial-cluster-state", "existing"},
	}
	request := &pb.MemberAddRequest{PeerURLs: []string{"http://" + at.peer}, IsLearner: true}
	for deadline := time.Now().Add(addTimeout); ; pause(ctx, agreePoll) {
		reply := &pb.MemberAddResponse{}
		err := lead.ask(methodsCluster+"MemberAdd", request, reply)
		if err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return at, reply.GetMember().GetID(), err
		}
	}
}

// joinFigures starts the new member during background puts, waits until it has caught up, checks its data and kills it.
func joinFigures(
	ctx context.Context, c *cluster, lead *server, at memberConfig, space keyspace, alone measurement,
) (figures, error) {
	var s *server
	var took time.Duration
	with, err := measureWithLoad(joinPuts(), []*server{lead}, c.members, false, func() error {
		var failed error
		if s, failed = launch(ctx, lead.product, at); failed == nil {
			took, failed = awaitCaughtUp(ctx, lead, s)
		}
		return failed
	})
	if s != nil {
		defer s.kill()
	}
	if err != nil {
		return nil, err
	}
	spent, err := cpuTime(s.pid())
	if err != nil {
		return nil, err
	}
	if err := checkLearner(s, space); err != nil {
		return nil, err
	}
	f := backgroundPutFigures(with, alone)
	if f[transfers.name], err = countTransfers(ctx, c.members); err != nil {
		return nil, err
	}
	f[caughtUp.name] = millis(took)
	f[joinRate.name] = float64(space.size*(keySize+space.value)) / 1e6 / took.Seconds()
	f[joinCPU.name] = millis(cpuBeyondPuts(with, alone) + spent)
	return f, nil
}

// awaitCaughtUp waits until a new member is at most joinLag entries behind the leader, and returns the time since its
// start.
func awaitCaughtUp(ctx context.Context, lead, s *server) (time.Duration, error) {
	var last error
	for deadline := s.started.Add(joinTimeout); time.Now().Before(deadline); pause(ctx, joinPoll) {
		if err := errors.Join(s.alive(), ctx.Err()); err != nil {
			return 0, err
		}
		ahead, err := memberStatuses(lead)
		if err != nil {
			return 0, err
		}
		behind, err := memberStatuses(s)
		if err != nil {
			last = err // it does not answer yet
			continue
		}
		want, has := ahead[0].GetRaftAppliedIndex(), behind[0].GetRaftAppliedIndex()
		if has+joinLag >= want {
			return time.Since(s.started), nil
		}
		last = fmt.Errorf("it has applied %d of %d", has, want)
	}
	return 0, fmt.Errorf("the new member did not catch up within %v: %w; its log says:\n%s", joinTimeout, last, s.logTail())
}

// checkLearner checks that the new member is a learner and has all records.
func checkLearner(s *server, space keyspace) error {
	states, err := memberStatuses(s)
	if err != nil {
		return err
	}
	if !states[0].GetIsLearner() {
		return errors.New("the new member is not a learner")
	}
	reply := &pb.RangeResponse{}
	request := &pb.RangeRequest{Key: space.key(0), RangeEnd: space.end(), CountOnly: true, Serializable: true}
	if err := s.ask(methodRange, request, reply); err != nil {
		return err
	}
	if reply.GetCount() != int64(space.size) {
		return fmt.Errorf("the new member counts %d of %v", reply.GetCount(), space)
	}
	return nil
}
