package logging

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestLogRotation writes more lines than fit into one file, in one batch. None may be lost.
func TestLogRotation(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.log")
	o := Options{Level: "info", Outputs: []string{file}, Rotation: &Rotation{MaxSize: 1, MaxBackups: 2, LocalTime: true}}
	log, w, err := New(o, os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	const lines = 2500        // one and a half files
	w.outputs[0].async = true // as while Run runs: lines gather and are written together
	for i := range lines {
		log.Info("a line that is long enough for the file to fill", "number", i, "padding", strings.Repeat("x", 500))
	}
	if err := w.Close(); err != nil || dropped(w) != 0 {
		t.Fatalf("%v, %d lines dropped", err, dropped(w))
	}
	files, err := filepath.Glob(filepath.Join(filepath.Dir(file), "server*.log"))
	if err != nil || len(files) != 2 {
		t.Fatalf("files %q, %v", files, err)
	}
	total := 0
	for _, f := range files {
		data, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		if len(data) > 1<<20 || data[0] != '{' || data[len(data)-1] != '\n' {
			t.Errorf("%s has %d bytes, or begins or ends inside a line", f, len(data))
		}
		total += strings.Count(string(data), "\n")
		if info, err := os.Stat(f); err != nil || info.Mode().Perm() != logFileMode {
			t.Error(f, info.Mode(), err)
		}
	}
	if total != lines {
		t.Errorf("%d of %d lines are left", total, lines)
	}
	o.Outputs = []string{t.TempDir()}
	if _, _, err := New(o, os.Stderr); err == nil {
		t.Error("a directory became a log file")
	}
}

// TestLogRotationLimitsDoNotOverflow uses sizes and ages that would overflow in bytes and nanoseconds.
func TestLogRotationLimitsDoNotOverflow(t *testing.T) {
	o := Options{Level: "info", Outputs: []string{filepath.Join(t.TempDir(), "server.log")}, Rotation: &Rotation{MaxSize: math.MaxInt, MaxAge: math.MaxInt}}
	log, w, err := New(o, os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	log.Info("a line")
	if err := w.Close(); err != nil {
		t.Error(err)
	}
	if text, err := os.ReadFile(o.Outputs[0]); err != nil || !strings.Contains(string(text), "a line") {
		t.Errorf("the file has %q, %v", text, err)
	}
	if time.Duration(maxRotationAge)*24*time.Hour < 0 || int64(maxRotationSize)<<20 < 0 {
		t.Error("the bounds are too large themselves")
	}
}
