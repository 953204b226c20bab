package sick

import (
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/test/harness"
)

const (
	// cpuPeriod and cpuQuota give a process 1% of a processor, in microseconds.
	cpuPeriod, cpuQuota = 100_000, 1_000
	// cgroupMemory is twice Keelson's memory limit, in bytes.
	cgroupMemory = 256 << 20
	// runawayLists is the number of lists of the whole stock that a client sends at once. They are twice cgroupMemory.
	runawayLists = 120
)

func starved(t *testing.T, m *machine) course {
	group := harness.NewCgroup(t, "cpu")
	group.Set(t, "cpu.cfs_period_us", cpuPeriod)
	group.Set(t, "cpu.cfs_quota_us", cpuQuota)
	return course{func() { group.Add(t, m.Proc()) }, func() { group.Release(t) }}
}

// shortOfMemory starts the member anew in its cgroup, because memory that a process already has would not be counted.
func shortOfMemory(t *testing.T, m *machine) course {
	group := harness.NewCgroup(t, "memory")
	group.Set(t, "memory.limit_in_bytes", cgroupMemory)
	m.restart(t, func() {})
	group.Add(t, m.Proc())
	m.cluster.WaitHealthy(t)

	runaway := m.cluster.Client(t, m.Member)
	var lists sync.WaitGroup
	return course{func() {
		ctx := harness.Ctx(t)
		for range runawayLists {
			lists.Go(func() { runaway.Get(ctx, stockPrefix, clientv3.WithPrefix()) })
		}
	}, func() {
		runaway.Close()
		lists.Wait()
		group.Release(t)
	}}
}
