package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

const (
	// resolveTimeout is the timeout for resolving the host names in two lists of URLs.
	resolveTimeout = 30 * time.Second
	// resolvePause is the time before a failed lookup is repeated.
	resolvePause = time.Second
)

// hostCache resolves host names and caches the addresses. waitAddresses retries failed lookups, because the DNS records
// of members are often created at the same time as the members.
type hostCache struct {
	resolver Resolver
	log      *slog.Logger
	cached   map[string][]net.IPAddr
}

// errUnresolved reports that a URL's host name could not be resolved.
var errUnresolved = errors.New("failed to resolve")

var errNoAddress = errors.New("the name has no address")

// addresses returns the addresses of a host name or of a literal IP address.
func (h *hostCache) addresses(ctx context.Context, host string) ([]net.IPAddr, error) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []net.IPAddr{{IP: addr.Unmap().AsSlice(), Zone: addr.Zone()}}, nil
	}
	if known, ok := h.cached[host]; ok {
		return known, nil
	}
	found, err := h.resolver.LookupIPAddr(ctx, host)
	if err == nil && len(found) == 0 {
		err = errNoAddress
	}
	if err == nil {
		h.cached[host] = found
	}
	return found, err
}

// waitAddresses repeats the lookup until it succeeds or the context is done.
func (h *hostCache) waitAddresses(ctx context.Context, host string) ([]net.IPAddr, error) {
	for {
		found, err := h.addresses(ctx, host)
		if err == nil {
			return found, nil
		}
		h.log.Warn("a name has no address yet", "host", host, "error", err.Error(), "ask-again-in", resolvePause.String())
		if !ctxtime.Sleep(ctx, resolvePause) {
			return nil, err
		}
	}
}

// resolvedURL is a peer URL with the addresses of its host.
type resolvedURL struct {
	scheme, host, port, path string
	addresses                []net.IPAddr // empty for localhost and Unix sockets
}

// String returns the URL with the first address instead of the host name.
func (r resolvedURL) String() string {
	host := r.host
	if len(r.addresses) > 0 {
		host = r.addresses[0].String()
	}
	if r.port != "" {
		host = net.JoinHostPort(host, r.port)
	}
	return r.scheme + "://" + host + r.path
}

// sameAddress reports whether two URLs have the same host name or a common address, and are equal otherwise.
func (r resolvedURL) sameAddress(other resolvedURL) bool {
	if r.scheme != other.scheme || r.port != other.port || r.path != other.path {
		return false
	}
	return r.host == other.host || slices.ContainsFunc(r.addresses, func(a net.IPAddr) bool { return contains(other.addresses, a) })
}

func contains(all []net.IPAddr, addr net.IPAddr) bool {
	return slices.ContainsFunc(all, func(a net.IPAddr) bool { return a.IP.Equal(addr.IP) && a.Zone == addr.Zone })
}

// parseURLs parses URLs in the order of their texts and normalizes literal IP addresses.
func parseURLs(texts []string) ([]resolvedURL, error) {
	var all []resolvedURL
	for _, text := range slices.Sorted(slices.Values(texts)) {
		u, err := url.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("failed to parse string to URL: %q", text)
		}
		r := resolvedURL{scheme: u.Scheme, host: u.Hostname(), port: u.Port(), path: u.Path}
		if addr, err := netip.ParseAddr(r.host); err == nil {
			r.host = addr.Unmap().String()
		}
		all = append(all, r)
	}
	return all, nil
}

// resolve sets the addresses, except for localhost and Unix sockets.
func (h *hostCache) resolve(ctx context.Context, urls []resolvedURL) error {
	for i := range urls {
		r := &urls[i]
		if r.host == "localhost" || strings.HasPrefix(r.scheme, "unix") {
			continue
		}
		var err error
		if r.addresses, err = h.waitAddresses(ctx, r.host); err != nil {
			return fmt.Errorf("%w %q (%w)", errUnresolved, r.String(), err)
		}
	}
	return nil
}

// equalURLs reports whether two lists contain the same URLs, without resolving host names.
func equalURLs(a, b []string) bool {
	x, errX := parseURLs(a)
	y, errY := parseURLs(b)
	return errX == nil && errY == nil && slices.EqualFunc(x, y, func(r, q resolvedURL) bool { return r.String() == q.String() })
}

// compareURLs returns nil if two lists of URLs have the same addresses; otherwise the error names a difference.
func (h *hostCache) compareURLs(ctx context.Context, a, b []string) error {
	if len(a) != len(b) {
		return fmt.Errorf("len(%q) != len(%q)", a, b)
	}
	if equalURLs(a, b) {
		return nil
	}
	x, err := parseURLs(a)
	if err != nil {
		return err
	}
	y, err := parseURLs(b)
	if err != nil {
		return err
	}
	if err := h.resolve(ctx, x); err != nil {
		return err
	}
	if err := h.resolve(ctx, y); err != nil {
		return err
	}
	return matchURLs(x, y)
}

// matchURLs returns an error unless each URL in x has the same address as a different one in y.
func matchURLs(x, y []resolvedURL) error {
	free := slices.Clone(y)
	for _, r := range x {
		i := slices.IndexFunc(free, r.sameAddress)
		if i < 0 {
			return firstDifference(x, y)
		}
		free = slices.Delete(free, i, i+1)
	}
	return nil
}

func firstDifference(x, y []resolvedURL) error {
	for i, texts := 0, [2][]string{urlStrings(x), urlStrings(y)}; i < len(x); i++ {
		if texts[0][i] != texts[1][i] {
			return fmt.Errorf("resolved urls: %q != %q", texts[0][i], texts[1][i])
		}
	}
	return fmt.Errorf("resolved urls: %q != %q", urlStrings(x), urlStrings(y))
}

func urlStrings(urls []resolvedURL) []string {
	var texts []string
	for _, r := range urls {
		texts = append(texts, r.String())
	}
	slices.Sort(texts)
	return texts
}
