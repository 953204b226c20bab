package terminal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// Password prompts for a password without echoing it. If the input is not a terminal, it reads exactly one line and
// leaves the rest of the input for the command.
func (t Terminal) Password(ctx context.Context, prompt string) (string, error) {
	read := t.readLine
	if f, ok := t.In.(*os.File); ok && t.IsInteractive() {
		fd := int(f.Fd())
		state, err := term.GetState(fd)
		if err != nil {
			return "", fmt.Errorf("ask for the password: %w", err)
		}
		defer func() { _ = term.Restore(fd, state) }() // after an interrupt the echo is still off
		fmt.Fprint(t.Out, prompt)
		defer fmt.Fprintln(t.Out)
		read = func() ([]byte, error) { return term.ReadPassword(fd) }
	}
	var line []byte
	done := make(chan error, 1)
	go func() {
		var err error
		line, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil && !errors.Is(err, io.EOF) {
			return "", fmt.Errorf("read the password: %w", err)
		}
		return strings.TrimSuffix(string(line), "\r"), nil
	case <-ctx.Done():
		return "", errors.New("interrupted: nothing was changed")
	}
}

// readLine reads one byte at a time, so that it consumes nothing after the line break.
func (t Terminal) readLine() (line []byte, err error) {
	b := make([]byte, 1)
	for len(line) < maxAnswerBytes {
		if _, err := io.ReadFull(t.In, b); err != nil || b[0] == '\n' {
			return line, err
		}
		line = append(line, b[0])
	}
	return nil, fmt.Errorf("the first line of the input has more than %d bytes", maxAnswerBytes)
}
