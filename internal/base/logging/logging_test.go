package logging

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/slogtest"
	"testing/synctest"
	"time"
)

// memoryOutput is a log output that fails on request.
type memoryOutput struct {
	mu     sync.Mutex
	bytes  bytes.Buffer
	err    error
	closed bool
}

func (m *memoryOutput) Write(p []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err != nil {
		return 0, m.err
	}
	return m.bytes.Write(p)
}

func (m *memoryOutput) Close() error {
	m.closed = true
	return nil
}

func (m *memoryOutput) text() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.bytes.String()
}

// blockedOutput is a log output whose writes block until it is opened.
type blockedOutput struct {
	memoryOutput
	open chan struct{}
}

func (b *blockedOutput) Write(p []byte) (int, error) {
	<-b.open
	return b.memoryOutput.Write(p)
}

func logTo(format string, outputs ...io.WriteCloser) (*slog.Logger, *Writer) {
	w := &Writer{format: format}
	for _, o := range outputs {
		w.outputs = append(w.outputs, newLogOutput("test", o))
	}
	return slog.New(&handler{writer: w, level: slog.LevelDebug}), w
}

type panicking struct{}

func (panicking) String() string { panic("no words") }

func TestJSONLinesHaveEtcdsKeysInEtcdsOrder(t *testing.T) {
	out := &memoryOutput{}
	log, _ := logTo(FormatJSON, out)
	log.Warn("slow \"request\"\n", "took", 250*time.Millisecond, "error", errors.New("boom"), "n", -3, "ok", true, "key", "\x00\xff",
		"list", []string{"a", "b"}, "any", map[string]int{"x": 1}, "f", 1.5, "bad", panicking{}, "nothing", nil,
		slog.Group("g", "a", 1, slog.Group("h", "b", 2)))
	want := regexp.MustCompile(`^\{"level":"warn","ts":"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}(Z|[+-]\d{4})","caller":"logging/logging_test.go:\d+",` +
		`"msg":"slow \\"request\\"\\n","took":"250ms","error":"boom","n":-3,"ok":true,"key":"\\u0000\\ufffd",` +
		`"list":\["a","b"\],"any":\{"x":1\},"f":1.5,"bad":"!PANIC: no words","nothing":null,"g.a":1,"g.h.b":2\}` + "\n$")
	if got := out.text(); !want.MatchString(got) || !json.Valid([]byte(got)) {
		t.Errorf("line is %s", got)
	}
}

func TestConsoleLinesAlignTheirAttributes(t *testing.T) {
	out := &memoryOutput{}
	log, _ := logTo(FormatConsole, out)
	log = log.With("member", "m1").WithGroup("raft")
	log.Info("ready", "term", 3, "why", "two words")
	log.Error("the disk is full\r", "empty", "")
	lines := regexp.MustCompile(`(?m)^\d\d:\d\d:\d\d\.\d{3} `).ReplaceAllString(out.text(), "")
	want := `INFO ready member=m1 raft.term=3 raft.why="two words"` + "\n" +
		`ERROR the disk is full\r member=m1 raft.empty=""` + "\n"
	if lines = regexp.MustCompile(" +").ReplaceAllString(lines, " "); lines != want {
		t.Errorf("got\n%s\nwant\n%s", lines, want)
	}
}

func TestHandlerConformsToSlog(t *testing.T) {
	out := &memoryOutput{}
	_, w := logTo(FormatJSON, out)
	err := slogtest.TestHandler(&handler{writer: w, level: slog.LevelDebug}, func() []map[string]any {
		var results []map[string]any
		for line := range strings.Lines(out.text()) {
			var flat map[string]any
			if err := json.Unmarshal([]byte(line), &flat); err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			results = append(results, nest(flat))
		}
		return results
	})
	if err != nil {
		t.Error(err)
	}
}

// nest turns dotted names into maps and etcd's names into slog's.
func nest(flat map[string]any) map[string]any {
	root := map[string]any{}
	for name, value := range flat {
		level := root
		parts := strings.Split(name, ".")
		for _, part := range parts[:len(parts)-1] {
			if level[part] == nil {
				level[part] = map[string]any{}
			}
			level = level[part].(map[string]any)
		}
		level[parts[len(parts)-1]] = value
	}
	if ts, ok := root["ts"]; ok {
		root[slog.TimeKey] = ts
	}
	return root
}

func TestLevelsAndFilesAreAsConfigured(t *testing.T) {
	dir := t.TempDir()
	first, second := filepath.Join(dir, "1.log"), filepath.Join(dir, "2.log")
	if err := os.WriteFile(first, []byte("before\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for level, want := range map[string]string{"debug": "debug info warn error", "warn": "warn error", "fatal": "error", "panic": "error"} {
		_ = os.Remove(second)
		log, w, err := New(Options{Level: level, Outputs: []string{first, second}}, os.Stderr)
		if err != nil {
			t.Fatal(err)
		}
		log.Debug("x")
		log.Info("x")
		log.Warn("x")
		log.Error("x")
		if err := errors.Join(w.Close(), w.Close()); err != nil {
			t.Fatal(err)
		}
		data, _ := os.ReadFile(second)
		var levels []string
		for line := range strings.Lines(string(data)) {
			var fields struct{ Level string }
			if err := json.Unmarshal([]byte(line), &fields); err != nil {
				t.Fatal(err)
			}
			levels = append(levels, fields.Level)
		}
		if got := strings.Join(levels, " "); got != want {
			t.Errorf("%s lets through %s", level, got)
		}
	}
	data, _ := os.ReadFile(first)
	info, _ := os.Stat(second)
	if !strings.HasPrefix(string(data), "before\n{") || info.Mode().Perm() != 0o600 {
		t.Errorf("file was not appended to, or has mode %v", info.Mode())
	}
	if _, _, err := New(Options{Level: "info", Outputs: []string{dir}}, os.Stderr); err == nil {
		t.Error("a directory was opened as log file")
	}
}

func TestStderrIsWrittenThroughASecondDescriptor(t *testing.T) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	log, w, err := New(Options{Level: "info", Outputs: []string{"default"}}, writer)
	if err != nil {
		t.Fatal(err)
	}
	log.Info("hello")
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := writer.WriteString("still open\n"); err != nil {
		t.Errorf("closing the log closed stderr: %v", err)
	}
	_ = writer.Close()
	data, _ := io.ReadAll(reader)
	if got := string(data); !strings.HasPrefix(got, `{"level":"info"`) || !strings.HasSuffix(got, "}\nstill open\n") {
		t.Errorf("stderr got %s", got)
	}
}

func TestBlockedOutputDoesNotBlockCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck, file := &blockedOutput{open: make(chan struct{})}, &memoryOutput{}
		log, w := logTo(FormatJSON, stuck, file)
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- w.Run(ctx) }()
		synctest.Wait()
		line := strings.Repeat("x", 1<<20)
		const lines = 10
		for range lines {
			log.Info(line)
			synctest.Wait()
		}
		if got := strings.Count(file.text(), "\n"); got != lines {
			t.Errorf("the healthy output got %d of %d lines", got, lines)
		}
		// One line is inside the blocked write and three fit into the queue.
		if got := dropped(w); got != lines-4 {
			t.Errorf("%d lines were dropped", got)
		}
		begin := time.Now()
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		log.Info("after Run")
		if err := w.Close(); !errors.Is(err, ErrStuck) {
			t.Errorf("Close says %v", err)
		}
		if took := time.Since(begin); took > 2*logFlushTimeout {
			t.Errorf("stopping took %v", took)
		}
		close(stuck.open)
		synctest.Wait()
		if got := stuck.text(); !strings.Contains(got, `"dropped":6`) || !strings.Contains(got, "after Run") {
			t.Errorf("the output that moved again does not tell of the loss: ...%s", got[max(0, len(got)-300):])
		}
	})
}

func TestQueuedLinesAreWrittenInOrderAndAtTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &memoryOutput{}
		log, w := logTo(FormatJSON, out)
		log.Info("before")
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- w.Run(ctx) }()
		synctest.Wait()
		log.Info("during")
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		log.Info("after")
		if err := w.Close(); err != nil {
			t.Error(err)
		}
		log.Info("too late")
		var seen []string
		for line := range strings.Lines(out.text()) {
			var fields struct{ Msg string }
			if err := json.Unmarshal([]byte(line), &fields); err != nil {
				t.Fatal(err)
			}
			seen = append(seen, fields.Msg)
		}
		if got := strings.Join(seen, " "); got != "before during after" || dropped(w) != 1 || !out.closed {
			t.Errorf("written: %s; dropped %d; closed %v", got, dropped(w), out.closed)
		}
	})
}

func TestLogGoesOnAfterFailedWrite(t *testing.T) {
	out := &memoryOutput{err: errors.New("no space left on device")}
	log, _ := logTo(FormatJSON, out)
	log.Error("lost")
	out.err = nil
	log.Error("found")
	if !strings.Contains(out.text(), "found") {
		t.Errorf("output %s", out.text())
	}
}

func BenchmarkLogLine(b *testing.B) {
	log, _ := logTo(FormatJSON, discardOutput{})
	b.ReportAllocs()
	for b.Loop() {
		log.Info("applied entry", "index", 123456, "took", 3*time.Millisecond, "key", "/registry/pods/default/a")
	}
}

type discardOutput struct{}

func (discardOutput) Write(p []byte) (int, error) { return len(p), nil }
func (discardOutput) Close() error                { return nil }

// dropped returns the number of lines that the only output has dropped.
func dropped(w *Writer) uint64 {
	o := w.outputs[0]
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.dropped
}
