//go:build unix

// Command keelson is the server, the client and the tools of Keelson in one binary. Without a command, and with the
// commands server and join, it runs the server with etcd's flags; `keelson help` lists the other commands. As `etcd`,
// by its name or as `keelson etcd`, it always runs the server and uses etcd's default data directory. As `etcdctl` or
// `etcdutl` it behaves like those programs.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel"
	"google.golang.org/grpc/grpclog"

	"github.com/keelson-db/keelson/internal/base/logging"
	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/cli"
	"github.com/keelson-db/keelson/internal/cli/etcdctl"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/server"
	"github.com/keelson-db/keelson/internal/service/budget"
)

func main() {
	name, args := strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe"), os.Args[1:]
	if name == etcdctl.Name {
		cli.Etcdctl(args...)
	}
	if name == "etcdutl" {
		os.Exit(cli.Etcdutl(args, os.Stdin, os.Stdout, os.Stderr))
	}
	if len(args) > 0 && args[0] == etcdName {
		name, args = etcdName, args[1:]
	}
	if name == etcdName && len(args) > 0 && cli.IsEtcdCommand(args[0]) {
		os.Exit(cli.Etcd(args, os.Stdin, os.Stdout, os.Stderr))
	}
	flags, joins, serves := args, false, true
	if name != etcdName {
		flags, joins, serves = cli.ServerArgs(args)
	}
	if !serves {
		os.Exit(cli.Main(args, os.Stdin, os.Stdout, os.Stderr))
	}
	stop := watchSignals()
	code := serve(stop.ctx, name, flags, joins)
	if code == 0 {
		code = stop.exitCode()
	}
	os.Exit(code)
}

// etcdName is the program name with which the binary always runs the server.
const etcdName = "etcd"

// errJoinWithConfigFile refuses "keelson join" with a configuration file. The file replaces all flags, so the server
// would ignore the join and create a new cluster.
var errJoinWithConfigFile = errors.New("\"keelson join\" cannot be used with a configuration file, because the file replaces all flags: add \"join\" to the file")

// serve runs the server and returns the process's exit code.
func serve(ctx context.Context, name string, args []string, joins bool) int {
	c, err := config.Parse(args, os.Environ(), name)
	if err == nil && joins && len(c.Join) == 0 {
		err = errJoinWithConfigFile
	}
	switch {
	case errors.Is(err, config.ErrHelp):
		usage := os.Stdout
		if name == etcdName {
			usage = os.Stderr // where etcd prints it
		}
		fmt.Fprint(usage, config.UsageText(name))
		fmt.Print(config.FlagsText())
		return 0
	case errors.Is(err, config.ErrVersion):
		fmt.Print(version.Text())
		return 0
	case err != nil:
		fmt.Fprintln(os.Stderr, err)
		if wrong, ok := errors.AsType[*config.UsageError](err); ok {
			explainUsage(name, wrong)
		}
		return config.ExitCode(err)
	}
	log, writer, err := logging.New(c.LogOptions(), os.Stderr)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer writer.Close()
	redirectLibraryLogs(log)
	go budget.SteerCollector(ctx, c.MemoryLimit)

	var welcome string
	if name != etcdName && isNew(c.DataDir) && writer.IsInteractive() && logging.IsTerminal(os.Stdout) {
		welcome = welcomeText(os.Args[0], c)
	}
	var once sync.Once
	var report func(string)
	if joins {
		report = func(line string) { fmt.Println(line) }
	}
	err = server.Serve(ctx, c, server.Env{
		FS: vfs.Default, Listen: server.ListenFunc(c), Seed: rand.Uint64(), Log: log, LogWriter: writer,
		ReportProgress: report,
		NotifyReady: func() {
			config.NotifySystemd(log)
			once.Do(func() { fmt.Print(welcome) })
		},
	})
	if err == nil || ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return 0 // stopped by a signal, maybe during the start
	}
	if _, ok := errors.AsType[*server.StartError](err); !ok {
		log.Error("stopped", "error", err.Error())
	}
	fmt.Fprintln(os.Stderr, err)
	return 1
}

// explainUsage prints a hint about an invalid flag.
func explainUsage(name string, wrong *config.UsageError) {
	switch {
	case wrong.Suggestion != "":
		fmt.Fprintf(os.Stderr, "Did you mean %s?\n", wrong.Suggestion)
	case name != etcdName && cli.IsClientFlag(wrong.Unknown):
		fmt.Fprintf(os.Stderr, "It is a flag of client commands, for example: %s get KEY --%s ...\n", name, wrong.Unknown)
	}
	if name != etcdName {
		name += " server"
	}
	fmt.Fprintf(os.Stderr, "Run %s --help for all flags.\n", name)
}

// redirectLibraryLogs keeps the process-wide loggers of libraries off standard error. gRPC and the JSON gateway would
// log every closed connection there, and the trace exporter every failed export.
func redirectLibraryLogs(log *slog.Logger) {
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { log.Warn("send traces", "error", err.Error()) }))
}
