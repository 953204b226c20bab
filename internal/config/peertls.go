package config

import (
	"errors"
	"fmt"
	"slices"

	"github.com/keelson-db/keelson/internal/base/certs"
)

// readPeerTLS completes PeerTLS. TLS versions and cipher suites are the same as for clients.
func (c *Config) readPeerTLS(raw *rawFlags) {
	o := &c.PeerTLS
	o.MatchAddress, o.InsecureSkipVerify = !raw.skipPeerAddress, c.PeerAutoTLS
	o.Protocols = []string{"http/1.1"} // members hijack the connections, which HTTP/2 does not allow
	o.CipherSuites = c.ClientTLS.CipherSuites
	o.MinVersion, o.MaxVersion = c.ClientTLS.MinVersion, c.ClientTLS.MaxVersion
	if c.PeerTLS.TrustedCAFile == "" {
		// The certificates must be for the domain that the operator has named, not for the hosts in its SRV records.
		c.PeerTLS.ServerName = c.DiscoverySRV
	}
}

// validatePeerTLS returns an error if a peer URL needs a certificate and there is none, or if --peer-auto-tls is
// combined with the verification of certificates.
func (c *Config) validatePeerTLS() error {
	o := &c.PeerTLS
	if c.PeerAutoTLS && !o.Empty() {
		c.PeerAutoTLS, o.InsecureSkipVerify = false, false
		c.warnf("--peer-auto-tls has no effect: --peer-cert-file and --peer-key-file are given.")
	}
	if c.PeerAutoTLS && (o.RequiresClientCert() || o.ClientCertFile != "") {
		return errors.New("--peer-auto-tls encrypts but does not authenticate members, because every member signs its own certificate: " +
			"leave out --peer-trusted-ca-file, --peer-client-cert-auth and --peer-client-cert-file, or give --peer-cert-file and --peer-key-file")
	}
	if c.PeerAutoTLS && c.SelfSignedCertValidity == 0 {
		return certs.ErrValidity
	}
	for i := range c.ListenPeerURLs {
		u := &c.ListenPeerURLs[i]
		switch {
		case Secure(u) && o.Empty() && !c.PeerAutoTLS:
			return fmt.Errorf("cannot listen on TLS for %s: KeyFile and CertFile are not presented: "+
				"give --peer-cert-file and --peer-key-file, or --peer-auto-tls, or write http:// in --listen-peer-urls", u.Host)
		case Secure(u):
		case o.ClientCertAuth:
			c.warnf("%s does not require certificates of other members, although --peer-client-cert-auth is set: use https:// to require them.", u.String())
		case !o.Empty() || c.PeerAutoTLS:
			c.warnf("%s serves other members in plain text, although there is a certificate: use https:// for TLS.", u.String())
		}
	}
	if err := o.Validate(); err != nil {
		return fmt.Errorf("%w; see --peer-cert-file, --peer-key-file and the --peer- flags beside them", err)
	}
	if !o.RequiresClientCert() && (o.CRLFile != "" || len(o.AllowedCNs)+len(o.AllowedHostnames) > 0) {
		c.warnf("--peer-crl-file and the allowed names of members' certificates have no effect: " +
			"other members need no certificate; --peer-client-cert-auth or --peer-trusted-ca-file requires one.")
	}
	return nil
}

// PeersUseTLS reports whether TLS between members is configured, for incoming or outgoing connections.
func (c *Config) PeersUseTLS() bool {
	o := &c.PeerTLS
	return c.PeerAutoTLS || !o.Empty() || o.TrustedCAFile != "" || o.ClientCertFile != ""
}

// PeerHosts returns the names and addresses for the certificate of --peer-auto-tls.
func (c *Config) PeerHosts() []string {
	var hosts []string
	for i := range c.ListenPeerURLs {
		hosts = append(hosts, c.ListenPeerURLs[i].Hostname())
	}
	return slices.Compact(hosts)
}
