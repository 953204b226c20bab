package maintenance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/storage"
)

// corruptRecord overwrites the record of one version of a key directly in the engine.
func (w *fixture) corruptRecord(key string, rev int64) {
	w.t.Helper()
	b := w.engine.NewBatch()
	defer b.Close()
	b.SetRecord(key, rev, 0, []byte("something else"))
	if err := w.engine.Commit(b); err != nil {
		w.t.Fatal(err)
	}
}

func (w *fixture) hasCorruptAlarm() bool { return w.machine.Raised(pb.AlarmType_CORRUPT) }

// runVerifier runs a ChecksumVerifier in virtual time while scenario runs the test.
func runVerifier(t *testing.T, every, compacted time.Duration, log io.Writer, scenario func(w *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		c := NewChecksumVerifier(ChecksumVerifierOptions{
			Interval: every, CompactedInterval: compacted, Machine: w.machine, Proposer: w, Logger: slog.New(slog.NewTextHandler(log, nil)),
		})
		w.puts(20)
		stop := startJob(t, c.Run)
		scenario(w)
		stop()
		w.close()
	})
}

func TestDamagedMemberOfThreeStopsWithoutAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		w.close()
		w.engine, w.machine = openMachine(t, membership.Member{ID: 2}, membership.Member{ID: 3})
		defer w.close()
		w.puts(20)
		w.corruptRecord("1", 6)
		err := NewChecksumVerifier(ChecksumVerifierOptions{
			Interval: time.Hour, Machine: w.machine, Proposer: w, Logger: slog.New(slog.DiscardHandler),
		}).Run(t.Context())
		if !errors.Is(err, ErrDiverged) || w.hasCorruptAlarm() {
			t.Errorf("the verifier ends with %v, and the alarms are %v", err, w.machine.Alarms())
		}
	})
}

func TestPeriodicVerificationRaisesCorruptAlarm(t *testing.T) {
	var log strings.Builder
	runVerifier(t, time.Hour, 0, &log, func(w *fixture) {
		time.Sleep(90 * time.Minute)
		if w.hasCorruptAlarm() {
			t.Error("sound data raised the alarm")
		}
		w.corruptRecord("1", 6)
		time.Sleep(time.Hour)
		if alarms := w.machine.Alarms(); len(alarms) != 1 || alarms[0].MemberID != 1 || alarms[0].Alarm != pb.AlarmType_CORRUPT {
			t.Errorf("the alarms are %v", alarms)
		}
	})
	if text := log.String(); !strings.Contains(text, "damaged") || !strings.Contains(text, `\"1\"`) || !strings.Contains(text, "restore") {
		t.Errorf("the log names neither key nor way out: %s", text)
	}
}

func TestCorruptAlarmIsRetried(t *testing.T) {
	runVerifier(t, time.Minute, 0, io.Discard, func(w *fixture) {
		w.corruptRecord("1", 6)
		w.setProposeErr(context.DeadlineExceeded)
		time.Sleep(5 * time.Minute)
		w.setProposeErr(nil)
		time.Sleep(5 * time.Second)
		if !w.hasCorruptAlarm() {
			t.Error("the alarm is not raised")
		}
	})
}

func TestVerificationAfterCompactionCoversCompactedRevisions(t *testing.T) {
	runVerifier(t, 0, time.Minute, io.Discard, func(w *fixture) {
		gc := startJob(w.t, w.newRevisionGC().Run)
		w.corruptRecord("2", 19) // a live key, below the coming compaction
		w.corruptRecord("1", 21) // above it
		time.Sleep(10 * time.Minute)
		if w.hasCorruptAlarm() {
			t.Error("it looked without a compaction")
		}
		w.apply(&pb.CompactionRequest{Revision: 18})
		time.Sleep(2 * time.Minute)
		if w.hasCorruptAlarm() {
			t.Error("it looked above the compaction")
		}
		w.apply(&pb.CompactionRequest{Revision: 20})
		time.Sleep(2 * time.Minute)
		if !w.hasCorruptAlarm() {
			t.Error("the damage below the compaction was not found")
		}
		gc()
	})
}

func TestVerifyAllReportsDamageWithHint(t *testing.T) {
	w := newFixture(t)
	w.puts(20)
	log := slog.New(slog.DiscardHandler)
	if err := VerifyAll(t.Context(), w.machine.KV(), log); err != nil {
		t.Fatal(err)
	}
	w.corruptRecord("1", 6)
	err := VerifyAll(t.Context(), w.machine.KV(), log)
	if err == nil || !strings.Contains(err.Error(), `"1"`) || !strings.Contains(err.Error(), "restore") {
		t.Errorf("the start goes on with %v", err)
	}
	w.close()
}

// TestFlippedByteInTableIsDetected damages a table file. The engine verifies the checksum of each block that
// it reads, so any read detects the damage, and the member then stops. It never returns data from such a
// block.
func TestFlippedByteInTableIsDetected(t *testing.T) {
	fs := vfs.NewMem()
	open := func() (*storage.Engine, error) { return storage.Open(storage.Options{FS: fs, Dir: "state"}) }
	e, err := open()
	if err != nil {
		t.Fatal(err)
	}
	if err := state.Create(e, state.InitialState{Origin: state.Position{Index: 1, Term: 1}, Cluster: 1, Local: 1}); err != nil {
		t.Fatal(err)
	}
	m, err := state.Open(e, mvcc.Options{HistoryBytes: 1, HistoryEvents: 1})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 500 {
		apply(t, m, &pb.PutRequest{Key: fmt.Appendf(nil, "key-%d", i%10), Value: fmt.Appendf(nil, "value %d", i)})
	}
	const unique = "QWZXJVKPYG" // repeats nothing, so that a compressed table has it unchanged
	apply(t, m, &pb.PutRequest{Key: []byte("key"), Value: []byte(unique)})
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	flipByte(t, fs, unique)
	if e, err = open(); err != nil {
		return // the damage was detected while opening
	}
	if m, err = state.Open(e, mvcc.Options{}); err == nil {
		err = VerifyAll(t.Context(), m.KV(), slog.New(slog.DiscardHandler))
	}
	if err == nil {
		t.Error("nobody noticed")
	}
	if e.Err() == nil {
		t.Errorf("the engine goes on after %v", err)
	}
	_ = e.Close()
}

// flipByte changes a byte in the first table file that contains the text.
func flipByte(t *testing.T, fs vfs.FS, text string) {
	t.Helper()
	names, err := fs.List("state")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		path := "state/" + name
		f, err := fs.Open(path)
		if err != nil || !strings.HasSuffix(name, ".sst") {
			continue
		}
		all, err := io.ReadAll(f)
		_ = f.Close()
		at := strings.Index(string(all), text)
		if err != nil || at < 0 {
			continue
		}
		all[at] ^= 1
		changed, err := fs.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := changed.Write(all); err != nil {
			t.Fatal(err)
		}
		if err := changed.Close(); err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Fatalf("no table of %v holds %q", names, text)
}
