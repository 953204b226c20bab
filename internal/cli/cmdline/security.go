package cmdline

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/base/textfile"
	"github.com/keelson-db/keelson/internal/cli/terminal"
)

// SecurityFlags holds the TLS and authentication flags of the client commands.
type SecurityFlags struct {
	caFile, certFile, keyFile string
	insecureSkipVerify        bool
	user, password            string
	command                   *cobra.Command // its terminal is used to ask for the password
}

// Flags adds the flags.
func (s *SecurityFlags) Flags(c *cobra.Command) {
	s.command = c
	f := c.Flags()
	f.StringVar(&s.caFile, "cacert", "",
		"PEM file with the CA certificates that verify the servers (default those of the system)")
	f.StringVar(&s.certFile, "cert", "", "PEM file with the client certificate; needs --key")
	f.StringVar(&s.keyFile, "key", "", "PEM file with the key of the client certificate")
	f.BoolVar(&s.insecureSkipVerify, "insecure-skip-tls-verify", false,
		"do not verify the servers' certificates; only for tests")
	f.StringVar(&s.user, "user", "", "NAME or NAME:PASSWORD to log in with; a missing password is asked for")
	f.StringVar(&s.password, "password", "", "password of --user (environment: KEELSON_PASSWORD)")
}

// TLSConfig returns the TLS configuration, or nil if no TLS flag is set.
func (s *SecurityFlags) TLSConfig() (*tls.Config, error) {
	if s.caFile == "" && s.certFile == "" && s.keyFile == "" && !s.insecureSkipVerify {
		return nil, nil
	}
	c := &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: s.insecureSkipVerify, //nolint:gosec // the user asked for it with a flag
	}
	if s.caFile != "" {
		text, err := os.ReadFile(s.caFile)
		if err != nil {
			return nil, UsageErrorf("read --cacert: %w", err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(textfile.DecodePEM(text)) {
			return nil, UsageErrorf("--cacert %s contains no PEM certificate", s.caFile)
		}
	}
	if (s.certFile == "") != (s.keyFile == "") {
		return nil, UsageErrorf("--cert and --key must be used together")
	}
	if s.certFile != "" {
		pair, err := loadKeyPair(s.certFile, s.keyFile)
		if err != nil {
			return nil, UsageErrorf("read --cert and --key: %w", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// loadKeyPair is like tls.LoadX509KeyPair, but also reads the other text encodings that package textfile knows.
func loadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := os.ReadFile(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := os.ReadFile(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(textfile.DecodePEM(cert), textfile.DecodePEM(key))
}

// CheckCertificates returns an error if the files of --cacert, --cert and --key cannot be used.
func CheckCertificates(caFile, certFile, keyFile string) error {
	_, err := (&SecurityFlags{caFile: caFile, certFile: certFile, keyFile: keyFile}).TLSConfig()
	return err
}

// Credentials returns the user name and the password; both are empty without --user. If the password is missing, it
// prompts for it and remembers the answer for later calls.
func (s *SecurityFlags) Credentials() (name, password string, err error) {
	if s.user == "" && s.password != "" && s.command.Flags().Changed("password") {
		return "", "", UsageErrorf("--password needs --user NAME")
	}
	if s.user == "" {
		return "", "", nil
	}
	if s.password != "" {
		return s.user, s.password, nil
	}
	name, password, ok := strings.Cut(s.user, ":")
	if name == "" {
		return "", "", UsageErrorf("--user must have the form NAME or NAME:PASSWORD")
	}
	if ok {
		return name, password, nil
	}
	t := terminal.Terminal{In: s.command.InOrStdin(), Out: s.command.ErrOrStderr()}
	s.password, err = t.Password(s.command.Context(), "Password of "+name+": ")
	if err == nil && s.password == "" {
		err = UsageErrorf("the password of %s is missing: "+
			"type it, or use --password, KEELSON_PASSWORD or --user NAME:PASSWORD", name)
	}
	return name, s.password, err
}
