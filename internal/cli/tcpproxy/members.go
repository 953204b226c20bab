package tcpproxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
)

// Resolver looks up DNS records. net.Resolver implements it.
type Resolver interface {
	// LookupSRV returns the SRV records of a service in a domain.
	LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
}

// ParseEndpoints returns the members for a list of endpoints, each HOST:PORT or a URL.
func ParseEndpoints(endpoints []string) ([]*net.SRV, error) {
	var members []*net.SRV
	for _, e := range endpoints {
		hostPort := e
		if u, err := url.Parse(e); err == nil && u.Host != "" {
			hostPort = u.Host
		}
		host, port, err := net.SplitHostPort(hostPort)
		if err != nil {
			return nil, fmt.Errorf("the endpoint %q is not HOST:PORT: %w", e, err)
		}
		number, err := strconv.ParseUint(port, 10, 16)
		if err != nil {
			return nil, fmt.Errorf("the endpoint %q has no valid port: %w", e, err)
		}
		members = append(members, &net.SRV{Target: host, Port: uint16(number)})
	}
	return members, nil
}

// DiscoverMembers returns the members in the SRV records of a domain, from the service etcd-client-ssl and, if
// plain is set, also from etcd-client. If name is not empty, it is appended to the service name.
func DiscoverMembers(ctx context.Context, resolver Resolver, domain, name string, plain bool) ([]*net.SRV, error) {
	services := []string{"etcd-client-ssl"}
	if plain {
		services = append(services, "etcd-client")
	}
	var members []*net.SRV
	var errs []error
	for _, service := range services {
		if name != "" {
			service += "-" + name
		}
		_, records, err := resolver.LookupSRV(ctx, service, "tcp", domain)
		errs = append(errs, err)
		for _, r := range records {
			r.Target = strings.TrimSuffix(r.Target, ".")
			members = append(members, r)
		}
	}
	if len(members) == 0 {
		return nil, fmt.Errorf("the domain %s has no SRV records of members: %w", domain, errors.Join(errs...))
	}
	return members, nil
}

// ErrLoop is wrapped by the error that CheckLoop returns for an endpoint that is the listener itself.
var ErrLoop = errors.New("the address on which the gateway listens")

// CheckLoop returns an error if one of the members is the gateway itself, which listens at l.
func CheckLoop(l *net.TCPListener, members []*net.SRV) error {
	own := l.Addr().(*net.TCPAddr)
	for _, r := range members {
		member, err := net.ResolveTCPAddr("tcp", address(r))
		if err != nil {
			return fmt.Errorf("resolve the endpoint %s: %w", address(r), err)
		}
		if member.Port == own.Port && (member.IP.Equal(own.IP) || own.IP.IsUnspecified() && member.IP.IsLoopback()) {
			return fmt.Errorf("the endpoint %s is %w: set --endpoints to the addresses of the members",
				address(r), ErrLoop)
		}
	}
	return nil
}
