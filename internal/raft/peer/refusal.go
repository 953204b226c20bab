package peer

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/replication"
)

// Reasons for refusing a connection, with etcd's texts.
var (
	errClusterMismatch = errors.New("cluster ID mismatch")
	errToMismatch      = errors.New("to field mismatch")
	errIncompatible    = errors.New("incompatible version")
)

// removedText is the response to a member that was removed.
const removedText = "removed member"

// refusal is the response of another member that refuses the connection.
type refusal struct {
	status int
	text   string
	// fromMember says that the response comes from a member of this cluster. It may be another one than intended, if the
	// intended one was replaced at its address.
	fromMember bool
	// etcd says that the response comes from an etcd of this cluster. Such responses lack the header with the
	// member ID.
	etcd bool
}

// Error implements error.
func (r *refusal) Error() string {
	return fmt.Sprintf("it refuses this member: %s (%d)%s", r.text, r.status, r.hint())
}

// hint returns advice to the operator, if there is any.
func (r *refusal) hint() string {
	switch {
	case r.etcd:
		return "; an etcd of this cluster runs there, which Keelson's members do not talk to: stop it and start Keelson on its data directory"
	case strings.HasPrefix(r.text, errClusterMismatch.Error()):
		return "; the address belongs to a member of another cluster: compare --initial-cluster and --initial-cluster-token of both"
	case strings.HasPrefix(r.text, errToMismatch.Error()):
		return "; the address belongs to another member: look at the peer URLs in the member list"
	case strings.HasPrefix(r.text, errIncompatible.Error()), r.status == http.StatusUpgradeRequired:
		return "; the releases of the two members are incompatible"
	case r.status == http.StatusNotFound && !r.fromMember:
		return "; is that the peer port of a member?"
	}
	return ""
}

// readRefusal reads a response that refuses the connection.
func (m *Mesh) readRefusal(answer *http.Response) error {
	text, err := io.ReadAll(io.LimitReader(answer.Body, maxGreetingBytes))
	if err != nil && len(text) == 0 {
		return fmt.Errorf("read why the member refuses: %w", err)
	}
	cluster, from := answer.Header.Get(headerCluster) == hex(m.cluster), answer.Header.Get(headerFrom)
	return &refusal{
		status: answer.StatusCode, text: strings.TrimSpace(strings.ToValidUTF8(string(text), "?")),
		fromMember: cluster && from != "", etcd: cluster && from == "",
	}
}

// handleRefusal handles a refusal. Only a member of this cluster can report that this member was removed, has lost
// data or has diverged. None of that can become untrue later, so the report of a member that is behind counts, too.
func (r *remote) handleRefusal(no *refusal) {
	if !no.fromMember {
		return
	}
	switch no.status {
	case http.StatusGone:
		r.mesh.fail(fmt.Errorf("%w (says member %s)", replication.ErrRemoved, r.name))
	case http.StatusConflict:
		why := replica.ErrDataLost
		if strings.HasPrefix(no.text, replica.ErrDiverged.Error()) {
			why = replica.ErrDiverged
		}
		r.mesh.fail(fmt.Errorf("%w (says member %s%s)", why, r.name, strings.TrimPrefix(no.text, why.Error())))
	}
}

// refuse responds to a greeting that is not accepted.
func refuse(w http.ResponseWriter, err error) {
	switch {
	case errors.Is(err, replication.ErrRemoved):
		http.Error(w, removedText, http.StatusGone)
	case errors.Is(err, replica.ErrUnknownMember):
		http.Error(w, replica.ErrUnknownMember.Error(), http.StatusNotFound)
	case errors.Is(err, replica.ErrDataLost), errors.Is(err, replica.ErrDiverged):
		http.Error(w, err.Error(), http.StatusConflict)
	case errors.Is(err, errClusterMismatch), errors.Is(err, errToMismatch), errors.Is(err, errIncompatible),
		errors.Is(err, replica.ErrOtherHistory):
		http.Error(w, err.Error(), http.StatusPreconditionFailed)
	case errors.Is(err, errInvalidGreeting):
		http.Error(w, err.Error(), http.StatusBadRequest)
	default:
		http.Error(w, err.Error(), http.StatusForbidden)
	}
}
