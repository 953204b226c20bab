package logging

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/base/notify"
)

const (
	// QueueBytes is the maximum size in bytes of the queue for one log output. Further lines are dropped and counted.
	QueueBytes = 4 << 20
	// logFlushTimeout is how long Run and Close wait for the last lines to be written.
	logFlushTimeout = 2 * time.Second
)

// ErrStuck is returned if an output does not accept the last lines within logFlushTimeout.
var ErrStuck = errors.New("the log output does not accept lines: the last ones are lost")

// Writer writes log lines to the outputs. Each output has its own queue, so that a blocked pipe does not delay the
// lines for a file. The lines of a failed write are lost.
type Writer struct {
	outputs []*logOutput
	format  string
	// interactive is true if all outputs are terminals and a person started this process from a shell.
	interactive bool
}

// IsInteractive reports whether a person reads the log: all outputs are terminals, and an interactive shell started this
// process.
func (w *Writer) IsInteractive() bool { return w.interactive }

// logOutput is one output with its queue.
type logOutput struct {
	name string
	file io.WriteCloser
	wake notify.Wakeup

	// writing holds a token while a goroutine writes to file, which may block forever. Only the goroutines of Run and
	// Close take it, never the caller of the logger. It is a channel and not a mutex, because testing/synctest detects
	// goroutines that wait for a channel.
	writing chan struct{}

	// mu guards the fields below. It is not held during a write, except before Run, when callers write.
	mu            sync.Mutex
	pending       []byte // whole lines
	spare         []byte // the buffer for the next pending lines; nil during a write
	async         bool   // Run was called: callers only append to pending
	closed        bool   // the output is closed
	dropped       uint64 // lines that did not fit into the queue
	reportedDrops uint64 // dropped lines that are mentioned in the output
}

func newLogOutput(name string, file io.WriteCloser) *logOutput {
	return &logOutput{name: name, file: file, wake: notify.NewWakeup(), writing: make(chan struct{}, 1)}
}

// write adds a line to every output.
func (w *Writer) write(line []byte) {
	for _, o := range w.outputs {
		o.add(line)
	}
}

func (o *logOutput) add(line []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.closed:
		o.dropped++
	case !o.async:
		_, _ = o.file.Write(line) // a log has no place to report its own failure
	case len(o.pending)+len(line) > QueueBytes:
		o.dropped++
	default:
		o.pending = append(o.pending, line...)
		o.wake.Wake()
	}
}

// Run writes the queued lines until the context is done, and then those that are left. It also returns if an output is
// blocked: the goroutine that writes to it cannot be stopped and is left behind.
func (w *Writer) Run(ctx context.Context) error {
	done := make(chan struct{}, len(w.outputs))
	for _, o := range w.outputs {
		o.mu.Lock()
		o.async = true
		o.mu.Unlock()
		go func() {
			o.drain(ctx, w.format)
			done <- struct{}{}
		}()
	}
	<-ctx.Done()
	waitAll(done, len(w.outputs))
	return nil
}

// waitAll waits for n signals within logFlushTimeout and reports whether all arrived.
func waitAll(done <-chan struct{}, n int) bool {
	timer := time.NewTimer(logFlushTimeout)
	defer timer.Stop()
	for range n {
		select {
		case <-done:
		case <-timer.C:
			return false
		}
	}
	return true
}

func (o *logOutput) drain(ctx context.Context, format string) {
	for {
		select {
		case <-o.wake:
			o.flush(format)
		case <-ctx.Done():
			o.flush(format)
			return
		}
	}
}

// flush writes all pending lines at once. If lines were dropped, it adds a line with their number.
func (o *logOutput) flush(format string) {
	o.writing <- struct{}{}
	defer func() { <-o.writing }()
	o.mu.Lock()
	lines, lost := o.pending, o.dropped-o.reportedDrops
	o.pending, o.spare = o.spare[:0], nil
	o.reportedDrops = o.dropped
	o.mu.Unlock()
	if lost > 0 {
		lines = appendDroppedLine(lines, format, lost)
	}
	if len(lines) > 0 {
		_, _ = o.file.Write(lines) // a log has no place to report its own failure
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.spare = lines[:0]
}

func appendDroppedLine(lines []byte, format string, lost uint64) []byte {
	r := slog.NewRecord(time.Now(), slog.LevelWarn, "log lines were dropped because the log output was too slow", 0)
	line, err := encode(format, r, []slog.Attr{slog.Uint64("dropped", lost)})
	if err != nil {
		return lines
	}
	defer line.Free()
	return append(lines, line.Bytes()...)
}

// Close writes the queued lines and closes the outputs. If an output does not accept its lines within logFlushTimeout,
// it stays open and Close returns ErrStuck.
func (w *Writer) Close() error {
	done := make(chan struct{}, len(w.outputs))
	errs := make([]error, len(w.outputs))
	for i, o := range w.outputs {
		go func() {
			errs[i] = o.close(w.format)
			done <- struct{}{}
		}()
	}
	if !waitAll(done, len(w.outputs)) {
		// errs is not read, because the goroutines of other outputs may still write to it.
		return fmt.Errorf("close log: %w", ErrStuck)
	}
	return errors.Join(errs...)
}

func (o *logOutput) close(format string) error {
	o.flush(format)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return nil
	}
	o.closed = true
	if err := o.file.Close(); err != nil {
		return fmt.Errorf("close log output %s: %w", o.name, err)
	}
	return nil
}
