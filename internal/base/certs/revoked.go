package certs

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
)

// RefuseRevoked reads the revocation lists in a file once, and returns a tls.Config.VerifyConnection for a client. It
// refuses a server whose certificate is revoked or does not chain to one of the roots. If roots is nil, the system's
// roots are used.
func RefuseRevoked(file string, roots *x509.CertPool) (func(tls.ConnectionState) error, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	lists, err := parseCRLSet(data, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return func(state tls.ConnectionState) error {
		options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
		for _, cert := range state.PeerCertificates[1:] {
			options.Intermediates.AddCert(cert)
		}
		chains, err := state.PeerCertificates[0].Verify(options)
		if err != nil {
			return err
		}
		return lists.check(chains, nil)
	}, nil
}
