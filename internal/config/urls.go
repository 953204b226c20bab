package config

import (
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
)

// parseURLs parses comma-separated URLs. It sorts them and removes duplicates.
func parseURLs(value string) ([]url.URL, error) {
	all, err := parseURLList(strings.Split(value, ","))
	return slices.CompactFunc(all, func(a, b url.URL) bool { return a.String() == b.String() }), err
}

// parseURLList parses and sorts URLs. As in etcd, http and https need a host:port and no path.
func parseURLList(values []string) ([]url.URL, error) {
	all := make([]url.URL, 0, len(values))
	for _, value := range values {
		value = strings.TrimSpace(value)
		u, err := url.Parse(value)
		if err != nil {
			return nil, err
		}
		switch u.Scheme {
		case "http", "https":
			if _, _, err := net.SplitHostPort(u.Host); err != nil {
				return nil, fmt.Errorf(`URL address does not have the form "host:port": %s`, value)
			}
			if u.Path != "" {
				return nil, fmt.Errorf("URL must not contain a path: %s", value)
			}
		case "unix", "unixs":
		default:
			return nil, fmt.Errorf("URL scheme must be http, https, unix, or unixs: %s", value)
		}
		all = append(all, *u)
	}
	slices.SortFunc(all, func(a, b url.URL) int { return strings.Compare(a.String(), b.String()) })
	return all, nil
}

// URLStrings returns the texts of URLs, in the same order.
func URLStrings(list []url.URL) []string {
	out := make([]string, len(list))
	for i := range list {
		out[i] = list[i].String()
	}
	return out
}

func joinURLs(list []url.URL) string { return strings.Join(URLStrings(list), ",") }

func isSocket(u *url.URL) bool { return u.Scheme == "unix" || u.Scheme == "unixs" }

// checkBindURLs returns an error for a host name other than localhost, so that a listener does not depend on DNS.
func checkBindURLs(list []url.URL) error {
	return checkHosts(list, func(host string) bool { return host == "localhost" || net.ParseIP(host) != nil }, "expected IP in URL for binding")
}

// checkHostURLs returns an error for a URL without a host, because clients and members connect to an advertised URL.
func checkHostURLs(list []url.URL) error {
	return checkHosts(list, func(host string) bool { return host != "" }, "unexpected empty host")
}

// checkHosts returns an error for the first URL whose host is not valid. Sockets have no host.
func checkHosts(list []url.URL, valid func(host string) bool, problem string) error {
	for i := range list {
		u := &list[i]
		if isSocket(u) {
			continue
		}
		host, _, err := net.SplitHostPort(u.Host)
		if err != nil {
			return err
		}
		if !valid(host) {
			return fmt.Errorf("%s (%s)", problem, u.String())
		}
	}
	return nil
}

// parseOrigins accepts "*", an empty value or web origins. Unlike in etcd, a port is not required, because browsers
// omit the default port.
func parseOrigins(value string) ([]string, error) {
	all := splitList(value)
	for _, origin := range all {
		if origin == "*" {
			continue
		}
		u, err := url.Parse(origin)
		if err != nil {
			return nil, err
		}
		if (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" {
			return nil, fmt.Errorf("an origin has the form http://host or https://host:port: %s", origin)
		}
		if u.Path != "" {
			return nil, fmt.Errorf("URL must not contain a path: %s", origin)
		}
	}
	return all, nil
}

// ParseInitialCluster parses a list such as "n1=url,n1=url2,n2=url". It returns the sorted peer URLs of each member.
func ParseInitialCluster(value string) (map[string][]string, error) {
	byName := map[string][]string{}
	for _, pair := range strings.Split(value, ",") {
		if pair == "" {
			continue
		}
		name, peerURL, _ := strings.Cut(pair, "=")
		byName[name] = append(byName[name], peerURL)
	}
	for name, texts := range byName {
		list, err := parseURLList(texts)
		if err != nil {
			return nil, err
		}
		byName[name] = URLStrings(list)
	}
	return byName, nil
}
