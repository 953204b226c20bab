package config

import (
	"strings"
	"testing"
	"time"
)

func TestIgnoredKeysThatProtectAreRefused(t *testing.T) {
	const tls = "listen-client-urls: https://127.0.0.1:1\nclient-transport-security: {cert-file: c, key-file: k, "
	for data, want := range map[string]string{
		"client-transport-security: {client-cert-auht: true}":    "did you mean client-cert-auth in the section client-transport-security?",
		"name: a\nclient-cert-auht: yes":                         `the key "client-cert-auht" in line 2 is unknown, and without it the member is less protected`,
		"client-cert-auth: true":                                 "client-cert-auth in the section client-transport-security?",
		"ETCD_CLIENT_CERT_AUTH: true":                            "client-cert-auth in the section client-transport-security?",
		"client-transport-security.trusted-ca-file: ca":          "trusted-ca-file in the section client-transport-security?",
		"peer-transport-security: {peer-client-cert-auth: true}": "client-cert-auth in the section peer-transport-security?",
		"peer-transport-security: {crl-file: a}":                 "did you mean peer-crl-file?",
		"ClientTLSInfo: {CRLFile: a}":                            "did you mean client-crl-file?",
		"peer-transport-securty: {cert-file: a}":                 "cert-file in the section peer-transport-security?",
		"allowed-cn: [a]":                                        "allowed-cn in the section",
		"etcd: {tls-min-version: TLS1.3}":                        "did you mean tls-min-version?",
		"listen-client-url: https://127.0.0.1:1":                 "did you mean listen-client-urls?",
		"encrypt_data: on":                                       "did you mean encrypt-data?",
		"audit-log: a\naudit-log: ''":                            "in line 1 is replaced by a later one",
		"name: a\n---\nauto-tls: true\n":                         "in line 3 is in a second YAML document",
		tls + "ca-file: ca}":                                     "rename it to trusted-ca-file",
		tls + "trusted-ca-file: ca}\nclient-transport-security: {cert-file: c, key-file: k}": "trusted-ca-file\" in line 2 is replaced",
		"Name: a\nname: b": "key name occurs twice, in different case: keep one",
		"a: &a {b: *a}":    "contains itself",
	} {
		_, err := parse([]string{"--config-file=f"}, nil, "keelson", fakeHost(map[string]string{"f": data}))
		if err == nil || !strings.HasPrefix(err.Error(), "read config file f: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%q:\n got  %v\n want %s", data, err, want)
		}
	}
}

func TestOtherIgnoredKeysCauseAWarning(t *testing.T) {
	const peers = "listen-peer-urls: https://127.0.0.1:1\npeer-transport-security:\n  cert-file: c\n  key-file: k\n  trusted-ca-file: ca\n"
	for data, want := range map[string]string{
		peers + "  peer-client-cert-auth: true": `The key "peer-transport-security.peer-client-cert-auth" in line 6 is unknown and has no effect`,
		peers + "  ca-file: ca":                 "use trusted-ca-file in peer-transport-security.",
		peers + "peer-trusted-ca-file: ca":      "did you mean trusted-ca-file in the section peer-transport-security?",
		peers + "peer-auto-tls: true":           "did you mean auto-tls in the section peer-transport-security?",
		"auto-tls: false":                       "did you mean auto-tls in the section client-transport-security?",
		"client-cert-auth: no":                  "did you mean client-cert-auth",
		"clinet-transport-security:":            "is unknown",
		"data_dir: /d":                          "did you mean data-dir?",
		"naem: x":                               "did you mean name?",
		"something: else":                       `"keelson server --help" lists the settings.`,
		"socket-reuse-port: true":               "did you mean reuse-port in the section socket-options?",
		"name: a\nname: default":                "in line 1 is replaced by a later one",
		"name:\n---\nname: b\n":                 "in line 3 is in a second YAML document",
	} {
		if c := parseFile(t, data); len(c.Warnings) != 1 || !hasWarning(c, want) || c.Name != "default" {
			t.Errorf("%q: name %s, warnings %q, want %s", data, c.Name, c.Warnings, want)
		}
	}
}

func TestKeysAreCaseInsensitive(t *testing.T) {
	c := parseFile(t, "Name: a\nHEARTBEAT-INTERVAL: 50\nlisten-client-urls: https://127.0.0.1:1\n"+
		"Client-Transport-Security: {Client-Cert-Auth: true, cert-file: c, key-file: k, trusted-ca-file: ca}\n")
	if c.Name != "a" || c.HeartbeatInterval != 50*time.Millisecond || !c.ClientTLS.ClientCertAuth {
		t.Errorf("%+v", c)
	}
}

func TestConfigFileSetsFlagOnlyOptions(t *testing.T) {
	c := parseFile(t, "raft-read-timeout: 9s\nraft-write-timeout: 7000000000\npeer-crl-file: p\nclient-crl-file: c\n")
	if c.RaftReadTimeout != 9*time.Second || c.RaftWriteTimeout != 7*time.Second || c.ClientTLS.CRLFile != "c" || c.PeerTLS.CRLFile != "p" {
		t.Errorf("%+v", c)
	}
}

// TestDroppedKeysAreAccepted uses the keys of etcd 3.3 to 3.6 that etcd 3.7 ignores, with the values of the sample
// files of those releases.
func TestDroppedKeysAreAccepted(t *testing.T) {
	c := parseFile(t, `
discovery:
discovery-fallback: 'proxy'
discovery-proxy:
enable-v2: false
proxy: 'off'
proxy-failure-wait: 5000
proxy-refresh-interval: 30000
proxy-dial-timeout: 1000
proxy-write-timeout: 5000
proxy-read-timeout: 0
client-transport-security: {ca-file: , trusted-ca-file: , auto-tls: false}
peer-transport-security: {ca-file: , allowed-cn: , allowed-hostname: }
debug: false
log-package-levels:
experimental-backend-bbolt-freelist-type: map
discovery-config: {client: {max-request-bytes: 5}}
`)
	if got := strings.Join(c.Warnings, "\n"); got != "--experimental-backend-bbolt-freelist-type was removed in etcd 3.7; it is used as --backend-bbolt-freelist-type." {
		t.Errorf("warnings: %s", got)
	}
	c = parseFile(t, "enable-v2: true\nproxy: on\nclient-transport-security: {ca-file: ca.crt}\ngrpc-keepalive-interval: 10\n")
	want := []string{
		`The key grpc-keepalive-interval is 10 nanoseconds: if it should be another unit, write it, as in "10s" or "10ms".`,
		"The key proxy of older etcd releases has no effect: the v2 proxy is gone; this is a full member of its cluster.",
		"The key enable-v2 of older etcd releases has no effect: the v2 API is gone.",
		"The key client-transport-security.ca-file of older etcd releases has no effect: use trusted-ca-file in client-transport-security.",
	}
	for _, line := range want {
		if !hasWarning(c, line) {
			t.Errorf("missing: %s\nin %q", line, c.Warnings)
		}
	}
	if len(c.Warnings) != len(want) {
		t.Errorf("%d warnings: %q", len(c.Warnings), c.Warnings)
	}
}

func TestMisspeltVariableIsRejected(t *testing.T) {
	for _, c := range []struct{ variable, want string }{
		{"ETCD_CLIENT_CERT_AUHT=true", "…ETCD_CLIENT_CERT_AUHT…did you mean ETCD_CLIENT_CERT_AUTH?"},
		{"ETCD_TRUSTED_CA_FIL=a", "…ETCD_TRUSTED_CA_FIL…did you mean ETCD_TRUSTED_CA_FILE?"},
		{"ETCD_CLIENT_CERT_AUHT=false", ""}, {"ETCD_NAMES=a", ""}, {"ETCD_LISTEN_CLIENT_URL=http://127.0.0.1:1", ""},
		// Variables of Kubernetes for a service called etcd, of container images, and of old releases.
		{"ETCD_PORT=tcp://1.2.3.4:2379", ""}, {"ETCD_SERVICE_HOST=1.2.3.4", ""}, {"ETCD_CLIENT_SERVICE_PORT=2379", ""},
		{"ETCD_CONF_FILE=/opt/etcd.yaml", ""}, {"ETCD_BIN_DIR=/opt", ""}, {"ETCD_TMP_DIR=/tmp", ""},
		{"ETCD_LOG_OUTPUT=stderr", ""}, {"ETCD_ENABLE_V2=true", ""}, {"ETCD_DEBUG=false", ""},
	} {
		_, err := parse(nil, []string{c.variable}, "keelson", fakeHost(nil))
		if (err == nil) != (c.want == "") || err != nil && !says(err.Error(), c.want) {
			t.Errorf("%s: %v", c.variable, err)
		}
	}
}

func TestUnknownFlagHasSuggestion(t *testing.T) {
	for flag, near := range map[string]string{
		"--client-cert-auht": "--client-cert-auth", "-listen-client-url=a": "--listen-client-urls", "--datadir": "--data-dir",
		"--nam=x":    "--name",
		"--nonsense": "", "--x": "",
	} {
		_, err := parse([]string{flag}, nil, "keelson", fakeHost(nil))
		usage, ok := err.(*UsageError)
		if !ok || usage.Suggestion != near {
			t.Errorf("%s: %#v, want %q", flag, err, near)
		}
	}
}

func TestEditDistance(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want int
	}{
		{"", "", 0}, {"", "abc", 3}, {"abc", "", 3}, {"auth", "auht", 1}, {"name", "name", 0}, {"nam", "name", 1}, {"naame", "name", 1},
		{"nome", "name", 1}, {"kitten", "sitting", 3}, {"ab", "ba", 1}, {"ca", "abc", 3},
	} {
		if got := editDistance(c.a, c.b); got != c.want {
			t.Errorf("%q and %q: %d, want %d", c.a, c.b, got, c.want)
		}
	}
}
