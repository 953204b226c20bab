package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/test/harness"
)

// TestFoundersOfDifferentReleases starts the founders of a cluster at different times and with different releases. They
// compare their data all the time, and must end as one cluster without an alarm.
func TestFoundersOfDifferentReleases(t *testing.T) {
	t.Parallel()
	if !onKeelson() {
		t.Skip("it mixes releases of Keelson")
	}
	before, after := harness.Level4Release().Server(t), harness.Programs(t).Server
	for name, scenario := range map[string]func(f founders){
		"the third starts after an upgrade": func(f founders) {
			f.serve(before, 0, 1)
			f.serve(after, 0)
			f.serve(after, 1)
			f.serve(after, 2)
		},
		"the third is newer": func(f founders) {
			f.serve(before, 0, 1)
			f.serve(after, 2)
		},
		"the first is newer": func(f founders) {
			f.attempt(after, 0, "connection refused")
			f.serve(before, 1, 2)
		},
		"the third is older and is upgraded": func(f founders) {
			f.serve(after, 0, 1)
			f.attempt(before, 2, "start the first with the release of the second")
			f.serve(after, 2)
		},
		"a quorum needs both releases": func(f founders) {
			f.launch(before, 0)
			f.serve(after, 1)
			f.serve(after, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := harness.NewCluster(t, harness.ClusterConfig{Args: harness.FastElectionFlags()})
			f := founders{t, c}
			scenario(f)
			f.awaitComparison()
			alarms, err := c.Client(t).AlarmList(harness.Ctx(t))
			if err != nil || len(alarms.Alarms) > 0 || len(c.Running()) != len(c.Members) {
				t.Fatalf("%d members run, with the alarms %v: %v", len(c.Running()), alarms, err)
			}
			c.CheckSameData(t, c.Members...)
		})
	}
}

// founders starts the members of a new cluster.
type founders struct {
	t *testing.T
	c *harness.Cluster
}

// launch starts a member with a binary, after stopping it if it runs.
func (f founders) launch(binary string, i int) *harness.Member {
	m := f.c.Members[i]
	if slices.Contains(f.c.Running(), m) {
		m.Stop(f.t)
	}
	m.SetBinary(binary)
	m.SetArgs() // the same flags as before
	f.c.Launch(f.t, m)
	return m
}

// serve starts members, and waits until all that run serve and have compared their data.
func (f founders) serve(binary string, places ...int) {
	for _, i := range places {
		f.launch(binary, i)
	}
	f.c.WaitHealthy(f.t)
	f.awaitComparison()
}

// attempt starts a member that cannot serve, and waits until its log has a text.
func (f founders) attempt(binary string, i int, text string) {
	m := f.launch(binary, i)
	harness.Eventually(f.t, harness.SettleTimeout, "the log of "+m.Name, func() error {
		if !strings.Contains(m.Log.String(), text) {
			return fmt.Errorf("it lacks %q", text)
		}
		return nil
	})
}

// awaitComparison waits until the log has grown by a mark and the reports for it. Nothing else is written.
func (f founders) awaitComparison() {
	m := f.c.Running()[0]
	want := m.WaitStatus(f.t).RaftIndex + uint64(1+len(f.c.Members))
	harness.Eventually(f.t, harness.SettleTimeout, "a comparison", func() error {
		if index := m.WaitStatus(f.t).RaftIndex; index < want {
			return fmt.Errorf("the log ends at entry %d instead of %d", index, want)
		}
		return nil
	})
}
