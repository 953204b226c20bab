package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"
)

// identity is a self-signed certificate that all members and clients of a cluster present and trust.
type identity struct {
	file, key string // PEM files
	client    *tls.Config
}

func newIdentity(dir string) (*identity, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	template.Subject.CommonName = "bench"
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("sign a certificate: %w", err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode a key: %w", err)
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	id := &identity{file: filepath.Join(dir, "member.crt"), key: filepath.Join(dir, "member.key"), client: &tls.Config{
		RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
	}}
	id.client.RootCAs.AppendCertsFromPEM(text)
	return id, errors.Join(os.WriteFile(id.file, text, 0o600),
		os.WriteFile(id.key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), 0o600))
}

// flags returns the flags with which a member requires mutual TLS of clients and peers.
func (id *identity) flags() []string {
	return []string{
		"--cert-file", id.file, "--key-file", id.key, "--trusted-ca-file", id.file, "--client-cert-auth",
		"--peer-cert-file", id.file, "--peer-key-file", id.key, "--peer-trusted-ca-file", id.file, "--peer-client-cert-auth",
	}
}

// scheme returns the beginning of a member's URLs. A nil identity means plain text.
func (id *identity) scheme() string {
	if id == nil {
		return "http://"
	}
	return "https://"
}

// config returns the TLS configuration of a client, which is nil for a nil identity.
func (id *identity) config() *tls.Config {
	if id == nil {
		return nil
	}
	return id.client.Clone()
}
