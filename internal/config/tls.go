package config

import (
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/keelson-db/keelson/internal/base/certs"
)

// ErrMissingClientTLSInfoForMetricsURL is returned for a metrics URL with TLS if there is no certificate.
var ErrMissingClientTLSInfoForMetricsURL = errors.New("client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url")

// Secure reports whether a URL uses TLS.
func Secure(u *url.URL) bool { return u.Scheme == "https" || u.Scheme == "unixs" }

// readTLS fills the settings of TLS for clients and for other members.
func (c *Config) readTLS(raw *rawFlags) (err error) {
	if c.ConfigFile != "" && c.SelfSignedCertValidity == 0 {
		c.SelfSignedCertValidity = 1
	}
	c.ClientTLS.MinVersion, err = certs.ParseVersion(raw.tlsMinVersion)
	if err != nil {
		return err
	}
	c.ClientTLS.MaxVersion, err = certs.ParseVersion(raw.tlsMaxVersion)
	if err != nil {
		return err
	}
	if err := checkVersions(&c.ClientTLS, raw); err != nil {
		return err
	}
	ids, insecure, err := certs.ParseCipherSuites(raw.cipherSuites)
	if err != nil {
		return err
	}
	c.ClientTLS.CipherSuites = ids
	if len(insecure) > 0 {
		c.warnf("--cipher-suites has %v, which are known to be weak.", insecure)
	}
	c.readPeerTLS(raw)
	return nil
}

func checkVersions(o *certs.Options, raw *rawFlags) error {
	if o.MaxVersion != 0 && o.MinVersion > o.MaxVersion {
		return fmt.Errorf("min version (%s) is greater than max version (%s)", raw.tlsMinVersion, raw.tlsMaxVersion)
	}
	if raw.tlsMinVersion == tls13 && len(raw.cipherSuites) > 0 {
		return errors.New("cipher suites cannot be configured when only TLS1.3 is enabled")
	}
	return nil
}

// validateTLS returns an error if a client URL needs a certificate and there is none, and adds warnings for settings
// without effect.
func (c *Config) validateTLS() error {
	if c.AutoTLS && !c.ClientTLS.Empty() {
		c.AutoTLS = false
		c.warnf("--auto-tls has no effect: --cert-file and --key-file are given.")
	}
	clients := slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs)
	secure := false
	for i := range clients {
		u := &clients[i]
		switch {
		case Secure(u) && c.ClientTLS.Empty() && !c.AutoTLS:
			return fmt.Errorf("TLS key/cert (--cert-file, --key-file) must be provided for client url %s with HTTPS scheme; or use --auto-tls", u.String())
		case Secure(u):
			secure = true
		default:
			c.warnOfPlain(u)
		}
	}
	if err := c.checkSharedAddresses(); err != nil {
		return err
	}
	for i := range c.ListenMetricsURLs {
		if Secure(&c.ListenMetricsURLs[i]) {
			if secure = true; c.ClientTLS.Empty() && !c.AutoTLS {
				return ErrMissingClientTLSInfoForMetricsURL
			}
		}
	}
	return c.checkTLSUse(secure)
}

// warnOfPlain adds a warning if TLS is configured but the URL does not use it.
func (c *Config) warnOfPlain(u *url.URL) {
	if !c.ClientTLS.Empty() || c.AutoTLS {
		c.warnf("%s is served in plain text, although there is a certificate: use https:// for TLS.", u.String())
	}
	if c.ClientTLS.ClientCertAuth {
		c.warnf("%s does not require client certificates, although --client-cert-auth is set: use https:// to require them.", u.String())
	}
}

// checkSharedAddresses returns an error if an address is in both --listen-client-urls and --listen-client-http-urls.
func (c *Config) checkSharedAddresses() error {
	for i := range c.ListenClientHTTPURLs {
		u := &c.ListenClientHTTPURLs[i]
		if slices.ContainsFunc(c.ListenClientURLs, func(other url.URL) bool { return sameAddress(u, &other) }) {
			return fmt.Errorf("cannot bind both --listen-client-urls and --listen-client-http-urls on the same url %s", u.String())
		}
	}
	return nil
}

func sameAddress(a, b *url.URL) bool {
	return isSocket(a) == isSocket(b) && a.Host+a.Path == b.Host+b.Path
}

func (c *Config) checkTLSUse(secure bool) error {
	if !secure {
		return nil
	}
	o := &c.ClientTLS
	if c.AutoTLS {
		if c.SelfSignedCertValidity == 0 {
			return fmt.Errorf("--auto-tls: %w", certs.ErrValidity)
		}
		created := *o
		created.CertFile, created.KeyFile = "cert.pem", "key.pem"
		o = &created
	}
	if err := o.Validate(); err != nil {
		return fmt.Errorf("%w; see --cert-file, --key-file and the flags beside them", err)
	}
	switch {
	case !o.RequiresClientCert() && (o.CRLFile != "" || len(o.AllowedCNs)+len(o.AllowedHostnames) > 0):
		c.warnf("--client-crl-file and the allowed names of client certificates have no effect: " +
			"clients need no certificate; --client-cert-auth or --trusted-ca-file requires one.")
	case o.ClientCertAuth && o.TrustedCAFile == "":
		c.warnf("--client-cert-auth without --trusted-ca-file accepts certificates of every CA that this machine trusts.")
	}
	return nil
}
