package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/base/invariant"
)

// reloadInterval is how often the files are checked for changes.
const reloadInterval = time.Second

// Options names the files and sets the requirements for the certificates of the other side.
type Options struct {
	// CertFile and KeyFile hold the server's certificate chain and its key, in PEM.
	CertFile, KeyFile string
	// ClientCertFile and ClientKeyFile are used for outgoing connections; by default CertFile and KeyFile
	// are.
	ClientCertFile, ClientKeyFile string
	// TrustedCAFile holds the trusted authorities, in PEM. If it is set, every client must present a
	// certificate. Otherwise the system's authorities are used to verify servers.
	TrustedCAFile string
	// CRLFile holds certificate revocation lists, any number in PEM or one in DER.
	CRLFile string
	// ClientCertAuth requires a certificate of every client. Without TrustedCAFile, one of the system's
	// authorities must have signed it.
	ClientCertAuth bool
	// AllowedCNs, if set, lists the common names that the other side's certificate may have.
	AllowedCNs []string
	// AllowedHostnames, if set, lists names and addresses. The other side's certificate must be valid for one
	// of them.
	AllowedHostnames []string
	// MatchAddress requires that a client certificate with names or addresses matches the client's address.
	MatchAddress bool
	// Resolver is used for MatchAddress; nil means net.DefaultResolver.
	Resolver Resolver

	// ServerName, if set, is the name that a server's certificate must contain, regardless of the host in the
	// address.
	ServerName string
	// InsecureSkipVerify accepts every server certificate: connections are encrypted, but the server is not
	// authenticated.
	InsecureSkipVerify bool

	// Protocols are offered by ALPN on outgoing connections; the default is HTTP/2 and HTTP/1.1. Incoming
	// connections always accept both.
	Protocols []string
	// CipherSuites are allowed with TLS 1.2; empty means Go's defaults.
	CipherSuites []uint16
	// MinVersion and MaxVersion limit the TLS version; 0 means TLS 1.2 and the highest supported one.
	MinVersion, MaxVersion uint16
}

// Empty reports whether no server certificate is configured.
func (o *Options) Empty() bool { return o.CertFile == "" && o.KeyFile == "" }

// RequiresClientCert reports whether clients must present a certificate.
func (o *Options) RequiresClientCert() bool { return o.ClientCertAuth || o.TrustedCAFile != "" }

// Validate validates the options without reading any file.
func (o *Options) Validate() error {
	if (o.CertFile == "") != (o.KeyFile == "") {
		return fmt.Errorf("KeyFile and CertFile must both be present[key: %v, cert: %v]", o.KeyFile, o.CertFile)
	}
	if (o.ClientKeyFile == "") != (o.ClientCertFile == "") {
		return fmt.Errorf("ClientKeyFile and ClientCertFile must both be present or both absent: key: %v, cert: %v]", o.ClientKeyFile, o.ClientCertFile)
	}
	if len(o.AllowedCNs) > 0 && len(o.AllowedHostnames) > 0 {
		return fmt.Errorf("AllowedCNs and AllowedHostnames are mutually exclusive (cns=%q, hostnames=%q)", o.AllowedCNs, o.AllowedHostnames)
	}
	return nil
}

// Reloader holds the current TLS configurations. Handshakes load them through one atomic pointer. Run reads the
// files and replaces the pointer.
type Reloader struct {
	options Options
	log     *slog.Logger

	current atomic.Pointer[tlsConfigs]

	// The files are used by Open and then only by Run. Files that are not configured are nil and not in files.
	files       []reloadable
	pair        *watchedFile[tls.Certificate]
	clientPair  *watchedFile[tls.Certificate]
	authorities *watchedFile[authorities]
	crlFile     *watchedFile[*crlSet]
	warned      map[*x509.RevocationList]bool // expired lists that a warning was logged for
}

// reloadable is a watchedFile of any type.
type reloadable interface {
	open() error
	reload(log *slog.Logger) (changed bool)
}

// tlsConfigs holds the configurations for new handshakes. They are immutable.
type tlsConfigs struct{ server, client *tls.Config }

// authorities is a parsed bundle of authorities.
type authorities struct {
	list []*x509.Certificate
	pool *x509.CertPool
}

// Open reads all files. Any problem with them is an error here, while Run only logs it. Without CertFile the
// Reloader can be used for outgoing connections only.
func Open(o Options, log *slog.Logger) (*Reloader, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	k := &Reloader{options: o, log: log, warned: map[*x509.RevocationList]bool{}}
	if o.CertFile != "" {
		k.pair = newKeyPairFile("certificate", o.CertFile, o.KeyFile)
		k.files = append(k.files, k.pair)
	}
	if o.ClientCertFile != "" {
		k.clientPair = newKeyPairFile("client certificate", o.ClientCertFile, o.ClientKeyFile)
		k.files = append(k.files, k.clientPair)
	}
	if o.TrustedCAFile != "" {
		k.authorities = &watchedFile[authorities]{name: "trusted authorities", paths: []string{o.TrustedCAFile}, parse: parseAuthorities,
			hint: "replace it with a PEM file that contains at least one certificate"}
		k.files = append(k.files, k.authorities)
	}
	if o.CRLFile != "" { // after the authorities, which verify the lists
		k.crlFile = &watchedFile[*crlSet]{name: "certificate revocation list", paths: []string{o.CRLFile}, parse: k.parseCRLs,
			hint: "replace it with a complete list, signed by its authority"}
		k.files = append(k.files, k.crlFile)
	}
	for _, p := range k.files {
		if err := p.open(); err != nil {
			return nil, err
		}
	}
	k.current.Store(k.build())
	return k, nil
}

func newKeyPairFile(name, certFile, keyFile string) *watchedFile[tls.Certificate] {
	return &watchedFile[tls.Certificate]{name: name, paths: []string{certFile, keyFile}, parse: parseKeyPair,
		hint: "provide a certificate and the key that belongs to it"}
}

func parseKeyPair(contents [][]byte) (tls.Certificate, error) {
	return tls.X509KeyPair(contents[0], contents[1])
}

func parseAuthorities(contents [][]byte) (authorities, error) {
	found := authorities{pool: x509.NewCertPool()}
	for rest := contents[0]; ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return authorities{}, err
		}
		found.list = append(found.list, cert)
		found.pool.AddCert(cert)
	}
	if len(found.list) == 0 {
		return authorities{}, errors.New("the file contains no PEM certificate")
	}
	return found, nil
}

func (r *Reloader) trusted() []*x509.Certificate {
	if r.authorities == nil {
		return nil
	}
	return r.authorities.value.list
}

func (r *Reloader) parseCRLs(contents [][]byte) (*crlSet, error) {
	return parseCRLSet(contents[0], r.trusted())
}

// build returns the configurations for new handshakes.
func (r *Reloader) build() *tlsConfigs {
	o := &r.options
	common := &tls.Config{
		NextProtos:   []string{"h2", "http/1.1"},
		CipherSuites: o.CipherSuites,
		MinVersion:   max(o.MinVersion, tls.VersionTLS12),
		MaxVersion:   o.MaxVersion,
		// A resumed session would use a certificate that was verified against older files.
		SessionTicketsDisabled: true,
	}
	g := verifier{cns: o.AllowedCNs, hostnames: o.AllowedHostnames, trusted: r.trusted(), revoked: r.revocations()}
	s := &tlsConfigs{client: r.buildClient(common.Clone(), g)}
	if r.pair != nil {
		s.server = r.buildServer(common, g)
	}
	return s
}

func (r *Reloader) buildServer(c *tls.Config, g verifier) *tls.Config {
	c.Certificates = []tls.Certificate{r.pair.value}
	if !r.options.RequiresClientCert() {
		return c
	}
	c.ClientAuth = tls.RequireAndVerifyClientCert
	c.VerifyConnection = g.verify
	if r.authorities != nil {
		c.ClientCAs = r.authorities.value.pool
	}
	return c
}

// ServerConfig returns the configuration for a listener. It stays valid when files change: each handshake
// uses the files that were read last.
func (r *Reloader) ServerConfig() *tls.Config {
	invariant.Check(r.pair != nil, "a listener has a certificate")
	c := r.current.Load().server.Clone()
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c := r.current.Load().server
		if r.options.MatchAddress && c.VerifyConnection != nil {
			c = r.withAddressCheck(c, hello)
		}
		return c, nil
	}
	return c
}

// Run checks the files every reloadInterval and applies changes until the context is done.
func (r *Reloader) Run(ctx context.Context) error {
	r.warnExpiredCRLs(time.Now())
	for range ctxtime.Ticks(ctx, reloadInterval) {
		r.reload()
		r.warnExpiredCRLs(time.Now())
	}
	return nil
}

// reload applies all changes, in the order in which Open reads the files.
func (r *Reloader) reload() {
	before, changed := r.revocations(), false
	for _, p := range r.files {
		changed = p.reload(r.log) || changed
	}
	if !changed {
		return
	}
	if r.revocations() != before {
		clear(r.warned)
	}
	r.current.Store(r.build())
}

func (r *Reloader) revocations() *crlSet {
	if r.crlFile == nil {
		return nil
	}
	return r.crlFile.value
}

// warnExpiredCRLs logs one warning for each expired list. The list stays in force.
func (r *Reloader) warnExpiredCRLs(now time.Time) {
	if r.crlFile == nil {
		return
	}
	for _, list := range r.crlFile.value.lists {
		if next := list.NextUpdate; !next.IsZero() && now.After(next) && !r.warned[list] {
			r.warned[list] = true
			r.log.Warn("the certificate revocation list is out of date: its entries stay in force, but newer revocations are missing",
				"file", r.options.CRLFile, "issuer", list.Issuer.String(), "next-update", next, "hint", "fetch a new list from the authority")
		}
	}
}
