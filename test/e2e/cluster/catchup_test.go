package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/keelson-db/keelson/test/harness"
)

// TestReplaceMemberWithOneTransfer replaces a member under load. During its slow transfer, more log
// is written than members keep by default, and a member that took no part in the transfer becomes the leader. With -long, store and
// log also exceed what is kept for a stalled follower.
func TestReplaceMemberWithOneTransfer(t *testing.T) {
	t.Parallel()
	if !onKeelson() {
		t.Skip("etcd sends another snapshot when its log has moved on")
	}
	storeBytes, logBytes := rounds(4, 1200)<<20, rounds(40, 1200)<<20
	c := harness.StartCluster(t, harness.ClusterConfig{Size: 4, Args: []string{
		"--quota-backend-bytes", fmt.Sprint(8 << 30), "--snapshot-catchup-entries", "10", "--snapshot-rate", fmt.Sprint(rounds(250, 10_000) << 10),
	}})
	fillStore(t, c, storeBytes)
	voters := append(c.Followers(t), c.Leader(t))
	c.Remove(t, voters[0])
	voters = voters[1:]
	total := func(metric string) (n float64) {
		for _, m := range voters {
			n += m.Metric(t, metric)
		}
		return n
	}
	load := c.Load(t)
	load.WaitCalls(t, someCalls)

	learner := c.Add(t, true)
	c.Launch(t, learner)
	harness.Eventually(t, harness.SettleTimeout, "the transfer begins", func() error {
		if total(snapshotsInFlightMetric) == 0 {
			return fmt.Errorf("%s is 0", snapshotsInFlightMetric)
		}
		return nil
	})
	if !*long { // a long transfer outlasts the writes by itself
		learner.Pause(t)
	}
	bystander := voters[0]
	if bystander.Metric(t, snapshotsInFlightMetric) > 0 {
		bystander = voters[1]
	}
	client := c.Client(t, voters...)
	overwrite(t, client, logBytes)
	if _, err := client.Defragment(t.Context(), bystander.URL()); err != nil { // flushes its state, so that it could drop its log
		t.Fatal(err)
	}
	load.WaitCalls(t, someCalls)
	<-time.After(3 * time.Second) // gives it the chance to do so
	c.MoveLeader(t, bystander)
	t.Logf("transfers under way at the change of the leader: %v", total(snapshotsInFlightMetric))
	if !*long {
		learner.Resume(t)
	}

	learner.WaitServing(t, joinTimeout)
	c.WaitApplied(t, joinTimeout)
	c.Promote(t, learner)
	if sent, failed := total(snapshotsSentMetric), total(snapshotsFailedMetric); sent != 1 || failed != 0 {
		t.Errorf("%v snapshots were sent and %v were abandoned, want one transfer", sent, failed)
	}
	load.Finish(t)
	c.CheckSameData(t, append(voters, learner)...)
}

// The metrics of the snapshots that a member is sending, and of those that did not arrive.
const (
	snapshotsInFlightMetric = "etcd_network_snapshot_send_inflights_total"
	snapshotsFailedMetric   = "etcd_network_snapshot_send_failures"
)
