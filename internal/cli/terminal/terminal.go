// Package terminal talks to an operator at a terminal: it asks for a confirmation, shows the progress of long work, and
// escapes what a terminal would interpret.
//
// The progress is shown by a goroutine that ends with the work. A question is read by one that may read on until the command ends.
package terminal

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// maxAnswerBytes bounds what is read from the terminal for one answer, in bytes.
const maxAnswerBytes = 1 << 10

// Terminal is the terminal on which the operator is asked for confirmation.
type Terminal struct {
	In  io.Reader
	Out io.Writer
}

// IsInteractive reports whether the input is a terminal.
func (t Terminal) IsInteractive() bool {
	f, ok := t.In.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Confirm prints question and returns nil if the operator types want. An interrupt ends it, although its goroutine reads on
// until the command ends.
func (t Terminal) Confirm(ctx context.Context, question, want string) error {
	if _, err := fmt.Fprint(t.Out, question); err != nil {
		return fmt.Errorf("ask: %w", err)
	}
	answer := make(chan error, 1)
	go func() { answer <- t.read(want) }()
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return errors.New("interrupted: nothing was changed")
	}
}

// read returns nil if the next line is want.
func (t Terminal) read(want string) error {
	typed, err := bufio.NewReader(io.LimitReader(t.In, maxAnswerBytes)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("read the answer: %w", err)
	}
	if strings.TrimSpace(typed) != want {
		return fmt.Errorf("nothing was changed: the answer is not %q", want)
	}
	return nil
}
