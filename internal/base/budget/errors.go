package budget

import (
	"errors"
	"fmt"

	"github.com/dustin/go-humanize"
)

// The errors of a pool wrap one of these.
var (
	// ErrBusy refuses work of a client that has too much waiting already. Nothing of it was done, so it can be repeated.
	ErrBusy = errors.New("keelson: too many requests")
	// ErrTooLarge refuses work that can never fit.
	ErrTooLarge = errors.New("keelson: too large for the memory limit")
	// ErrStalled ends the call of a client that has held a share for StallTime without reading or sending.
	ErrStalled = errors.New("keelson: the client has stalled")
)

func (p *Pool) flag() string { return "--memory-limit (" + humanize.IBytes(uint64(p.plan.Limit)) + ")" }

func (p *Pool) busyError() error {
	return fmt.Errorf("%w: the queue for %s under %s is full, and this one was not executed; try again with fewer at once", ErrBusy, p.name, p.flag())
}

func (p *Pool) crowdedError() error {
	return fmt.Errorf("%w: the memory for open calls and watchers under %s is used up, and this one was not executed; try again with fewer at once", ErrBusy, p.flag())
}

func (p *Pool) tooLargeError(bytes int64) error {
	return fmt.Errorf("%w: this needs at least %s, and one request may use %s under %s; nothing was executed: ask for fewer keys at once, or raise the flag",
		ErrTooLarge, humanize.IBytes(uint64(bytes)), humanize.IBytes(uint64(p.Largest())), p.flag())
}

func (p *Pool) stalledError() error {
	return fmt.Errorf("%w: it moved no data for %v while others waited for the memory for %s under %s; try again", ErrStalled, StallTime, p.name, p.flag())
}
