package catchup

import (
	"fmt"
	"time"
)

// estimateWindow is how far back an Estimator looks.
const estimateWindow = 15 * time.Second

// Phase is what a member that is catching up does.
type Phase string

// The phases that a member reports.
const (
	Fetching  Phase = "fetching"  // it receives a snapshot
	Replaying Phase = "replaying" // it applies the log
)

// Status is how far a member is from having caught up.
type Status struct {
	Phase Phase `json:"phase"`
	// Left is what remains of the phase: bytes of the snapshot, or entries of the log.
	Left uint64 `json:"left"`
	// SecondsLeft is how long the phase will take at the recent rate. It is 0 if Left is not shrinking.
	SecondsLeft int64 `json:"seconds_left,omitempty"`
	// MissingBytes is how much more disk space the member needs before it can fetch the snapshot.
	MissingBytes int64 `json:"missing_bytes,omitempty"`
	// Outpaced says that the cluster writes faster than the member follows.
	Outpaced bool `json:"outpaced,omitempty"`
}

// TimeLeft returns SecondsLeft in words.
func (s Status) TimeLeft() string {
	if s.SecondsLeft == 0 {
		return "no estimate, as it is not gaining"
	}
	return fmt.Sprintf("about %v left", time.Duration(s.SecondsLeft)*time.Second)
}

// Estimator estimates when a remainder reaches zero. It uses the rate at which the remainder shrinks, so what the cluster
// writes meanwhile counts.
type Estimator struct {
	Phase   Phase
	samples []sample // oldest first
}

type sample struct {
	left uint64
	at   time.Time
}

// Observe records what is left now.
func (e *Estimator) Observe(now time.Time, left uint64) Status {
	e.samples = append(e.samples, sample{left, now})
	for len(e.samples) > 2 && now.Sub(e.samples[0].at) > estimateWindow {
		e.samples = e.samples[1:]
	}
	s, first := Status{Phase: e.Phase, Left: left}, e.samples[0]
	if first.left > left {
		s.SecondsLeft = max(1, int64(0.5+now.Sub(first.at).Seconds()*float64(left)/float64(first.left-left)))
	}
	return s
}
