package sick

import (
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"testing"
	"time"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/test/harness"
)

const (
	// leaseTTL is in seconds. keptLeases are renewed throughout, and leftLeases expire.
	leaseTTL, keptLeases, leftLeases = 3, 2, 1
	// maxRestarts is how often a member that exits is started again, as a service manager would.
	maxRestarts = 3
	// lookInterval is the time between two looks at a member that is expected back.
	lookInterval = 250 * time.Millisecond
)

// run runs a cell on a new cluster.
func run(t *testing.T, steps cell) result {
	c := startCluster(t, steps)
	var courses []course
	for i, s := range steps {
		courses = append(courses, s.prepare(t, c.machines[placeOf(i, s.role)]))
	}
	c.startLoad(t)
	leases := c.Leases(t, leaseTTL, keptLeases, leftLeases)
	r := result{Version: serverVersion(t), Date: time.Now().Format(time.DateOnly)}
	first, err := c.machines[0].claimBackup(t)
	must(t, err)

	for i, s := range steps {
		m := c.machines[placeOf(i, s.role)]
		m.assume(t, s.role)
		r.Steps = append(r.Steps, m.suffer(t, &r, s.sickness, courses[i]))
		if !r.check(returns, m.awaitReturn(t)) {
			m.Kill9(t) // the checkers would wait for it
			break
		}
		r.check(clientsWork, c.awaitCalm(t, 0, returnCalls).err())
	}

	r.check(dataIntact, complaintsOf(t, leases.Finish))
	r.check(dataIntact, complaintsOf(t, c.load.Finish))
	r.check(dataIntact, complaintsOf(t, func(t testing.TB) { c.CheckSameData(t, c.Running()...) }))
	if onKeelson() {
		r.check(backupRestores, c.machines[c.Leader(t).Index].checkBackup(t))
		r.check(backupRestores, c.restore(t, first))
	}
	return r
}

// placeOf returns the place of the member that falls sick in a step. Each step has another voter, so that the quorum
// depends on the one that has just returned.
func placeOf(step int, r role) int {
	if r == writer {
		return voters
	}
	return step % voters
}

// assume gives the member its role, and waits until the clients work.
func (m *machine) assume(t *testing.T, r role) {
	c := m.cluster
	switch r {
	case leader:
		c.MoveLeader(t, m.Member)
	case follower:
		if c.Leader(t) == m.Member {
			c.MoveLeader(t, m.others()[0].Member)
		}
	case writer:
		// A replica that has lagged leaves the backup to the voters for a minute.
		harness.Eventually(t, 3*harness.SettleTimeout, "the replica writes the backup", func() error {
			if backups := keelsonpb.BackupsOf(m.WaitStatus(t)); len(backups) != 1 || !backups[0].Writing {
				return fmt.Errorf("it reports %v", backups)
			}
			return nil
		})
	}
	if err := c.awaitCalm(t, 0, returnCalls).err(); err != nil {
		t.Fatalf("before the sickness: %v", err)
	}
}

// suffer makes the member sick, measures everything, and removes the cause.
func (m *machine) suffer(t *testing.T, r *result, s sickness, course course) figures {
	c := m.cluster
	first := c.load.Begun()
	course.inject()
	calm := c.awaitCalm(t, sickCalls(), settledCalls)

	f := figures{State: m.checkProbes(t, r, s)}
	if onKeelson() {
		f.Findings = m.checkDoctor(t, r, s)
		r.check(backupRestores, m.others()[0].checkBackup(t))
	}

	// What had settled must have stayed so during these checks.
	end := c.load.Begun()
	last := row{c.load.Attempts(t, calm.end-settledCalls, end), end}
	r.check(clientsWork, last.err())
	calls := c.load.Attempts(t, first, end)
	f.Failed, f.StillFailing, f.Gap = len(failures(calls)), last.percentFailed(), longestGap(calls)
	if course.cure != nil {
		course.cure()
	}
	return f
}

// awaitReturn waits until the member is what it was, and starts it again when it exits.
func (m *machine) awaitReturn(t *testing.T) error {
	look, limit := time.NewTicker(lookInterval), time.After(harness.SettleTimeout)
	defer look.Stop()
	for restarts := 0; ; {
		if m.Proc().Exited() {
			if restarts == maxRestarts {
				return fmt.Errorf("it exits at every start: %s", m.Log.Tail(1000))
			}
			restarts++
			m.cluster.Launch(t, m.Member)
		}
		err := m.checkWell(t)
		if err == nil {
			return nil
		}
		select {
		case <-look.C:
		case <-limit:
			return fmt.Errorf("%w; its log ends with: %s", err, m.Log.Tail(1500))
		}
	}
}

func serverVersion(t *testing.T) string {
	out := keelson(t, "--version").Out
	found := regexp.MustCompile(`(?mi)^` + string(harness.Target()) + ` Version: (\S+)$`).FindStringSubmatch(out)
	if found == nil {
		t.Fatalf("no version in %q", out)
	}
	return found[1]
}

// complaints collects what a checker of the harness reports, because on etcd that is an outcome and no failure of the
// test.
type complaints struct {
	testing.TB
	all []error
}

func (c *complaints) Error(args ...any) { c.Errorf("%s", fmt.Sprint(args...)) }

func (c *complaints) Errorf(format string, args ...any) {
	c.all = append(c.all, fmt.Errorf(format, args...))
}

func (c *complaints) Fatalf(format string, args ...any) {
	c.Errorf(format, args...)
	runtime.Goexit()
}

// complaintsOf runs a checker, in a goroutine that Fatalf can end.
func complaintsOf(t *testing.T, checker func(testing.TB)) error {
	c, done := &complaints{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		checker(c)
	}()
	<-done
	return errors.Join(c.all...)
}
