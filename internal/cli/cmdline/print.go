package cmdline

import (
	"encoding/json"
	"fmt"
	"io"
	"sync"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/terminal"
	"github.com/keelson-db/keelson/internal/migrate/etcdimport"
)

// Printer prints the results of a command: text for people, or one JSON object per result and line.
type Printer struct {
	w         io.Writer
	json      bool // also for YAML, which has the same fields
	yaml      bool
	documents int // number of YAML documents printed so far
}

// TextPrinter returns a printer for people.
func TextPrinter(w io.Writer) *Printer { return &Printer{w: w} }

// PrinterFor returns the printer for an output format.
func PrinterFor(c *cobra.Command, format string) (*Printer, error) {
	if format != "simple" && format != "json" && format != "yaml" {
		return nil, UsageErrorf("unknown output format %q: use simple, json or yaml", format)
	}
	w := terminal.Escaping(c.OutOrStdout()) // keys, values and names come from other users
	return &Printer{w: w, json: format != "simple", yaml: format == "yaml"}, nil
}

// IsJSON reports whether the output is for programs. Otherwise a command prints text, and may show its progress.
func (p *Printer) IsJSON() bool { return p.json }

// Text prints text as it is.
func (p *Printer) Text(text string) error {
	if _, err := io.WriteString(p.w, text); err != nil {
		return fmt.Errorf("print: %w", err)
	}
	return nil
}

// Control sends the command's own escape sequences to the terminal.
func (p *Printer) Control(sequences string) error {
	return TextPrinter(terminal.Raw(p.w)).Text(sequences)
}

// JSON prints an object in one line, or as a YAML document if that is the format.
func (p *Printer) JSON(v any) error {
	if p.yaml {
		value, err := json.Marshal(v)
		if err != nil {
			return fmt.Errorf("print: %w", err)
		}
		return p.printYAML(value)
	}
	enc := json.NewEncoder(p.w)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return fmt.Errorf("print: %w", err)
	}
	return nil
}

// Result prints a sentence for people, or an object with the same facts for machines.
func (p *Printer) Result(text string, facts any) error {
	if p.json {
		return p.JSON(facts)
	}
	return p.Text(text + "\n")
}

// FormatFlag adds --output and its alias --write-out, which is etcdctl's name for it.
func FormatFlag(c *cobra.Command, format *string) {
	for name, short := range map[string]string{"output": "o", "write-out": "w"} {
		c.Flags().StringVarP(format, name, short, "simple", "output format: simple, json or yaml")
		CompleteFlag(c, name, "simple", "json", "yaml")
	}
	c.Flags().Lookup("write-out").Usage = "alias of --output, for users of etcdctl"
}

// PrintingCommand turns c into a command that needs no server. It adds the output flags, and the command calls act.
func PrintingCommand(c *cobra.Command, act func(out *Printer, args []string) error) *cobra.Command {
	var format string
	FormatFlag(c, &format)
	c.RunE = func(c *cobra.Command, args []string) error {
		out, err := PrinterFor(c, format)
		if err != nil {
			return err
		}
		return act(out, args)
	}
	return c
}

// StartProgress returns a progress counter and, unless the output is for programs, shows it on standard error. Calling
// ended stops the display; it may be called more than once.
func StartProgress(c *cobra.Command, out *Printer) (p *etcdimport.Progress, ended func()) {
	p = new(etcdimport.Progress)
	if out.IsJSON() {
		return p, func() {}
	}
	return p, sync.OnceFunc(terminal.ShowProgress(c.ErrOrStderr(), p.Share))
}
