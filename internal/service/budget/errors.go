package budget

import (
	"errors"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
)

// The errors of a budget wrap one of these.
var (
	// ErrBusy refuses a call because its connection has too many. Nothing was executed, so it can be repeated.
	ErrBusy = errors.New("keelson: too many requests")
	// ErrTooLarge refuses a response that can never fit.
	ErrTooLarge = errors.New("keelson: too large for the memory limit")
	// ErrStalled ends the call of a client that holds memory and has stopped reading or sending.
	ErrStalled = errors.New("keelson: the client has stalled")
)

func queueFullError(l Limit) error {
	return fmt.Errorf("%w: the queue under --memory-limit (%v) is full, and this one was not executed; "+
		"try again with fewer at once", ErrBusy, l)
}

func crowdedError(l Limit) error {
	return fmt.Errorf("%w: this connection has used up its memory for open streams and watchers under "+
		"--memory-limit (%v); close some, or raise the flag", ErrBusy, l)
}

func tooLargeError(l Limit, bytes int64) error {
	return fmt.Errorf("%w: this needs at least %s, and one request may use a quarter of --memory-limit (%v); "+
		"nothing was executed: ask for fewer keys at once, or raise the flag",
		ErrTooLarge, humanize.IBytes(uint64(bytes)), l)
}

func stalledError(pause time.Duration) error {
	return fmt.Errorf("%w: it held memory and moved no data for %v; try again", ErrStalled, pause)
}
