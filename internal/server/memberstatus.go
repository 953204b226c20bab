package server

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/raft/catchup"
	"github.com/keelson-db/keelson/internal/service/maintenance"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// memberStatusTimeout limits how long a member may take to report its state.
const memberStatusTimeout = 2 * time.Second

// MemberStatus is the state of a member in the response to GET /keelson/members. Members send it to each other in the same
// form.
type MemberStatus struct {
	ID   string `json:"id"` // in hexadecimal
	Name string `json:"name"`
	// Role is leader, follower or learner.
	Role string `json:"role"`
	// IsReadReplica is set for a learner that is a read replica, whether or not it responds.
	IsReadReplica bool `json:"is_read_replica,omitempty"`
	// Error says why the rest is unknown.
	Error string `json:"error,omitempty"`
	// Version is Keelson's version.
	Version string `json:"version,omitempty"`
	// Revision is the newest revision that the member has applied.
	Revision int64 `json:"revision,omitempty"`
	// Committed and Applied are indexes of the raft log. The difference between the largest Committed of all members and
	// Applied is how far the member is behind (log entries).
	Committed uint64 `json:"committed,omitempty"`
	Applied   uint64 `json:"applied,omitempty"`
	// DataBytes is the size that counts for the quota, and DiskBytes that of the storage engine's files.
	DataBytes int64 `json:"data_bytes,omitempty"`
	DiskBytes int64 `json:"disk_bytes,omitempty"`
	// StallSeconds is how long a write to the disk has been blocked.
	StallSeconds float64 `json:"stall_seconds,omitempty"`
	// DiskFull says that the member's disk is full.
	DiskFull bool `json:"disk_full,omitempty"`
	// CatchingUp is set while the member fetches a snapshot, or is behind the leader.
	CatchingUp *catchup.Status `json:"catching_up,omitempty"`
	// ReadReplica is set if the member is a read replica and responds.
	ReadReplica *keelsonpb.ReplicaStatus `json:"read_replica,omitempty"`
	// Backups is what the member knows about each store of the continuous backup.
	Backups []*keelsonpb.BackupStatus `json:"backups,omitempty"`
}

// errNoResponse means that a member did not report its state.
var errNoResponse = errors.New("does not respond")

// ownStatus returns the state of this member.
func (s *Server) ownStatus() MemberStatus {
	st := s.replica.Status()
	local, _ := s.data.machine.Members().Get(membership.ID(st.ID))
	data, _ := s.databaseBytes()
	return MemberStatus{
		ID: hex(st.ID), Name: local.Name, Role: s.role(local), Version: version.Keelson(), Revision: int64(s.data.machine.KV().Stats().Rev),
		Committed: st.Commit, Applied: st.Applied, DataBytes: data,
		DiskBytes: s.data.engine.Stats().DiskBytes, StallSeconds: s.diskStall().Seconds(),
		DiskFull: s.jobs.quota.DiskFull(), Backups: s.backupStatus(), CatchingUp: s.cluster.catchingUp(), ReadReplica: s.cluster.replicaStatus(),
	}
}

// role returns the role of a member, as this member knows it.
func (s *Server) role(m membership.Member) string {
	switch {
	case uint64(m.ID) == s.replica.Status().Leader:
		return "leader"
	case m.Learner:
		return "learner"
	}
	return "follower"
}

// statusOf returns the state of a member, which it asks for it.
func (s *Server) statusOf(ctx context.Context, m membership.Member) MemberStatus {
	if m.ID == s.data.machine.Members().LocalID() {
		return s.ownStatus()
	}
	ctx, cancel := context.WithTimeout(ctx, memberStatusTimeout)
	defer cancel()
	status, err := MemberStatus{}, maintenance.ErrNoPeers
	if s.cluster != nil {
		status, err = s.cluster.requestStatus(ctx, uint64(m.ID))
	}
	if err != nil {
		status = MemberStatus{ID: hex(uint64(m.ID)), Name: m.Name, Role: s.role(m), Error: err.Error()}
	}
	return status
}

// serveMembers returns the state of all members to a caller that may request the status of one: any user if
// authentication is enabled.
func (s *Server) serveMembers(w http.ResponseWriter, r *http.Request) {
	if _, err := s.identify(r); err != nil {
		http.Error(w, err.Error(), http.StatusUnauthorized)
		return
	}
	members := s.data.machine.Members().List()
	all := make([]MemberStatus, len(members))
	var group sync.WaitGroup
	for i, m := range members {
		group.Go(func() {
			all[i] = s.statusOf(r.Context(), m)
			all[i].IsReadReplica = m.Replica
		})
	}
	group.Wait()
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(map[string]any{"members": all}) // fails only if the client has disconnected
}
