package cli

import (
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/keelson-db/keelson/internal/cli/etcdctl"
)

// Etcdctl runs a command of etcdctl and ends the process. It hands "snapshot restore" and "snapshot status" to etcdutl:
// runbooks written for etcdctl 3.5 still use them, and upstream's etcdctl would only print its help and exit with 0.
func Etcdctl(args ...string) {
	if isSnapshotFileCommand(args) {
		os.Exit(Etcdutl(withoutClientFlags(args), os.Stdin, os.Stdout, os.Stderr))
	}
	etcdctl.Main(args...)
}

// isSnapshotFileCommand reports whether a command line of etcdctl is "snapshot restore" or "snapshot status".
func isSnapshotFileCommand(args []string) bool {
	f := pflag.NewFlagSet(etcdctl.Name, pflag.ContinueOnError)
	f.BoolP("help", "h", false, "")
	f.ParseErrorsAllowlist.UnknownFlags = true
	if err := f.Parse(withoutClientFlags(args)); err != nil {
		return false
	}
	return f.Arg(0) == "snapshot" && (f.Arg(1) == "restore" || f.Arg(1) == "status")
}

// withoutClientFlags removes the flags that etcdctl accepts with every command, and that mean nothing for a file.
func withoutClientFlags(args []string) (rest []string) {
	switches := strings.Fields("--debug --hex --insecure-transport --insecure-discovery --insecure-skip-tls-verify")
	withValue := strings.Fields("--context --endpoints --cacert --cert --key --user --password --dial-timeout " +
		"--command-timeout --keepalive-time --keepalive-timeout --discovery-srv --discovery-srv-name")
	for i := 0; i < len(args); i++ {
		name, _, hasValue := strings.Cut(args[i], "=")
		switch {
		case slices.Contains(withValue, name) && !hasValue:
			i++ // the next argument is the flag's value
		case !slices.Contains(withValue, name) && !slices.Contains(switches, name):
			rest = append(rest, args[i])
		}
	}
	return rest
}
