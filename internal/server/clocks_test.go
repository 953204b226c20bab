package server

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
)

// TestRestartsWithAWrongClockAgeNothing starts with a clock that is a year ahead of the last write. The last start
// cannot rely on the time of a write, and needs the record of the one before.
func TestRestartsWithAWrongClockAgeNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		fixture := mustReplicaFixture(t, vfs.NewMem())
		if _, err := fixture.put(t.Context(), "k", "v"); err != nil {
			t.Fatal(err)
		}
		if err := fixture.stop(); err != nil {
			t.Fatal(err)
		}
		written := time.UnixMilli(fixture.data.machine.LatestTime())
		env := Env{FS: disk, plainFS: disk, Log: slog.New(slog.DiscardHandler)}
		d := &localState{config: &config.Config{DataDir: "data"}, env: env, machine: fixture.data.machine}
		if err := d.dir().Create(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(365 * 24 * time.Hour)
		start := func(why string) {
			clock := d.openAgeClock()
			clock.Observe(time.Now())
			d.saveAgeClock(clock)
			if now := clock.Now(time.Hour); !now.Equal(written) {
				t.Errorf("%s: the time is %v, want %v", why, now, written)
			}
		}
		start("without a record")
		if err := storage.WriteFile(disk, d.besideState(datadir.ClockFile), []byte("[{")); err != nil {
			t.Fatal(err)
		}
		start("with a damaged record")
		d.machine = new(state.Machine)
		start("with a record")
	})
}
