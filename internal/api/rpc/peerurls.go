package rpc

import (
	"crypto/sha1" // etcd defines its IDs by SHA-1; no security depends on it here.
	"encoding/binary"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/keelson-db/keelson/internal/state/membership"
)

// peerURLs parses and normalizes the peer URLs of a member, and keeps their order. It returns
// ErrGRPCMemberBadURLs unless there is one and other members could dial each of them.
func peerURLs(given []string) ([]string, error) {
	if len(given) == 0 {
		return nil, rpctypes.ErrGRPCMemberBadURLs
	}
	var all []string
	for _, text := range given {
		u, err := url.Parse(strings.TrimSpace(text))
		if err != nil {
			return nil, rpctypes.ErrGRPCMemberBadURLs
		}
		switch u.Scheme {
		case "http", "https":
			if _, _, err := net.SplitHostPort(u.Host); err != nil || u.Path != "" {
				return nil, rpctypes.ErrGRPCMemberBadURLs
			}
		case "unix", "unixs":
		default:
			return nil, rpctypes.ErrGRPCMemberBadURLs
		}
		all = append(all, u.String())
	}
	return all, nil
}

// newMemberID returns the ID of a member that joins a running cluster. As in etcd, it is a hash of the sorted
// URLs and the current second, so that a member with the same URLs can be added again later.
func newMemberID(urls []string, now time.Time) uint64 {
	sorted := slices.Sorted(slices.Values(urls))
	sum := sha1.Sum([]byte(strings.Join(sorted, "") + strconv.FormatInt(now.Unix(), 10)))
	return binary.BigEndian.Uint64(sum[:8])
}

// unusedMemberID returns an ID for a new member that no removed member has had. The current second's may be used up:
// a member can rejoin twice in one second, and a clock can step back.
func (s *clusterServer) unusedMemberID(urls []string) uint64 {
	at := time.Now()
	for s.table.Removed(membership.ID(newMemberID(urls, at))) {
		at = at.Add(time.Second)
	}
	return newMemberID(urls, at)
}
