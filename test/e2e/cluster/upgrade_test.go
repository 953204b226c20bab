package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/test/harness"
)

// TestRollingUpgrade replaces the last release by the present build under load, one member at a time on its data
// directory. Before the last member is replaced, the others go back to the release, also one at a time. This always has
// to work: the cluster uses the features of a new release only when every member runs it.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	if !onKeelson() {
		t.Skip("it upgrades Keelson")
	}
	upgradeFrom(t, harness.LastRelease(t))
}

func TestRollingUpgradeFromLevel5(t *testing.T) {
	t.Parallel()
	if !onKeelson() || !*long {
		t.Skip("it builds another release of Keelson: run it with -long")
	}
	upgradeFrom(t, harness.Level5Release().Server(t))
}

func upgradeFrom(t *testing.T, before string) {
	t.Helper()
	after := harness.Programs(t).Server
	c := harness.StartCluster(t, harness.ClusterConfig{
		Args: harness.FastElectionFlags(), Configure: func(_ int, o *harness.Options) { o.Binary = before },
	})
	load := c.Load(t)
	load.WaitCalls(t, someCalls)
	_, err := os.Stat(filepath.Join(c.Members[0].Dir, "state"))
	flat := err == nil
	replace := func(m *harness.Member, binary string) {
		m.Stop(t)
		m.SetBinary(binary)
		if flat && binary == before {
			wantRefusal(t, before, m.Dir)
			if r := keelson(t, "revert-layout --data-dir "+m.Dir); r.Code != 0 {
				t.Fatalf("revert-layout: %s%s", r.Out, r.Err)
			}
		}
		m.SetArgs() // the same flags as before
		c.Start(t, m)
		c.WaitHealthy(t)
		load.WaitCalls(t, someCalls)
	}
	for i := range rounds(1, 9) {
		last := c.Members[i%len(c.Members)]
		others := slices.DeleteFunc(slices.Clone(c.Members), func(m *harness.Member) bool { return m == last })
		for _, m := range others {
			replace(m, after)
		}
		waitVersions(t, c, map[string]int{buildVersion(t, before): 1, buildVersion(t, after): 2})
		for _, m := range others {
			replace(m, before)
		}
	}
	for _, m := range c.Members {
		replace(m, after)
	}
	waitVersions(t, c, map[string]int{buildVersion(t, after): 3})
	load.Finish(t)
	c.CheckSameData(t, c.Members...)
}

// TestLevel2ReleaseRefusesTheLayout starts the oldest release on a directory of the present build. It has another protocol between
// members, so there is no rolling upgrade from it.
func TestLevel2ReleaseRefusesTheLayout(t *testing.T) {
	t.Parallel()
	if !onKeelson() || !*long {
		t.Skip("it builds another release of Keelson: run it with -long")
	}
	n := harness.Start(t, harness.Options{})
	n.Stop(t)
	wantRefusal(t, harness.Level2Release().Server(t), n.Dir)
}

// wantRefusal checks that a release with the flat layout does not start on a data directory.
func wantRefusal(t *testing.T, release, dir string) {
	t.Helper()
	n := harness.New(t, harness.Options{Binary: release, Dir: dir})
	n.Launch(t)
	if code, err := n.Proc().Wait(harness.SettleTimeout); err != nil || code == 0 {
		t.Fatalf("the release runs on the present layout, or ended with code %d: %v", code, err)
	}
}

// buildVersion returns Keelson's version of a binary.
func buildVersion(t *testing.T, binary string) string {
	t.Helper()
	r := harness.Run(t, harness.CallTimeout, t.TempDir(), nil, binary, "--version")
	found := regexp.MustCompile(`(?m)^Keelson Version: (\S+)$`).FindStringSubmatch(r.Out)
	if found == nil {
		t.Fatalf("%s --version prints %q %q", binary, r.Out, r.Err)
	}
	return found[1]
}

// waitVersions waits until the member list has the given number of members of each version.
func waitVersions(t *testing.T, c *harness.Cluster, want map[string]int) {
	t.Helper()
	harness.Eventually(t, harness.SettleTimeout, "the versions in the member list", func() error {
		r := keelson(t, "member list --endpoints "+strings.Join(c.Endpoints(), ","))
		got := map[string]int{}
		for _, word := range strings.Fields(r.Out) {
			if want[word] > 0 {
				got[word]++
			}
		}
		for version, members := range want {
			if got[version] != members {
				return fmt.Errorf("%d members have version %s, want %d:\n%s%s", got[version], version, members, r.Out, r.Err)
			}
		}
		return nil
	})
}
