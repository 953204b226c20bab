package server

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/keelson-db/keelson/internal/base/pause"
)

// minLogStall is how long a write to the raft log takes before it counts as stalled, as one to the state does.
const minLogStall = 5 * time.Second

// diskStall returns how long a write to the state or the raft log has been stalled. A wait for space is no stall.
func (s *Server) diskStall() time.Duration {
	stall := s.data.engine.DiskStall()
	if s.cluster == nil || s.env.space.Blocked() {
		return stall
	}
	if wait := s.cluster.replica.LogWait(); wait >= minLogStall {
		return max(stall, wait)
	}
	return stall
}

// pausedSeconds returns the metric that shows a process which is starved of processor time.
func pausedSeconds(pauses *pause.Monitor) prometheus.Collector {
	opts := prometheus.CounterOpts{
		Name: "keelson_process_paused_seconds_total", Help: "Seconds for which the process did not run.",
	}
	return prometheus.NewCounterFunc(opts, func() float64 { return pauses.Total().Seconds() })
}
