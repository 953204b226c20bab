package harness

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// PKI is a certificate authority for one test, with one certificate that all members and clients of the test
// use.
type PKI struct {
	CA, Cert, Key string // PEM files
	pool          *x509.CertPool
	pair          tls.Certificate
	authority     *x509.Certificate
	authorityKey  *ecdsa.PrivateKey
	member        *x509.Certificate // the template of Cert
}

// NewPKI creates an authority and a certificate for the loopback addresses and the given ones.
func NewPKI(t testing.TB, ips ...net.IP) *PKI {
	t.Helper()
	return newPKI(t, []string{"localhost"}, append([]net.IP{net.IPv4(127, 0, 0, 1)}, ips...))
}

// NewNamedPKI creates an authority and a certificate for host names.
func NewNamedPKI(t testing.TB, names ...string) *PKI {
	t.Helper()
	return newPKI(t, names, nil)
}

func newPKI(t testing.TB, names []string, ips []net.IP) *PKI {
	t.Helper()
	p := &PKI{CA: filepath.Join(t.TempDir(), "ca.crt")}
	// A member whose clock is wrong by a year still accepts the certificates.
	from, until := time.Now().AddDate(-2, 0, 0), time.Now().AddDate(2, 0, 0)
	p.authority = &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test authority"}, NotBefore: from, NotAfter: until,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	p.member = &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "member"}, NotBefore: from, NotAfter: until,
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		DNSNames:    names, IPAddresses: ips,
	}
	p.authorityKey = newKey(t)
	authorityDER := sign(t, p.authority, p.authority, p.authorityKey, p.authorityKey)
	writePEM(t, p.CA, "CERTIFICATE", authorityDER)
	root, err := x509.ParseCertificate(authorityDER)
	if err != nil {
		t.Fatal(err)
	}
	p.pool = x509.NewCertPool()
	p.pool.AddCert(root)
	return p.Until(t, until)
}

// Until returns the authority with another certificate, which is valid until the given time.
func (p *PKI) Until(t testing.TB, end time.Time) *PKI {
	t.Helper()
	member := *p.member
	member.NotAfter = end
	return p.issue(t, &member)
}

// Unnamed returns the authority with another certificate, which has no common name.
func (p *PKI) Unnamed(t testing.TB) *PKI {
	t.Helper()
	member := *p.member
	member.Subject = pkix.Name{}
	return p.issue(t, &member)
}

func (p *PKI) issue(t testing.TB, member *x509.Certificate) *PKI {
	t.Helper()
	dir, other := t.TempDir(), *p
	other.Cert, other.Key = filepath.Join(dir, "member.crt"), filepath.Join(dir, "member.key")
	key := newKey(t)
	der := sign(t, member, p.authority, key, p.authorityKey)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	writePEM(t, other.Cert, "CERTIFICATE", der)
	writePEM(t, other.Key, "PRIVATE KEY", keyDER)
	other.pair = tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	return &other
}

// Client returns the TLS configuration for clients.
func (p *PKI) Client() *tls.Config {
	return &tls.Config{RootCAs: p.pool, Certificates: []tls.Certificate{p.pair}, MinVersion: tls.VersionTLS12}
}

// Args returns the flags with which a member uses the certificate and requires one, for clients and peers.
func (p *PKI) Args() []string {
	return []string{
		"--cert-file", p.Cert, "--key-file", p.Key, "--trusted-ca-file", p.CA, "--client-cert-auth",
		"--peer-cert-file", p.Cert, "--peer-key-file", p.Key, "--peer-trusted-ca-file", p.CA, "--peer-client-cert-auth",
	}
}

// CtlArgs returns the flags with which etcdctl uses the certificate.
func (p *PKI) CtlArgs() []string { return []string{"--cacert", p.CA, "--cert", p.Cert, "--key", p.Key} }

func newKey(t testing.TB) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func sign(t testing.TB, child, parent *x509.Certificate, key, by *ecdsa.PrivateKey) []byte {
	t.Helper()
	der, err := x509.CreateCertificate(rand.Reader, child, parent, key.Public(), by)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func writePEM(t testing.TB, path, kind string, der []byte) {
	t.Helper()
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
}
