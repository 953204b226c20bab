package clitest

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

// Run runs a command line of a program that has the given commands.
func Run(t *testing.T, commands func() []*cobra.Command, line string) (code int, stdout, stderr string) {
	t.Helper()
	root := &cobra.Command{Use: cmdline.ProductName, SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(commands()...)
	return RunRoot(t, root, line)
}

// RunRoot runs a command line, which is split at spaces. Standard input is not a terminal.
func RunRoot(t *testing.T, root *cobra.Command, line string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs strings.Builder
	code = cmdline.Run(t.Context(), root, strings.Fields(line), strings.NewReader(""), &out, &errs)
	return code, out.String(), errs.String()
}

// Scenario is a sequence of command lines and their expected results.
type Scenario []struct {
	Line string
	Code int
	// Says is the expected output. If Code is not 0, it is a substring of standard error. If it ends with a line break,
	// it is the exact standard output, for output that programs read. Otherwise each line is a fact for CheckFacts.
	Says string
}

// Check runs the command lines against the server at addr.
func (s Scenario) Check(t *testing.T, commands func() []*cobra.Command, addr string) {
	t.Helper()
	for _, step := range s {
		code, out, errs := Run(t, commands, step.Line+" --endpoints "+addr)
		var ok bool
		switch {
		case code != cmdline.ExitOK:
			ok = out == "" && strings.Contains(errs, step.Says)
		case strings.HasSuffix(step.Says, "\n"):
			ok = errs == "" && out == step.Says
		default:
			ok = errs == "" && missingFact(out, strings.Split(step.Says, "\n")) == ""
		}
		if code != step.Code || !ok {
			t.Errorf("keelson %s: exit %d\n%s%s\nwant %d\n%s", step.Line, code, out, errs, step.Code, step.Says)
		}
	}
}
