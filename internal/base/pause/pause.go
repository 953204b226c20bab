// Package pause detects when the whole process does not run: after SIGSTOP, in a frozen container or virtual machine,
// or when it gets no CPU. Code that times a disk or a peer subtracts these pauses, so that it does not blame them on
// the disk or the peer.
//
// Monitor.Run blocks only on its timer, so nothing but a pause can delay it; it logs from another goroutine. A Monitor
// remembers the last maxPauses pauses.
package pause

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	// interval is the time between two heartbeats of the process. A shorter one detects shorter pauses, but wakes an
	// idle process more often.
	interval = 100 * time.Millisecond
	// minPause is how late a heartbeat must be to count as a pause.
	minPause = interval
	// minLogged is the shortest pause that is logged.
	minLogged = time.Second
	// maxPauses is how many pauses are remembered (count).
	maxPauses = 64
)

// span is a time in which the process did not run.
type span struct{ from, to time.Time }

// Monitor records the pauses of the process. It is safe for concurrent use. A nil Monitor knows no pauses.
type Monitor struct {
	log *slog.Logger

	mu     sync.Mutex
	due    time.Time     // of the next sign of life; zero unless Run runs
	pauses []span        // the oldest first
	total  time.Duration // of all pauses that have ended
}

// NewMonitor returns a Monitor, which records pauses while Run runs.
func NewMonitor(log *slog.Logger) *Monitor { return &Monitor{log: log} }

// Run records and logs pauses until ctx is done.
func (m *Monitor) Run(ctx context.Context) error {
	var logging sync.WaitGroup
	defer logging.Wait()
	defer m.expect(time.Time{})
	busy := make(chan struct{}, 1) // holds a token while a line is written
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
		}
		took := m.beat(time.Now())
		timer.Reset(interval)
		if took < minLogged || len(busy) > 0 {
			continue
		}
		busy <- struct{}{}
		logging.Go(func() { // the log may be on a disk that does not respond
			m.log.Warn("this process was paused: "+
				"requests and connections may have timed out meanwhile, and another member may lead now",
				"took", took.Round(time.Millisecond).String(),
				"hint", "look for SIGSTOP, a debugger, a frozen container or virtual machine, swapping, or a CPU limit")
			<-busy
		})
	}
}

func (m *Monitor) expect(due time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.due = due
}

// beat records a heartbeat and returns the length of the pause that it ends, or 0.
func (m *Monitor) beat(now time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	ended := m.overdue(now)
	m.due = now.Add(interval)
	if ended.to.IsZero() {
		return 0
	}
	m.total += ended.to.Sub(ended.from)
	m.pauses = append(m.pauses[max(0, len(m.pauses)+1-maxPauses):], ended)
	return ended.to.Sub(ended.from)
}

// overdue returns the pause that Run has not recorded yet, or a zero span. After a pause, other goroutines may resume
// before Run does.
func (m *Monitor) overdue(now time.Time) span {
	if m.due.IsZero() || now.Sub(m.due) < minPause {
		return span{}
	}
	return span{m.due, now}
}

// Total returns how long the process has been paused since Run began.
func (m *Monitor) Total() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	ongoing := m.overdue(time.Now())
	return m.total + ongoing.to.Sub(ongoing.from)
}

// During returns how long the process was paused within the last d.
func (m *Monitor) During(d time.Duration) time.Duration {
	if m == nil || d < minPause {
		return 0
	}
	return m.during(d, time.Now())
}

func (m *Monitor) during(d time.Duration, now time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	since := now.Add(-d)
	overlap := func(s span) time.Duration {
		if !s.to.After(since) {
			return 0
		}
		return min(s.to.Sub(s.from), s.to.Sub(since))
	}
	total := overlap(m.overdue(now))
	for _, s := range m.pauses {
		total += overlap(s)
	}
	return min(total, d)
}

// Without returns d minus the time that the process was paused within the last d.
func (m *Monitor) Without(d time.Duration) time.Duration { return d - m.During(d) }
