package sqllog

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keelson-db/keelson/internal/testing/postgrestest"
)

// postgresSchema is a schema of its own in a server.
type postgresSchema struct {
	server *postgrestest.Server
	name   string
}

func (s postgresSchema) url() string { return s.server.URL("search_path", s.name) }

func (s postgresSchema) exec(t *testing.T, sql string) {
	t.Helper()
	s.server.Exec(t, "SET search_path = "+s.name+"; "+sql)
}

func (s postgresSchema) query(t *testing.T, sql string) string {
	t.Helper()
	return s.server.Exec(t, "SET search_path = "+s.name+"; "+sql)
}

func TestPostgres(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	var schemas atomic.Int32
	testLogs(t, func(*testing.T) testDatabase { return postgresSchema{server, fmt.Sprint("s", schemas.Add(1))} })
}

// TestClockIsCorrected sets the clock of this machine while it leads and while it does not.
func TestClockIsCorrected(t *testing.T) {
	t.Parallel()
	s := postgrestest.Start(t)
	for id := range uint64(2) {
		l := openImpatient(t, s.URL())
		for _, wrong := range []time.Duration{-24 * time.Hour, 24 * time.Hour} {
			l.clock.ahead = wrong
			if _, err := l.Campaign(t.Context(), id+1, time.Hour); err != nil {
				t.Fatal(err)
			}
			if off := time.Since(l.Now()).Abs(); off > time.Hour {
				t.Errorf("server %d: the clock was wrong by %v, and is still by %v", id+1, wrong, off)
			}
		}
	}
}
