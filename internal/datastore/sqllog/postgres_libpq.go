package sqllog

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/keelson-db/keelson/internal/base/certs"
)

// libpqSettings are the settings of a URL that pgx does not know. pgx would send them to the server, which rejects
// libpq's client-side settings, so those must be taken out before connecting.
type libpqSettings map[string]string

// take removes a setting and returns its value, or that of libpq's environment variable for it.
func (s libpqSettings) take(name string) string {
	value, ok := s[name]
	delete(s, name)
	if ok {
		return value
	}
	return os.Getenv(map[string]string{
		"hostaddr": "PGHOSTADDR", "gssencmode": "PGGSSENCMODE", "sslcrl": "PGSSLCRL", "sslcrldir": "PGSSLCRLDIR",
		"requirepeer": "PGREQUIREPEER", "requiressl": "PGREQUIRESSL",
		"ssl_min_protocol_version": "PGSSLMINPROTOCOLVERSION", "ssl_max_protocol_version": "PGSSLMAXPROTOCOLVERSION",
	}[name])
}

// applyLibpqSettings implements the settings of libpq that pgx lacks, or returns an error that names an unsupported
// one.
func applyLibpqSettings(text string, config *pgx.ConnConfig) (*pgx.ConnConfig, error) {
	addresses := libpqSettings(config.RuntimeParams).take("hostaddr")
	// With hostaddr but no host, pgx has chosen a Unix socket without TLS. Parse the URL again with a host.
	if addresses != "" && strings.HasPrefix(config.Host, "/") {
		separator := "?"
		if strings.Contains(text, "?") {
			separator = "&"
		}
		var err error
		if config, err = pgx.ParseConfig(text + separator + "host=" + url.QueryEscape(addresses)); err != nil {
			return nil, errURL // the error can contain the password
		}
		delete(config.RuntimeParams, "hostaddr")
	}
	s := libpqSettings(config.RuntimeParams)
	first := &pgconn.FallbackConfig{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}
	targets := append([]*pgconn.FallbackConfig{first}, config.Fallbacks...)
	err := cmp.Or(
		s.refuseUnsupported(), s.applyKeepalives(config), s.applyTLS(targets), applyAddresses(addresses, targets))
	if err != nil {
		return nil, err
	}
	config.Host = first.Host
	return config, nil
}

// refuseUnsupported returns an error for a setting that asks for something that Keelson lacks.
func (s libpqSettings) refuseUnsupported() error {
	for _, u := range []struct {
		name     string
		harmless []string
		instead  string
	}{
		{"gssencmode", []string{"disable", "prefer"}, "encrypt with sslmode=verify-full"},
		{"gsslib", []string{"gssapi"}, "remove it"},
		{"gssdelegation", []string{"0"}, "remove it"},
		{"sslcompression", []string{"0", "1"}, "remove it"}, // servers never compress
		{"requiressl", []string{"0"}, "use sslmode=require"},
		{"sslcrldir", nil, "put the lists into one file and name it with sslcrl"},
		{"sslkeylogfile", nil, "remove it"},
		{"requirepeer", nil, "protect the socket with the permissions of its directory"},
		{"replication", []string{"0", "false", "off", "no"}, "remove it"},
		{"load_balance_hosts", []string{"disable", "random"}, "remove it"}, // only the primary is used, in any order
		{"scram_client_key", nil, "use a password"},
		{"scram_server_key", nil, "use a password"},
		{"oauth_issuer", nil, "use a password or a certificate"},
		{"oauth_client_id", nil, "use a password or a certificate"},
		{"oauth_client_secret", nil, "use a password or a certificate"},
		{"oauth_scope", nil, "use a password or a certificate"},
	} {
		value, setting := s.take(u.name), u.name
		if value == "" || slices.Contains(u.harmless, value) {
			continue
		}
		if u.harmless != nil {
			setting += "=" + value
		}
		return fmt.Errorf("the setting %s is not supported for the datastore: %s", setting, u.instead)
	}
	return nil
}

// applyKeepalives implements keepalives, keepalives_idle, keepalives_interval and keepalives_count.
func (s libpqSettings) applyKeepalives(config *pgx.ConnConfig) error {
	var errs []error
	number := func(name, otherwise string) int {
		value := cmp.Or(s.take(name), otherwise)
		n, err := strconv.ParseUint(value, 10, 31)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s must be a whole number, not %q: correct it in the URL of the datastore",
				name, value))
		}
		return int(n)
	}
	dialer := net.Dialer{KeepAlive: -1, KeepAliveConfig: net.KeepAliveConfig{
		Enable:   number("keepalives", "1") != 0,
		Idle:     time.Duration(number("keepalives_idle", "0")) * time.Second,
		Interval: time.Duration(number("keepalives_interval", "0")) * time.Second,
		Count:    number("keepalives_count", "0"),
	}}
	config.DialFunc = dialer.DialContext
	return cmp.Or(errs...)
}

// applyTLS implements sslcrl and the minimum and maximum protocol versions.
func (s libpqSettings) applyTLS(targets []*pgconn.FallbackConfig) error {
	lowest, lowestErr := s.tlsVersion("ssl_min_protocol_version")
	highest, highestErr := s.tlsVersion("ssl_max_protocol_version")
	if err := cmp.Or(lowestErr, highestErr); err != nil {
		return err
	}
	crl := s.take("sslcrl")
	for _, target := range targets {
		c := target.TLSConfig
		if c == nil {
			continue
		}
		c.MinVersion, c.MaxVersion = max(lowest, tls.VersionTLS12), highest
		if crl == "" {
			continue
		}
		var err error
		if c.VerifyConnection, err = certs.RefuseRevoked(crl, c.RootCAs); err != nil {
			return fmt.Errorf("read the sslcrl of the datastore: %w", err)
		}
	}
	return nil
}

// tlsVersion returns the version of TLS in a setting, 0 if there is none.
func (s libpqSettings) tlsVersion(name string) (uint16, error) {
	value := s.take(name)
	version, ok := map[string]uint16{
		"": 0, "tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12,
		"tlsv1.3": tls.VersionTLS13,
	}[strings.ToLower(value)]
	if !ok {
		return 0, fmt.Errorf("%s must be TLSv1.2 or TLSv1.3, not %q: correct it in the URL of the datastore",
			name, value)
	}
	return version, nil
}

// applyAddresses implements hostaddr: each host is dialled at its address, and its name is still used to verify the
// certificate.
func applyAddresses(list string, targets []*pgconn.FallbackConfig) error {
	if list == "" {
		return nil
	}
	for address := range strings.SplitSeq(list, ",") {
		if _, err := netip.ParseAddr(address); err != nil && address != "" {
			return fmt.Errorf("hostaddr must be an IP address, not %q: correct it in the URL of the datastore", address)
		}
		if len(targets) == 0 {
			return errAddressCount
		}
		n := 1
		if len(targets) > 1 && targets[1].Host == targets[0].Host &&
			(targets[0].TLSConfig == nil) != (targets[1].TLSConfig == nil) {
			n = 2 // sslmode prefer and allow try a host with and without TLS
		}
		for _, target := range targets[:n] {
			target.Host = cmp.Or(address, target.Host)
		}
		targets = targets[n:]
	}
	if len(targets) > 0 {
		return errAddressCount
	}
	return nil
}

var errAddressCount = errors.New("hostaddr must have one address for each host: correct it in the URL of the datastore")
