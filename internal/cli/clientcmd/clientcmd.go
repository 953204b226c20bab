// Package clientcmd runs the commands of upstream's etcdctl (get, put, lease, lock and so on) as keelson commands.
//
// Upstream's code carries them out and prints their results. This package gives them the flags, variables, contexts and
// units of all other commands, and adds "get --at", conditions and a lifetime for "put", and YAML output. As with
// package etcdctl, a process can run only one of these commands, and the command may exit the process.
package clientcmd

import (
	"cmp"
	"errors"
	"os"
	"os/signal"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/etcdctl/v3/ctlv3/command"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

// upstreamCommands returns the constructors of etcdctl's commands by name.
func upstreamCommands() map[string]func() *cobra.Command {
	return map[string]func() *cobra.Command{
		"alarm":       command.NewAlarmCommand,
		"auth":        command.NewAuthCommand,
		"check":       command.NewCheckCommand,
		"compact":     command.NewCompactionCommand,
		"compaction":  command.NewCompactionCommand,
		"defrag":      command.NewDefragCommand,
		"del":         command.NewDelCommand,
		"downgrade":   command.NewDowngradeCommand,
		"elect":       command.NewElectCommand,
		"endpoint":    command.NewEndpointCommand,
		"get":         command.NewGetCommand,
		"lease":       command.NewLeaseCommand,
		"lock":        command.NewLockCommand,
		"make-mirror": command.NewMakeMirrorCommand,
		"put":         command.NewPutCommand,
		"role":        command.NewRoleCommand,
		"snapshot":    command.NewSnapshotCommand,
		"txn":         command.NewTxnCommand,
		"user":        command.NewUserCommand,
		"watch":       command.NewWatchCommand,
	}
}

// Command returns a keelson command that runs etcdctl's command named word. It builds upstream's command only when it
// is used, because upstream's constructors bind their flags to package variables.
func Command(word, short string) *cobra.Command {
	c := &cobra.Command{Use: word, Short: short, DisableFlagParsing: true}
	c.RunE = func(c *cobra.Command, args []string) error { return execute(c, append([]string{word}, args...)) }
	c.SetHelpFunc(func(c *cobra.Command, _ []string) {
		_ = execute(c, []string{word, "--help"}) // printing the help does not fail
	})
	c.ValidArgsFunction = func(c *cobra.Command, args []string, last string) ([]string, cobra.ShellCompDirective) {
		request := slices.Concat([]string{CompletionRequest(), word}, args, []string{last})
		if err := execute(c, request); err == nil {
			os.Exit(0) // upstream's command has printed the completions
		}
		return nil, cobra.ShellCompDirectiveError
	}
	return c
}

// CompletionRequest returns the hidden cobra command with which the shell requests completions: with or without
// descriptions.
func CompletionRequest() string {
	if len(os.Args) > 1 && os.Args[1] == cobra.ShellCompNoDescRequestCmd {
		return cobra.ShellCompNoDescRequestCmd
	}
	return cobra.ShellCompRequestCmd
}

// invocation is one run of a command.
type invocation struct {
	cmdline.Connection
	args []string // the whole command line
	at   string   // the --at flag of get
	put  putOptions
}

// execute runs a command line in a new command tree, which contains only the upstream command that outer stands for.
func execute(outer *cobra.Command, args []string) error {
	v := &invocation{args: args}
	root := &cobra.Command{Use: outer.Root().Name(), SilenceErrors: true, SilenceUsage: true}
	GlobalFlags(root, &v.Connection)
	root.PersistentFlags().AddFlagSet(root.Flags())
	c := upstreamCommands()[outer.Name()]()
	if c.Name() != outer.Name() {
		c.Aliases = []string{outer.Name()}
	}
	root.AddCommand(c)
	v.adopt(c)
	root.SetIn(outer.InOrStdin())
	root.SetOut(outer.OutOrStdout())
	root.SetErr(outer.ErrOrStderr())
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return plainFailure(outer.FlagErrorFunc()(c, err))
	})
	root.SetArgs(args)
	cobra.EnablePrefixMatching = true // "lease gr" is "lease grant"
	defer func() { cobra.EnablePrefixMatching = false }()
	return root.ExecuteContext(cmp.Or(outer.Context(), outer.Root().Context()))
}

// plainFailure gives an error the exit code 1. It is for usage errors on which etcdctl exits with 1 instead of 128.
func plainFailure(err error) error {
	if err == nil {
		return nil
	}
	return cmdline.WithExitCode(err, cmdline.ExitError)
}

// adopt makes one of upstream's commands, and its subcommands, behave like keelson's own.
func (v *invocation) adopt(c *cobra.Command) {
	c.GroupID = ""
	c.Long = strings.ReplaceAll(c.Long, "etcdctl ", c.Root().Name()+" ")
	c.Example = strings.ReplaceAll(c.Example, "etcdctl ", c.Root().Name()+" ")
	c.DisableFlagsInUseLine = strings.Contains(c.Use, "[options]")
	acceptUnits(c)
	for _, sub := range c.Commands() {
		v.adopt(sub)
	}
	upstream := c.Run
	c.Run = nil
	if upstream == nil { // the command only groups subcommands
		c.Args = func(c *cobra.Command, args []string) error {
			return plainFailure(cmdline.RejectUnknownCommand(c, args))
		}
		c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
		return
	}
	switch path(c) {
	case "get":
		c.Flags().StringVar(&v.at, "at", "",
			"get the keys as they were at a time, such as '2026-12-25 18:00', or 10m or 7d before now")
	case "put":
		v.put.flags(c)
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if v.Format == "yaml" {
			return v.runAsYAML(c)
		}
		if err := convertArguments(c, args); err != nil {
			return err
		}
		if err := v.connect(c); err != nil {
			return err
		}
		switch {
		case c.Flags().Changed("at"):
			return v.withClient(c, args, v.getAt)
		case path(c) == "put" && v.put.given(c):
			return v.withClient(c, args, v.putIf)
		}
		if err := v.handOver(c); err != nil {
			return err
		}
		upstream(c, args)
		return nil
	}
}

// path returns the words of a command after the program's name.
func path(c *cobra.Command) string { return strings.TrimPrefix(c.CommandPath(), c.Root().Name()+" ") }

// connect applies the environment and the context, and checks that a server can be reached. Without that check, etcdctl
// would retry for five seconds and then fail without naming the cause.
func (v *invocation) connect(c *cobra.Command) error {
	if err := v.ApplyDefaults(c); err != nil {
		return err
	}
	if connectsDifferently(c) {
		return nil
	}
	return v.CheckReachable()
}

// connectsDifferently reports whether a flag makes etcdctl connect in a way that cmdline.Connection does not support.
func connectsDifferently(c *cobra.Command) bool {
	return isSet(c, "discovery-srv") || isSet(c, "insecure-transport")
}

// isSet reports whether one of etcdctl's flags is on the command line or in its variable.
func isSet(c *cobra.Command, name string) bool {
	return c.Flags().Changed(name) || os.Getenv(cmdline.VariableName("ETCDCTL_", name)) != ""
}

// handOver prepares the process for upstream's code, which reads the flags and then the ETCDCTL_* variables.
func (v *invocation) handOver(c *cobra.Command) error {
	f := c.Flags()
	errs := []error{cmdline.ExportEnvironment(c)}
	if !f.Changed("endpoints") {
		v.Endpoints = nil // upstream would append the variable's endpoints to these
	}
	if f.Changed("output") {
		errs = append(errs, f.Set("write-out", v.Format))
	}
	if !isSet(c, "dial-timeout") {
		errs = append(errs, f.Set("dial-timeout", upstreamDialTimeout))
	}
	user := c.Flag("user").Value.String()
	if user != "" && !isSet(c, "auth-jwt-token") && !strings.Contains(user, ":") {
		_, password, err := v.Secure.Credentials()
		if err != nil {
			return plainFailure(err)
		}
		errs = append(errs, c.Flag("password").Value.Set(password))
	}
	for _, name := range append(cmdline.EnvironmentFlags(), "write-out") {
		if f.Changed(name) { // upstream refuses a flag together with its variable
			errs = append(errs, os.Unsetenv(cmdline.VariableName("ETCDCTL_", name)))
		}
	}
	if os.Getenv(clientLogVariable) == "" && !isSet(c, "debug") {
		// At its default level, the client library logs each error that the command then prints.
		errs = append(errs, os.Setenv(clientLogVariable, "error"))
	}
	signal.Reset()
	return errors.Join(errs...)
}

// clientLogVariable sets the level of the log of etcd's client library.
const clientLogVariable = "ETCD_CLIENT_DEBUG"

// withClient runs a command that this package carries out itself.
func (v *invocation) withClient(c *cobra.Command, args []string, act func(*cobra.Command, []string) error) (err error) {
	if connectsDifferently(c) || isSet(c, "auth-jwt-token") {
		return cmdline.UsageErrorf("--at, --ttl, --if-revision and --if-absent do not work with --discovery-srv, " +
			"--insecure-transport or --auth-jwt-token: use --endpoints and --user")
	}
	if !c.Flags().Changed("output") && !c.Flags().Changed("write-out") {
		v.Format = cmp.Or(os.Getenv("ETCDCTL_WRITE_OUT"), v.Format)
	}
	if !slices.Contains([]string{"simple", "json", "fields", "protobuf"}, v.Format) {
		return cmdline.UsageErrorf("unknown output format %q: use simple, json, yaml, fields or protobuf", v.Format)
	}
	v.Client, err = v.Dial(v.Endpoints)
	if err != nil {
		return err
	}
	defer v.Client.Close() // a failed close loses nothing
	return v.Explain(act(c, args))
}

// isOn returns the value of a boolean flag.
func isOn(c *cobra.Command, name string) bool { return c.Flag(name).Value.String() == "true" }
