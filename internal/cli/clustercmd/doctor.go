package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/service/doctor"
)

// defaultDoctorInterval is the time between the two samples of the members' metrics.
const defaultDoctorInterval = 5 * time.Second

func doctorCommand() *cobra.Command {
	var interval time.Duration
	var ignored []string
	c := &cobra.Command{
		Use:   "doctor",
		Short: "Say what is wrong with a running cluster, and what to do",
		Long: "Examine all members of a cluster and print what is wrong, how certain that is, what it means and what\n" +
			"to do. Nothing is changed. The exit code is 0 if there is no problem, 3 if there are warnings, and 4 if a\n" +
			"problem is critical.",
		Example: "  keelson doctor\n" +
			"  keelson doctor --endpoints 10.0.0.1:2379 -o json",
		Args: cmdline.ArgumentCount(0, 0),
	}
	cmdline.DurationVar(c.Flags(), &interval, "interval", defaultDoctorInterval,
		"how long to observe the members; a longer time finds rarer problems")
	c.Flags().StringSliceVar(&ignored, "ignore", nil, "IDs of findings that are intended, such as member-far-away")
	return cmdline.DiagnosticCommand(c, func(ctx context.Context, x *cmdline.Connection, _ []string) error {
		if interval <= 0 {
			return cmdline.UsageErrorf("--interval must be positive, for example 5s")
		}
		facts, err := gatherFacts(ctx, x, interval)
		if err != nil {
			return err
		}
		report := doctor.Diagnose(facts)
		report.Ignore(ignored)
		addFlags(report, connectionFlags(c.Flags()))
		if err := printDiagnosis(x.Out, report); err != nil {
			return err
		}
		switch report.Worst() {
		case doctor.Critical:
			return cmdline.WithExitCode(errors.New("the cluster has a critical problem"), cmdline.ExitCritical)
		case doctor.Warning:
			return cmdline.WithExitCode(errors.New("the cluster has problems"), cmdline.ExitProblems)
		}
		return nil
	})
}

func gatherFacts(ctx context.Context, x *cmdline.Connection, interval time.Duration) (*doctor.Facts, error) {
	if err := x.CheckReachable(); err != nil {
		return nil, err
	}
	security, err := x.Secure.TLSConfig()
	if err != nil {
		return nil, err
	}
	top := func(ctx context.Context, endpoint string) (*keelsonpb.TopResponse, error) {
		return topOf(ctx, x, endpoint)
	}
	o := doctor.Options{
		Client:   x.Client,
		Status:   x.StatusOf,
		Top:      top,
		TLS:      security,
		Interval: interval,
		Timeout:  x.Timeout,
	}
	for _, endpoint := range x.Endpoints {
		o.Endpoints = append(o.Endpoints, cmdline.URLOf(endpoint, security))
	}
	return doctor.Gather(ctx, o)
}

// topOf requests the load of one member.
func topOf(ctx context.Context, x *cmdline.Connection, endpoint string) (*keelsonpb.TopResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, x.Timeout)
	defer cancel()
	conn, err := x.Client.Dial(endpoint)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return keelsonpb.NewUsageClient(conn).Top(ctx, &keelsonpb.TopRequest{})
}

// connectionFlags returns the flags with which other commands reach the same cluster, as they were given. The
// password of --user is left out.
func connectionFlags(f *pflag.FlagSet) string {
	var text strings.Builder
	for _, name := range cmdline.EnvironmentFlags() {
		if !f.Changed(name) || name == "password" || strings.HasSuffix(name, "-timeout") {
			continue
		}
		value := strings.Trim(f.Lookup(name).Value.String(), "[]")
		if name == "user" {
			value, _, _ = strings.Cut(value, ":")
			value += ":PASSWORD"
		}
		fmt.Fprintf(&text, " --%s=%s", name, value)
	}
	return text.String()
}

// addFlags adds flags to the commands of this program in the findings.
func addFlags(r *doctor.Report, flags string) {
	for i := range r.Findings {
		parts := strings.Split(r.Findings[i].Command, " && ")
		for j, part := range parts {
			withoutCluster := strings.HasPrefix(part, cmdline.ProductName+" join ") ||
				strings.HasPrefix(part, cmdline.ProductName+" backup ")
			if strings.HasPrefix(part, cmdline.ProductName+" ") && !withoutCluster {
				parts[j] += flags
			}
		}
		r.Findings[i].Command = strings.Join(parts, " && ")
	}
}

// diagnosisWidth is the width of the text of a finding, in columns.
const diagnosisWidth = 100

func printDiagnosis(p *cmdline.Printer, r *doctor.Report) error {
	if p.IsJSON() {
		return p.JSON(r)
	}
	var b strings.Builder
	problems := 0
	for _, f := range r.Findings {
		if f.Severity != doctor.Note {
			problems++
		}
		fmt.Fprintf(&b, "%s: %s (%s)\n", strings.ToUpper(string(f.Severity)), f.ID, f.Certainty)
		writeWrapped(&b, f.Happened)
		writeWrapped(&b, "What it means: "+f.Meaning)
		writeWrapped(&b, "What to do: "+f.Advice)
		if f.Command != "" {
			fmt.Fprintf(&b, "\n      %s\n", strings.ReplaceAll(f.Command, " && ", " &&\n      "))
		}
		b.WriteString("\n")
	}
	if problems == 0 {
		b.WriteString("No problems found.\n")
	}
	writeWrapped(&b, "Checked: "+strings.Join(r.Checked, ", ")+".")
	for _, missing := range r.Unchecked {
		writeWrapped(&b, "Not checked: "+missing+".")
	}
	return p.Text(b.String())
}

// writeWrapped writes a paragraph with an indent.
func writeWrapped(b *strings.Builder, text string) {
	width := 0
	for _, word := range strings.Fields(text) {
		switch {
		case width == 0:
			b.WriteString("  ")
		case width+1+len(word) > diagnosisWidth:
			b.WriteString("\n  ")
			width = 0
		default:
			b.WriteString(" ")
			width++
		}
		b.WriteString(word)
		width += len(word)
	}
	b.WriteString("\n")
}
