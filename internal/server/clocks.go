package server

import (
	"context"
	"encoding/json"
	"time"

	"github.com/keelson-db/keelson/internal/base/ageclock"
	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
)

// clockSaveInterval is the time between two versions of the file with the readings of clocks. What a member has run
// since the last one does not count toward the age of data.
const clockSaveInterval = time.Minute

// openAgeClock returns the clock for retentions, which continues where the last run has left it. Without a record of
// that run, the time of the last write stands for it.
func (d *localState) openAgeClock() *ageclock.Clock {
	var readings []ageclock.Reading
	path := d.besideState(datadir.ClockFile)
	text, err := storage.ReadFile(d.env.plainFS, path)
	if err == nil && text != nil {
		err = json.Unmarshal(text, &readings)
	}
	if err != nil {
		d.env.Log.Warn("could not read what the clocks showed in the last run: the file is written again",
			"file", path, "error", err.Error())
		readings = nil
	}
	if written := d.machine.LatestTime(); len(readings) == 0 && written != 0 {
		readings = []ageclock.Reading{{Time: written}}
	}
	return ageclock.New(readings)
}

// watchClocks shows the clock for retentions this machine's time and that of new writes, which is the leader's or the
// database's, until the context is done.
func (s *Server) watchClocks(ctx context.Context) error {
	clock, seen := s.jobs.ageClock, s.data.machine.LatestTime()
	var saved time.Time
	for {
		clock.Observe(time.Now())
		if written := s.data.machine.LatestTime(); written != seen {
			clock.Observe(time.UnixMilli(written))
			seen = written
		}
		if time.Since(saved) >= clockSaveInterval {
			s.data.saveAgeClock(clock)
			saved = time.Now()
		}
		if !ctxtime.Sleep(ctx, ageclock.Interval) {
			return nil
		}
	}
}

// saveAgeClock records the readings for the next run. If that fails, the next run only keeps old data for longer, so
// the write bypasses the guard that would wait for space.
func (d *localState) saveAgeClock(clock *ageclock.Clock) {
	text, err := json.Marshal(clock.Readings())
	if err == nil {
		err = storage.ReplaceFile(d.env.plainFS, d.besideState(datadir.ClockFile), text)
	}
	if err != nil {
		d.env.Log.Debug("could not record what the clocks show", "error", err.Error())
	}
}

// tokenClocks returns the present time by each clock with which a server of this cluster may have stamped a token. The
// first is the one that this server uses. Servers that share a database do not know each other's clocks, so they use
// that of the database.
func (s *Server) tokenClocks() []time.Time {
	if ds, ok := s.backend.(*datastore); ok {
		return []time.Time{ds.database.Now(), time.Now()}
	}
	return append([]time.Time{time.Now()}, s.cluster.mesh.Clocks()...)
}
