package bootstrap

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/version"

	"github.com/keelson-db/keelson/internal/state/membership"
)

const (
	// maxResponseBytes is the maximum size of a response of another member, in bytes.
	maxResponseBytes = 4 << 20
	// clusterIDHeader is the header with the cluster ID in hexadecimal.
	clusterIDHeader = "X-Etcd-Cluster-ID"
)

// peerClient sends HTTP requests to the peer ports of other members.
type peerClient struct {
	client *http.Client
	log    *slog.Logger
}

// remoteCluster is a running cluster as reported by one of its members. The members are sorted by ID.
type remoteCluster struct {
	id      uint64
	members []membership.Member
	leader  membership.ID // 0 if it is not known
}

// String returns the members in the format of --initial-cluster. Members that have not started have no name yet.
func (c *remoteCluster) String() string {
	listed := initialCluster{}
	for _, m := range c.members {
		name := m.Name
		if name == "" {
			name = "(not started)"
		}
		listed[name] = append(listed[name], m.PeerURLs...)
	}
	return listed.String()
}

func (c *remoteCluster) find(id membership.ID) (membership.Member, bool) {
	for _, m := range c.members {
		if m.ID == id {
			return m, true
		}
	}
	return membership.Member{}, false
}

// otherPeerURLs returns the sorted peer URLs of the other members, with those of the leader last, to spare it. It leaves out read
// replicas, which may be far away or behind.
func (c *remoteCluster) otherPeerURLs(local membership.ID) []string {
	var all, leading []string
	for _, m := range c.members {
		switch {
		case m.ID == local, m.Replica:
		case m.ID == c.leader:
			leading = m.PeerURLs
		default:
			all = append(all, m.PeerURLs...)
		}
	}
	slices.Sort(all)
	return append(all, leading...)
}

// plan returns the Plan of a member of the running cluster.
func (c *remoteCluster) plan(local membership.ID) Plan {
	return Plan{Cluster: c.id, Local: local, Members: c.members, Existing: true, Sources: c.otherPeerURLs(local)}
}

// members reads the member list at a peer URL.
func (c peerClient) members(ctx context.Context, u string, limit time.Duration) (*remoteCluster, error) {
	body, header, err := c.get(ctx, u+"/members", limit)
	if err != nil {
		return nil, err
	}
	return parseCluster(body, header)
}

var errNoMembers = errors.New("failed to get raft cluster member(s) from the given URLs")

func parseCluster(body []byte, header http.Header) (*remoteCluster, error) {
	var members []membership.Member
	if err := json.Unmarshal(body, &members); err != nil {
		return nil, fmt.Errorf("read the list of members: %w", err)
	}
	return newRemoteCluster(header, members)
}

// newRemoteCluster validates and sorts a member list. The cluster ID is in the header.
func newRemoteCluster(header http.Header, members []membership.Member) (*remoteCluster, error) {
	id, err := strconv.ParseUint(header.Get(clusterIDHeader), 16, 64)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's id: %w", err)
	}
	if len(members) == 0 {
		return nil, errNoMembers
	}
	slices.SortFunc(members, func(a, b membership.Member) int { return cmp.Compare(a.ID, b.ID) })
	for i, m := range members {
		if m.ID == 0 || i > 0 && m.ID == members[i-1].ID {
			return nil, fmt.Errorf("read the list of members: the ID %x is invalid", uint64(m.ID))
		}
		if len(m.PeerURLs) == 0 {
			return nil, fmt.Errorf("read the list of members: member %x has no peer URLs", uint64(m.ID))
		}
	}
	return &remoteCluster{id: id, members: members}, nil
}

// version reads the versions of a member and of its cluster.
func (c peerClient) version(ctx context.Context, m membership.Member, limit time.Duration) (v version.Versions, err error) {
	err = c.getFromMember(ctx, m, "/version", limit, func(body []byte) error { return json.Unmarshal(body, &v) })
	return v, err
}

// downgradeEnabled asks a member whether its cluster is being downgraded.
func (c peerClient) downgradeEnabled(ctx context.Context, m membership.Member, limit time.Duration) (on bool, err error) {
	err = c.getFromMember(ctx, m, "/downgrade/enabled", limit, func(body []byte) (err error) {
		on, err = strconv.ParseBool(string(body))
		return err
	})
	return on, err
}

var errNoURLs = errors.New("the member has no peer URL")

// getFromMember requests a path at each peer URL of a member until read accepts a response.
func (c peerClient) getFromMember(ctx context.Context, m membership.Member, path string, limit time.Duration, read func(body []byte) error) error {
	err := errNoURLs
	for _, u := range m.PeerURLs {
		var body []byte
		if body, _, err = c.get(ctx, u+path, limit); err == nil {
			err = read(body)
		}
		if err == nil {
			return nil
		}
		c.log.Warn("a member does not answer", "url", u+path, "member", fmt.Sprintf("%x", uint64(m.ID)), "error", err.Error())
	}
	return err
}

func (c peerClient) get(ctx context.Context, u string, limit time.Duration) ([]byte, http.Header, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u, nil)
	if err != nil {
		return nil, nil, err
	}
	return c.do(request, limit)
}

// do sends a request and reads the response. It does not follow redirects. For any status except 200 it returns a
// statusError.
func (c peerClient) do(request *http.Request, limit time.Duration) ([]byte, http.Header, error) {
	client := *c.client
	client.Timeout = limit
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	answer, err := client.Do(request)
	if err != nil {
		return nil, nil, err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(io.LimitReader(answer.Body, maxResponseBytes+1))
	switch {
	case err != nil:
		return nil, nil, err
	case len(body) > maxResponseBytes:
		return nil, nil, fmt.Errorf("%s answers with more than %d bytes", request.URL, maxResponseBytes)
	case answer.StatusCode != http.StatusOK:
		return nil, nil, &statusError{status: answer.StatusCode, text: strings.TrimSpace(string(body[:min(len(body), maxErrorBytes)]))}
	}
	return body, answer.Header, nil
}

// maxErrorBytes limits the text of a statusError, in bytes.
const maxErrorBytes = 512

// statusError reports a response with a status other than 200.
type statusError struct {
	status int
	text   string
}

// Error returns the status and the text of the response.
func (e *statusError) Error() string { return fmt.Sprintf("status %d: %s", e.status, e.text) }

// hint returns an explanation to append to the error; empty if the text is enough.
func (e *statusError) hint(replica bool) string {
	switch {
	case e.status != http.StatusNotFound:
		return ""
	case replica:
		return "; that is no peer port of Keelson, or its release has no read replicas: upgrade all members first"
	}
	return "; is that the peer port of a member of Keelson?"
}
