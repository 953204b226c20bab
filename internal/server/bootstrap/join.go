package bootstrap

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/base/invariant"
	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/state/membership"
)

const (
	// JoinPath is the path on the peer port for requests to join the cluster: a POST of a JoinRequest.
	JoinPath = "/members/join"
	// JoinReplicaPath is that path for a read replica. A release without replicas would ignore a field and add a learner.
	JoinReplicaPath = JoinPath + "/replica"

	// joinTimeout is the timeout of a join, over all members and retries.
	joinTimeout = time.Minute
	// joinPause is the time between two rounds of requests.
	joinPause = time.Second
	// joinRequestTimeout is the timeout of one request, which includes committing the membership change.
	joinRequestTimeout = 15 * time.Second
	// joinProbeTimeout is the timeout for reading the member list before a request is sent to one of several members.
	// A member that is paused or restarting is skipped.
	joinProbeTimeout = 3 * time.Second
)

// JoinRequest is the request of a member without data to join a running cluster.
type JoinRequest struct {
	// Name is the member's name; empty if --name was not set.
	Name string `json:"name,omitempty"`
	// PeerURLs are the member's peer URLs. They identify it: a repeated request gets the same response.
	PeerURLs []string `json:"peerURLs"`
	// Version is the etcd API version of the member's release, such as 3.7.0.
	Version string `json:"version"`
	// Secret is the secret of the join token; empty if there is none.
	Secret string `json:"secret,omitempty"`
	// Replaces is the member's ID before it lost its data; 0 for a new member.
	Replaces membership.ID `json:"replaces,omitempty"`
	// Replica says that the request was sent to JoinReplicaPath.
	Replica bool `json:"-"`
}

// JoinResponse describes the cluster to a member that has joined it.
type JoinResponse struct {
	// Cluster is the cluster ID, and Local the ID of the new member.
	Cluster uint64
	Local   membership.ID
	// Members are all members, including the new one.
	Members []membership.Member
	// Leader is the ID of the leader; 0 if it is not known.
	Leader membership.ID
}

// joinResponseBody is the JSON form of a JoinResponse. The cluster ID is in a header.
type joinResponseBody struct {
	ID      membership.ID       `json:"id"`
	Members []membership.Member `json:"members"`
	Leader  membership.ID       `json:"leader,omitempty"`
}

// planJoin asks the members in --join to add this one.
func (p *planner) planJoin(ctx context.Context) (Plan, error) {
	plan, err := p.requestJoin(ctx, p.config.Join, p.previousID(ctx))
	if err != nil {
		return Plan{}, fmt.Errorf("join a cluster: %w", err)
	}
	return plan, nil
}

// previousID returns the ID of the started member that the cluster knows at this member's peer URLs: this member before
// it lost its data. It returns 0 if there is none or --auto-rejoin is not set.
func (p *planner) previousID(ctx context.Context) membership.ID {
	if !p.config.AutoRejoin {
		return 0
	}
	for _, u := range p.config.Join {
		cluster, err := p.peers.members(ctx, u, bootstrappedTimeout)
		if err != nil {
			continue // the join request that follows reports the error
		}
		for _, m := range cluster.members {
			if len(m.ClientURLs) > 0 && len(without(m.PeerURLs, p.advertisedURLs())) < len(m.PeerURLs) {
				return m.ID
			}
		}
	}
	return 0
}

// rejoin asks the other members to replace this one, which has lost its data, by a learner with a new ID.
func (p *planner) rejoin(ctx context.Context, lost *BootstrappedError) (Plan, error) {
	p.log.Warn("this member has lost its data: requesting to join again as a learner", "member", fmt.Sprintf("%x", uint64(lost.ID)))
	plan, err := p.requestJoin(ctx, lost.Sources, lost.ID)
	if err != nil {
		return Plan{}, fmt.Errorf("%w, and it could not join again: %w", lost, err)
	}
	return plan, nil
}

// requestJoin sends join requests to the members in turn until one accepts or refuses.
func (p *planner) requestJoin(ctx context.Context, urls []string, replaces membership.ID) (Plan, error) {
	urls = without(urls, p.advertisedURLs()) // this member's own port is open but does not respond yet
	token, err := ParseToken(p.config.JoinToken)
	if err != nil {
		return Plan{}, err
	}
	request := JoinRequest{PeerURLs: p.advertisedURLs(), Version: version.EtcdAPI(), Secret: token.Secret, Replaces: replaces}
	if p.config.Name != "default" {
		request.Name = p.config.Name
	}
	body, err := json.Marshal(request)
	if err != nil {
		return Plan{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	for {
		var failed error
		for _, u := range urls {
			var plan Plan
			if plan, failed = p.sendJoinRequest(ctx, u, token, body, len(urls) > 1); failed == nil {
				return plan, nil
			}
			if no, ok := errors.AsType[*statusError](failed); ok && no.status < http.StatusInternalServerError {
				return Plan{}, fmt.Errorf("the member at %s refuses: %w%s", u, failed, no.hint(p.config.ReadReplica))
			}
			p.log.Warn("a member could not add this one yet: retrying", "url", u, "error", failed.Error())
		}
		if !ctxtime.Sleep(ctx, joinPause) {
			return Plan{}, fmt.Errorf("no member added this one within %v, the last error was: %w", joinTimeout, failed)
		}
	}
}

// sendJoinRequest sends the request to one member. If there are others, it first checks with a small request that the
// member responds. If the token has a fingerprint, the request is sent only to a server with that certificate.
func (p *planner) sendJoinRequest(ctx context.Context, u string, token Token, body []byte, others bool) (Plan, error) {
	c := p.peers
	switch secure := strings.HasPrefix(u, "https://"); {
	case secure && token.Fingerprint != [32]byte{}:
		invariant.Check(p.pinnedClient != nil, "a client that checks the certificate is set when a token has a fingerprint")
		c.client = p.pinnedClient(token.Fingerprint)
	case !secure && token.Secret != "":
		p.log.Warn("the join token is sent in plain text: https:// hides it", "url", u)
	}
	if others {
		if _, _, err := c.get(ctx, u+"/members", joinProbeTimeout); err != nil {
			return Plan{}, err
		}
	}
	path := JoinPath
	if p.config.ReadReplica {
		path = JoinReplicaPath
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, u+path, bytes.NewReader(body))
	if err != nil {
		return Plan{}, err
	}
	request.Header.Set("Content-Type", "application/json")
	answer, header, err := c.do(request, joinRequestTimeout)
	if err != nil {
		return Plan{}, err
	}
	return parseJoinResponse(answer, header)
}

func parseJoinResponse(body []byte, header http.Header) (Plan, error) {
	var answer joinResponseBody
	if err := json.Unmarshal(body, &answer); err != nil {
		return Plan{}, fmt.Errorf("read the answer: %w", err)
	}
	cluster, err := newRemoteCluster(header, answer.Members)
	if err != nil {
		return Plan{}, err
	}
	if _, ok := cluster.find(answer.ID); !ok {
		return Plan{}, fmt.Errorf("read the answer: the new member %x is not on the list", uint64(answer.ID))
	}
	cluster.leader = answer.Leader
	return cluster.plan(answer.ID), nil
}
