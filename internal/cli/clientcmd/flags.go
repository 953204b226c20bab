package clientcmd

import (
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/keelson-db/keelson/internal/base/units"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

// upstreamDialTimeout is etcdctl's default of --dial-timeout.
const upstreamDialTimeout = "2s"

// GlobalFlags adds the flags of a connection to c, and etcdctl's other global flags with etcdctl's defaults.
func GlobalFlags(c *cobra.Command, x *cmdline.Connection) {
	x.Flags(c)
	f := c.Flags()
	f.Lookup("output").Usage = "output format: simple, json, yaml, fields, table or protobuf"
	f.Bool("hex", false, "print keys and values as hexadecimal numbers")
	rare := pflag.NewFlagSet("", pflag.ContinueOnError) // "keelson etcdctl options" describes them
	rare.Bool("debug", false, "")
	rare.Bool("insecure-transport", true, "")
	rare.Bool("insecure-discovery", true, "")
	rare.StringP("discovery-srv", "d", "", "")
	rare.String("discovery-srv-name", "", "")
	rare.String("auth-jwt-token", "", "")
	cmdline.DurationVar(rare, new(time.Duration), "keepalive-time", 2*time.Second, "")
	cmdline.DurationVar(rare, new(time.Duration), "keepalive-timeout", 6*time.Second, "")
	for _, name := range []string{"max-request-bytes", "max-recv-bytes"} {
		rare.Int(name, 0, "")
		convertFlag(rare.Lookup(name), units.Size)
	}
	rare.VisitAll(func(one *pflag.Flag) { one.Hidden = true })
	f.AddFlagSet(rare)
}

// Leading finds the command on a command line that may begin with global flags. It returns the line with those flags
// rewritten as --name=value, so that cobra does not take a value for the command, and the command's name. If there is
// no command, or another flag precedes it, the line is unchanged and the name is empty.
func Leading(args []string) (line []string, name string) {
	c := new(cobra.Command)
	GlobalFlags(c, new(cmdline.Connection))
	f := c.Flags()
	f.SetInterspersed(false)
	f.SetOutput(io.Discard)
	err := f.ParseAll(args, func(flag *pflag.Flag, value string) error {
		line = append(line, "--"+flag.Name+"="+value)
		return nil
	})
	if err != nil || f.NArg() == 0 || f.ArgsLenAtDash() >= 0 {
		return args, ""
	}
	return append(line, f.Args()...), f.Arg(0)
}

// PrepareEtcdctl passes the KEELSON_* variables and the context to upstream's etcdctl. It leaves errors in the flags to
// etcdctl.
func PrepareEtcdctl(args []string) error {
	var x cmdline.Connection
	c := new(cobra.Command)
	GlobalFlags(c, &x)
	c.Flags().BoolP("help", "h", false, "")
	c.Flags().ParseErrorsAllowlist.UnknownFlags = true
	if err := c.Flags().Parse(args); err != nil || c.Flags().Changed("help") {
		return nil //nolint:nilerr // etcdctl explains its own flags
	}
	if err := cmdline.ApplyEnvironment(c, os.Getenv); err != nil {
		return err
	}
	return cmdline.ExportEnvironment(c)
}

// convertedValue wraps a numeric flag of upstream's so that it also accepts values such as 10m, 8MiB or 3,631.
type convertedValue struct {
	pflag.Value
	parse func(string) (int64, error)
}

func (v convertedValue) Set(text string) error {
	text, err := convert(text, v.parse)
	if err != nil {
		return err
	}
	return v.Value.Set(text)
}

func convertFlag(f *pflag.Flag, parse func(string) (int64, error)) {
	f.Value = convertedValue{f.Value, parse}
}

// convert rewrites a text as the bare number that upstream expects. A text that already is one stays unchanged.
func convert(text string, parse func(string) (int64, error)) (string, error) {
	if _, err := strconv.ParseInt(text, 0, 64); err == nil {
		return text, nil
	}
	n, err := parse(text)
	return strconv.FormatInt(n, 10), err
}

func seconds(text string) (int64, error) { return units.Count(text, time.Second) }

// acceptUnits lets the flags of one of upstream's commands accept our revisions and durations.
func acceptUnits(c *cobra.Command) {
	accept := func(f *pflag.Flag) {
		switch {
		case f.Name == "rev" || strings.HasSuffix(f.Name, "-rev"):
			convertFlag(f, units.Revision)
		case f.Name == "ttl":
			convertFlag(f, seconds)
		}
	}
	c.Flags().VisitAll(accept)
	c.PersistentFlags().VisitAll(accept)
}

// convertArguments rewrites, in place, the revision of "compaction" and the TTL of "lease grant" as bare numbers.
func convertArguments(c *cobra.Command, args []string) (err error) {
	switch {
	case len(args) != 1:
	case path(c) == "compaction":
		args[0], err = convert(args[0], units.Revision)
	case path(c) == "lease grant":
		args[0], err = convert(args[0], seconds)
		if err != nil {
			return cmdline.UsageErrorf("%w", err)
		}
	}
	return err
}
