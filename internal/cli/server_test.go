package cli

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

func TestServerArgs(t *testing.T) {
	for _, c := range []struct {
		line  string
		flags string // "-" if the line starts no server
		joins bool
	}{
		{"", "", false},
		{"server", "", false},
		{"server --name x --help", "--name x --help", false},
		{"--name x", "--name x", false},
		{"-name x --help", "-name x --help", false},
		{"--version", "--version", false},
		{"join a:1,b:2 --name x", "--join=a:1,b:2 --name x", true},
		{"join a:1 b:2 c:3,d:4 --name x", "--join=a:1,b:2,c:3,d:4 --name x", true},
		{"join https://a:1", "--join=https://a:1", true},
		{"join", "-", true},
		{"join --name x", "-", true},
		{"--help", "-", false},
		{"-h", "-", false},
		{"help", "-", false},
		{"put a", "-", false},
		{"--endpoints a:1 -o json --insecure-skip-tls-verify get k", "-", false},
		{"--max-request-bytes 5 --name get", "--max-request-bytes 5 --name get", false},
		{"__complete pu", "-", false},
		{"nonsense", "-", false},
	} {
		flags, joins, ok := ServerArgs(strings.Fields(c.line))
		if ok != (c.flags != "-") || joins != c.joins || ok && !slices.Equal(flags, strings.Fields(c.flags)) {
			t.Errorf("%q: flags %q, joins %v, %v", c.line, flags, joins, ok)
		}
	}
}

func TestHelp(t *testing.T) {
	for _, line := range []string{"--help", "-h", "help"} {
		code, out, errs := runCommand(t, line)
		if lines := strings.Count(out, "\n"); code != cmdline.ExitOK || errs != "" || lines > 56 {
			t.Errorf("keelson %s: exit %d, %d lines\n%s", line, code, lines, errs)
		}
		for _, part := range []string{"Servers:\n", "  join ", "  server ", "  get ", "  recover ", "  completion ", "  lease ", "  lock ", "  elect ", "  user ", "  role "} {
			if !strings.Contains(out, part) {
				t.Errorf("keelson %s lacks %q:\n%s", line, part, out)
			}
		}
		for _, part := range []string{"--listen-client-urls", "gateway", "grpc-proxy"} {
			if strings.Contains(out, part) {
				t.Errorf("keelson %s has %q:\n%s", line, part, out)
			}
		}
	}
	if code, out, _ := runCommand(t, "help server"); code != cmdline.ExitOK || !strings.Contains(out, "--listen-client-urls") || !strings.Contains(out, "keelson server --config-file") {
		t.Errorf("keelson help server: exit %d\n%s", code, out)
	}
	if code, out, _ := runCommand(t, "version"); code != cmdline.ExitOK || !strings.Contains(out, "API version: 3.7") {
		t.Errorf("version: %d %s", code, out)
	}
	for line, want := range map[string]int{"join": cmdline.ExitOK, "join --help": cmdline.ExitOK, "join --name x": cmdline.ExitArguments} {
		code, out, errs := runCommand(t, line)
		if code != want || (code == cmdline.ExitOK) != strings.Contains(out, "keelson join 10.0.0.1:2380") || strings.Contains(out, "--listen-client-urls") {
			t.Errorf("keelson %s: exit %d\n%s%s", line, code, out, errs)
		}
	}
}

// TestShellCompletion sends the requests of the scripts that "keelson completion" prints.
func TestShellCompletion(t *testing.T) {
	for line, want := range map[string]string{
		`__complete ge`:                        "get\tPrint keys and values",
		`__complete member pro`:                "promote\t",
		`__complete status --clu`:              "--cluster\t",
		`__complete status --write-out j`:      "json",
		`__complete server --listen-c`:         "--listen-client-urls\tURLs to listen on for clients",
		`__complete join a:1 --initial-adv`:    "--initial-advertise-peer-urls\t",
		`__complete server --name x --data-di`: "--data-dir\t",
		`__complete dump l`:                    "log",
	} {
		code, out, _ := runCommand(t, line)
		if code != cmdline.ExitOK || !strings.Contains("\n"+out, "\n"+want) {
			t.Errorf("keelson %s: exit %d\n%s\nwant %s", line, code, out, want)
		}
	}
	for _, shell := range []string{"bash", "zsh", "fish", "powershell"} {
		if code, out, _ := runCommand(t, "completion "+shell); code != cmdline.ExitOK || !strings.Contains(out, "__complete") {
			t.Errorf("completion %s: exit %d, %d bytes", shell, code, len(out))
		}
	}
}

func TestGatewayErrors(t *testing.T) {
	for line, says := range map[string]string{
		"gateway start --endpoints=":                                   "no endpoints found",
		"gateway start --endpoints a":                                  "HOST:PORT",
		"gateway start --retry-delay -1s":                              "must not be negative",
		"gateway start --listen-addr 127.0.0.1:x":                      "listen for clients",
		"gateway start --nonsense":                                     "unknown flag",
		"grpc-proxy start --resolver-prefix p":                         "not supported",
		"grpc-proxy start --trusted-ca-file ca":                        "need --cert-file",
		"gateway start --listen-addr 127.0.0.1:0 --endpoints x.test:1": "resolve the endpoint x.test:1",
	} {
		var out, errs bytes.Buffer
		code := cmdline.Run(t.Context(), etcdCommand(), strings.Fields(line), strings.NewReader(""), &out, &errs)
		if code == cmdline.ExitOK || !strings.Contains(errs.String(), says) {
			t.Errorf("etcd %s: exit %d, %s", line, code, errs.String())
		}
	}
	for word, want := range map[string]bool{"gateway": true, "grpc-proxy": true, "--name": false} {
		if IsEtcdCommand(word) != want {
			t.Errorf("%s: %v", word, !want)
		}
	}
}

func TestIsClientFlag(t *testing.T) {
	for flag, want := range map[string]bool{"endpoints": true, "cacert": true, "nonsense": false, "": false} {
		if IsClientFlag(flag) != want {
			t.Errorf("%q: %v", flag, !want)
		}
	}
}
