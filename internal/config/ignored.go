package config

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// ignoredSetting is a key or a variable that has no effect, as in etcd.
type ignoredSetting struct {
	what   string  // names it and says why it is ignored
	advice string  // what to do about it
	meant  *option // what it most likely stands for, or nil
	value  string
}

// protectiveFlags returns the flags that protect the member or its data when they differ from their defaults. Flags
// that need more than a comparison of texts have their own case in lacksProtection.
func protectiveFlags() []string {
	return []string{
		"cert-file", "key-file", "trusted-ca-file", "client-crl-file", "client-cert-allowed-hostname",
		clientSection + "allowed-cn",
		"peer-cert-file", "peer-key-file", "peer-trusted-ca-file", "peer-crl-file", "peer-cert-allowed-hostname",
		"peer-cert-allowed-cn",
		"cipher-suites", "tls-min-version", "host-whitelist", "enable-grpc-gateway", "enable-console",
		"discovery-insecure-transport", "discovery-cacert",
		"encryption-key", "encrypt-data", "audit-log", "audit-log-policy", "history-retention", "backup",
		"backup-retention", "datastore",
	}
}

// checkIgnored returns an error if an ignored setting asks for a protection that the member would run without. It adds
// a warning for every other ignored setting.
func (c *Config) checkIgnored(in *input) error {
	var refused []string
	for _, s := range in.ignored {
		if s.meant != nil && c.lacksProtection(in, s.meant.name, s.value) {
			refused = append(refused,
				fmt.Sprintf("the %s, and without it the member is less protected than it asks: %s", s.what, s.advice))
		} else {
			c.warnf("The %s and has no effect: %s", s.what, sentence(s.advice))
		}
	}
	if len(refused) == 0 {
		return nil
	}
	err := errors.New(strings.Join(refused, "; "))
	if c.ConfigFile != "" {
		return fmt.Errorf("read config file %s: %w", c.ConfigFile, err)
	}
	return err
}

// lacksProtection reports whether setting the named flag to text would give a protection that the settings in effect do
// not give.
func (c *Config) lacksProtection(in *input, name, text string) bool {
	if text == "" {
		return false
	}
	asked := newInput()
	s := asked.byName[name]
	err := s.Set(text)
	// The default asks for no protection. A value that cannot be parsed is assumed to ask for one.
	if err == nil && !s.changed() {
		return false
	}
	switch name {
	case "client-cert-auth":
		return !c.ClientTLS.RequiresClientCert()
	case "peer-client-cert-auth":
		return !c.PeerTLS.RequiresClientCert()
	case "auto-tls":
		return !c.AutoTLS && c.ClientTLS.Empty()
	case "peer-auto-tls":
		return !c.PeersUseTLS()
	case "listen-client-urls":
		return anySecure(asked.config.ListenClientURLs) && !anySecure(c.ListenClientURLs)
	case "listen-peer-urls":
		return anySecure(asked.config.ListenPeerURLs) && !anySecure(c.ListenPeerURLs)
	case "bcrypt-cost":
		return asked.raw.bcryptCost > in.raw.bcryptCost
	case "auth-token-ttl":
		return asked.raw.tokenTTLSeconds < in.raw.tokenTTLSeconds
	}
	return slices.Contains(protectiveFlags(), name) && text != in.byName[name].text
}

func anySecure(list []url.URL) bool {
	return slices.ContainsFunc(list, func(u url.URL) bool { return Secure(&u) })
}

// sentence ends a text with a full stop, unless it is a question.
func sentence(text string) string {
	if strings.HasSuffix(text, "?") {
		return text
	}
	return text + "."
}
