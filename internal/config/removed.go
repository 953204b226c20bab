package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// removedSetting is a setting that etcd 3.4 to 3.6 had and etcd 3.7 lacks. It can appear as a flag, an environment
// variable or a key of the config file; a name with a dot can only be a key.
type removedSetting struct {
	name string
	kind kind
	// replacement says what no longer exists and what replaces it. It is empty if no warning is needed.
	replacement string
	// lacking marks a feature that nothing replaces. As in etcd 3.7, a flag that enables it stops the start.
	lacking bool
}

func removedSettings() []removedSetting {
	const noV2 = "the v2 API is gone"
	return []removedSetting{
		{"discovery", kindText,
			"the v2 discovery service is gone; use discovery-config, or name all members in initial-cluster", false},
		{"discovery-fallback", kindText, "", false}, // the flag is in the table
		{"discovery-proxy", kindText, "", false},
		{"proxy", kindText, "the v2 proxy is gone; this is a full member of its cluster", true},
		{"proxy-failure-wait", kindText, "", false},
		{"proxy-refresh-interval", kindText, "", false},
		{"proxy-dial-timeout", kindText, "", false},
		{"proxy-write-timeout", kindText, "", false},
		{"proxy-read-timeout", kindText, "", false},
		{"enable-v2", kindBool, noV2, true},
		{"experimental-enable-v2v3", kindText, noV2, true},
		{"next-cluster-version-compatible", kindBool, "", false},
		{"debug", kindBool, "use log-level: debug", false},
		{"log-output", kindList, "use log-outputs", false},
		{"log-package-levels", kindText, "use log-level", false},
		{clientSection + "ca-file", kindText, "use trusted-ca-file in client-transport-security", false},
		{peerSection + "ca-file", kindText, "use trusted-ca-file in peer-transport-security", false},
		{clientSection + "skip-client-san-verification", kindBool,
			"only the certificates of members are checked for it", false},
		{"discovery-config.client.max-request-bytes", kindText, "", false},
		{"discovery-config.client.max-recv-bytes", kindText, "", false},
	}
}

// removedFlag is the flag.Value of a removed setting. It accepts any value.
type removedFlag struct {
	removedSetting
	value string
}

// String returns the value.
func (f *removedFlag) String() string { return f.value }

// Set stores the value.
func (f *removedFlag) Set(value string) error {
	f.value = value
	return nil
}

// IsBoolFlag makes "--flag" mean "--flag=true".
func (f *removedFlag) IsBoolFlag() bool { return f.kind == kindBool }

// enables reports whether the value of a removed setting asks for its feature.
func enables(value string) bool {
	return !slices.Contains([]string{"", "off", "false", "f", "0"}, strings.ToLower(value))
}

// applyRemoved notes the removed flags and variables that are set.
func (l *commandLine) applyRemoved(in *input) error {
	onLine := l.givenFlags()
	for _, f := range l.removed {
		switch {
		case !slices.Contains(onLine, f.name):
			in.noteRemoved("environment variable "+envName(f.name), f.removedSetting, f.value)
		case f.lacking && enables(f.value):
			return &UsageError{Err: fmt.Errorf("--%s=%s is not supported: %s; remove the flag if no client needs it",
				f.name, f.value, f.replacement)}
		default:
			in.noteRemoved("flag --"+f.name, f.removedSetting, f.value)
		}
	}
	return nil
}

// noteRemoved records a removed setting that enables its feature, and adds a warning.
func (in *input) noteRemoved(what string, r removedSetting, value string) {
	if r.replacement != "" && enables(value) {
		in.removed = append(in.removed, r.name)
		in.warnf("The %s of older etcd releases has no effect: %s.", what, r.replacement)
	}
}

// errV2Discovery is returned for a first start that would find its members with the v2 discovery service.
var errV2Discovery = errors.New("the setting discovery names a v2 discovery service, which is not supported, " +
	"so this member would form a cluster of its own: " +
	"name all members in --initial-cluster, or use --discovery-endpoints")

// checkRemoved returns an error if a removed key is the only one that asks for certificates on a TLS listener.
func (c *Config) checkRemoved(in *input) error {
	c.needsV2Discovery = slices.Contains(in.removed, "discovery") && !in.byName["initial-cluster"].changed()
	section := ""
	switch {
	case slices.Contains(in.removed, clientSection+"ca-file") &&
		!c.ClientTLS.Empty() && !c.ClientTLS.RequiresClientCert():
		section = clientSection
	case slices.Contains(in.removed, peerSection+"ca-file") &&
		!c.PeerTLS.Empty() && !c.PeerTLS.RequiresClientCert():
		section = peerSection
	default:
		return nil
	}
	return fmt.Errorf("read config file %s: the key %sca-file has no effect since etcd 3.4, "+
		"so the member would accept connections without a certificate: "+
		"rename it to trusted-ca-file, or remove it if that is intended", c.ConfigFile, section)
}
