package clientcmd

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

// runAsYAML runs the command with JSON output and converts that. It needs another process, because upstream's code
// prints to the standard output of its process and may end it at any moment.
func (v *invocation) runAsYAML(c *cobra.Command) error {
	out, err := cmdline.PrinterFor(c, v.Format)
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program's file: %w", err)
	}
	// The added flag goes last, so that it overrides the user's format, but before a "--", which ends the flags.
	end := len(v.args)
	if dash := c.ArgsLenAtDash(); dash >= 0 {
		end -= c.Flags().NArg() - dash + 1
	}
	args := slices.Insert(slices.Clone(v.args), end, "--output=json")
	child := exec.CommandContext(c.Context(), self, args...) //nolint:gosec // this program
	child.Args[0] = cmdline.ProductName
	child.Stdin, child.Stderr = os.Stdin, os.Stderr
	child.Cancel = func() error { return child.Process.Signal(syscall.SIGTERM) } // lets "lock" release its lock
	lines, err := child.StdoutPipe()
	if err != nil {
		return err
	}
	if err := child.Start(); err != nil {
		return err
	}
	if err := convertLines(out, lines, path(c)); err != nil {
		return errors.Join(err, child.Process.Kill())
	}
	err = child.Wait()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		os.Exit(max(failed.ExitCode(), cmdline.ExitError)) // it has printed its error
	}
	return err
}

// convertLines prints each line of JSON as YAML, and other lines as they are.
func convertLines(out *cmdline.Printer, in io.Reader, command string) error {
	for r := bufio.NewReader(in); ; {
		line, readErr := r.ReadBytes('\n')
		var err error
		switch {
		case !json.Valid(line) || line[0] != '{' && line[0] != '[':
			err = out.Text(string(line))
		case command == "lock" && !bytes.HasPrefix(line, []byte(`{"header":`)): // from the program that it runs
			err = out.Text(string(line))
		case command == "get":
			err = printKeys(out, line)
		default:
			err = out.JSON(readable("", line))
		}
		if err != nil || errors.Is(readErr, io.EOF) {
			return err
		}
		if readErr != nil {
			return readErr
		}
	}
}
