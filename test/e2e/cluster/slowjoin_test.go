package cluster

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/keelson-db/keelson/test/harness"
)

// onlyLong skips a test of Keelson's members that takes long.
func onlyLong(t *testing.T) {
	t.Helper()
	if !*long || !onKeelson() || harness.AboveDatastores() {
		t.Skip("needs -long and members of Keelson")
	}
	t.Parallel()
}

// mustRun runs a command that must succeed against a member.
func mustRun(t *testing.T, m *harness.Member, args ...string) string {
	t.Helper()
	got := harness.Run(t, 5*time.Minute, "", []string{"KEELSON_ENDPOINTS=" + m.URL()}, harness.Programs(t).Server, args...)
	if got.Code != 0 {
		t.Fatalf("keelson %q: exit code %d\n%s%s", args, got.Code, got.Out, got.Err)
	}
	return got.Out
}

// throttle limits the connections of a member to a rate in bytes per second.
func throttle(c *harness.Cluster, slow *harness.Member, rate int) {
	for _, m := range c.Members {
		c.Proxy.BreakBoth(m.Index, slow.Index, harness.Fault{Rate: rate})
	}
}

// randomText returns text that no compression shortens by much.
func randomText(bytes int) string {
	b := make([]byte, bytes*3/4)
	_, _ = rand.Read(b) // never fails
	return base64.StdEncoding.EncodeToString(b)
}

// outpace restarts a follower behind a link of rate bytes a second, less than two clients write. They write until
// finish is called, which also heals the link and checks the data.
func outpace(t *testing.T, rate int, args ...string) (leader, slow *harness.Member, finish func()) {
	t.Helper()
	c := harness.StartCluster(t, harness.ClusterConfig{Proxied: true, Args: args})
	leader, slow = c.Leader(t), c.Followers(t)[0]
	slow.Stop(t)
	client := c.Client(t, leader)
	overwrite(t, client, 4<<20)
	ctx, stop := context.WithCancel(t.Context())
	t.Cleanup(stop)
	var writers errgroup.Group
	for i := range 2 {
		writers.Go(func() error {
			for ctx.Err() == nil {
				if _, err := client.Put(t.Context(), fmt.Sprint("key", i), randomText(20<<10)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	throttle(c, slow, rate)
	c.Launch(t, slow)
	return leader, slow, func() {
		stop()
		if err := writers.Wait(); err != nil {
			t.Errorf("a write has failed: %v", err)
		}
		c.Proxy.Heal()
		c.WaitApplied(t, joinTimeout)
		c.CheckSameData(t, c.Members...)
	}
}

// reports returns a check of whether the state of the members, as one of them serves it, contains a text.
func reports(m *harness.Member, text string, want bool) func() error {
	return func() error {
		members, err := m.Get("/keelson/members")
		if err == nil && strings.Contains(members, text) != want {
			err = fmt.Errorf("the members are %s", members)
		}
		return err
	}
}

func TestSlowMemberDelaysNobodyAndSaysSo(t *testing.T) {
	onlyLong(t)
	leader, slow, finish := outpace(t, 128<<10)
	harness.Eventually(t, joinTimeout, "the member says that it is outpaced", reports(leader, `"outpaced"`, true))
	const setting = "--catch-up-write-delay"
	if status := mustRun(t, slow, "status"); !strings.Contains(status, setting) {
		t.Errorf("its status is\n%s", status)
	}
	doctor := harness.Run(t, time.Minute, "", []string{"KEELSON_ENDPOINTS=" + leader.URL()}, harness.Programs(t).Server, "doctor")
	if !strings.Contains(doctor.Out, setting) || !slow.Log.Contains(setting) {
		t.Errorf("the doctor or the member's log does not name the setting:\n%s", doctor.Out)
	}
	if leader.Log.Contains("delaying writes") {
		t.Error("the leader has delayed writes")
	}
	finish()
}

func TestSlowMemberCatchesUpWithWriteDelay(t *testing.T) {
	onlyLong(t)
	leader, slow, finish := outpace(t, 1<<20, "--catch-up-write-delay=200ms")
	harness.Eventually(t, harness.SettleTimeout, "the member replays the log", reports(leader, `"replaying"`, true))
	if status := mustRun(t, slow, "status"); !strings.Contains(status, "entries behind") {
		t.Errorf("its status is\n%s", status)
	}
	harness.Eventually(t, joinTimeout, "the member has caught up", reports(leader, `"replaying"`, false))
	slow.WaitServing(t, harness.SettleTimeout)
	finish()
}

// TestPurgeWaitsForTransfer purges a version that is in the files of a transfer whose receiver has died.
func TestPurgeWaitsForTransfer(t *testing.T) {
	onlyLong(t)
	c := harness.StartCluster(t, harness.ClusterConfig{Size: 1, Proxied: true})
	source, client, secret := c.Members[0], c.Client(t), rand.Text()
	for _, value := range []string{secret + randomText(6000), "current"} {
		if _, err := client.Put(t.Context(), "app/password", value); err != nil {
			t.Fatal(err)
		}
	}
	fillStore(t, c, 8<<20)
	learner := c.Add(t, true)
	throttle(c, learner, 128<<10)
	c.Launch(t, learner)
	harness.Eventually(t, harness.SettleTimeout, "a checkpoint has the version", func() error {
		if files := filesWith(t, source.Dir, secret); !strings.Contains(strings.Join(files, " "), "sent-") {
			return fmt.Errorf("it is in %q", files)
		}
		return nil
	})
	learner.Kill9(t)
	if _, err := client.MemberRemove(t.Context(), learner.ID); err != nil {
		t.Fatal(err)
	}
	mustRun(t, source, "history", "purge", "--prefix", "app/", "--yes", "--wait", "4m")
	if files := filesWith(t, source.Dir, secret); len(files) > 0 {
		t.Errorf("the purged version is in %q", files)
	}
}

// TestJoinKeepsLargeRecordsAndQuotas adds a member to an encrypted store.
func TestJoinKeepsLargeRecordsAndQuotas(t *testing.T) {
	onlyLong(t)
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(base64.StdEncoding.EncodeToString([]byte(randomText(32)))), 0o600); err != nil {
		t.Fatal(err)
	}
	c := harness.StartCluster(t, harness.ClusterConfig{Size: 1, Args: []string{"--encryption-key", "file://" + key, "--encrypt-data"}})
	source, client, secret := c.Members[0], c.Client(t), rand.Text()
	mustRun(t, source, "quota", "set", "app/", "--keys", "2")
	for _, name := range []string{"app/a", "app/a", "app/b"} {
		if _, err := client.Put(t.Context(), name, secret+randomText(20<<10)); err != nil {
			t.Fatal(err)
		}
	}
	joined := c.Add(t, true)
	c.StartWithin(t, joined, joinTimeout)
	c.Promote(t, joined)
	if _, err := c.Client(t, joined).Put(t.Context(), "app/c", "v"); err == nil || !strings.Contains(err.Error(), "holds 2 of at most 2 keys") {
		t.Errorf("a put beyond the quota: %v", err)
	}
	c.CheckSameData(t, c.Members...)
	if files := filesWith(t, joined.Dir, secret); len(files) > 0 {
		t.Errorf("plain text is in %q", files)
	}
}

// TestJoinAcrossReleases lets this release fetch the state from that of feature level 5, and the other way round.
func TestJoinAcrossReleases(t *testing.T) {
	onlyLong(t)
	old := harness.Level5Release().Server(t)
	c := harness.StartCluster(t, harness.ClusterConfig{Size: 1, Configure: func(place int, o *harness.Options) {
		if place == 0 || place == 3 {
			o.Binary = old
		}
	}})
	fillStore(t, c, 8<<20)
	for range 2 {
		m := c.Add(t, true)
		c.StartWithin(t, m, joinTimeout)
		c.Promote(t, m)
	}
	last := c.Add(t, true)
	c.Members[0].Stop(t) // it is no source now, and keeps the cluster at its level
	c.StartWithin(t, last, joinTimeout)
	c.Start(t, c.Members[0])
	c.Promote(t, last)
	c.CheckSameData(t, c.Members...)
}
