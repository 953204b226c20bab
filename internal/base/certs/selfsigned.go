package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"time"
)

// maxValidityYears limits the validity: a certificate's dates end with the year 9999.
const maxValidityYears = 1000

// ErrValidity is returned for a validity of zero or too many years.
var ErrValidity = errors.New("selfSignedCertValidity is invalid,it should be greater than 0")

// SelfSigned returns the files of a self-signed certificate and its key in dir. It keeps an existing
// certificate until that expires, and otherwise creates one for the hosts that is valid for the given number
// of years.
func SelfSigned(dir string, hosts []string, years uint, log *slog.Logger) (certFile, keyFile string, err error) {
	if years == 0 || years > maxValidityYears {
		return "", "", ErrValidity
	}
	certFile, keyFile = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	if pair, err := tls.LoadX509KeyPair(certFile, keyFile); err == nil && time.Now().Before(pair.Leaf.NotAfter) {
		return certFile, keyFile, nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", "", fmt.Errorf("create a self-signed certificate: %w", err)
	}
	cert, key, err := selfSign(hosts, time.Now(), years)
	if err != nil {
		return "", "", fmt.Errorf("create a self-signed certificate: %w", err)
	}
	// If the process stops between the two writes, the next start finds no valid pair and creates both again.
	if err := errors.Join(writePEMFile(keyFile, "EC PRIVATE KEY", key), writePEMFile(certFile, "CERTIFICATE", cert)); err != nil {
		return "", "", fmt.Errorf("create a self-signed certificate: %w", err)
	}
	log.Warn("created a self-signed certificate: connections are encrypted, but clients cannot verify the identity of this server", "file", certFile, "years", years)
	return certFile, keyFile, nil
}

// selfSign returns a new certificate and its key in DER.
func selfSign(hosts []string, now time.Time, years uint) (cert, key []byte, err error) {
	template := x509.Certificate{
		Subject:               pkix.Name{Organization: []string{"Keelson"}},
		NotBefore:             time.Unix(0, 0), // a clock that is ahead now must not make it invalid later
		NotAfter:              now.AddDate(int(years), 0, 0),
		KeyUsage:              x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
		IsCA:                  true, // so that a client can use this certificate as its trusted authority
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else if host != "" {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	if cert, err = x509.CreateCertificate(rand.Reader, &template, &template, &private.PublicKey, private); err != nil {
		return nil, nil, err
	}
	key, err = x509.MarshalECPrivateKey(private)
	return cert, key, err
}

// writePEMFile writes a PEM file atomically: it writes a temporary file and renames it.
func writePEMFile(path, kind string, der []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	_, err = f.Write(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}
