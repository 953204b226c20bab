// Package membership holds the replicated list of the cluster's members.
//
// A member has an ID, which is never used again after its removal, and peer URLs. After its first start it
// publishes its name, its client URLs, the identity of its data directory, its release and the release's
// feature level. The cluster ID is derived from the first members and never changes.
//
// Only the apply goroutine writes, any goroutine may read. One mutex guards the table and is held only
// briefly. The engine stores one row per member and one with the cluster ID; see docs/internals/formats.md.
package membership

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/storage"
)

// ID identifies a member. It is never 0.
type ID uint64

// Member is one member of the cluster. Its JSON is that of etcd's database and of etcd's peer port, where the fields
// have this order.
type Member struct {
	ID         ID       `json:"id"`
	PeerURLs   []string `json:"peerURLs"`
	Learner    bool     `json:"isLearner,omitempty"`
	Name       string   `json:"name,omitempty"`       // empty until the member has published it
	ClientURLs []string `json:"clientURLs,omitempty"` // empty until the member has published them
	// Replica marks a learner as a read replica: it serves clients, and the cluster never waits for it.
	Replica bool `json:"isReadReplica,omitempty"`
	// Incarnation identifies the data directory of the member; 0 until the member has published it. A member
	// that starts with another one has lost its data.
	Incarnation uint64 `json:"-"`
	// Level is the newest feature level that the member's release supports; 0 until the member has published
	// it.
	Level uint32 `json:"-"`
	// Version is the member's release as text. It is only displayed.
	Version string `json:"-"`
}

// Label returns the member's name, or its ID in hexadecimal if it has no name yet.
func (m Member) Label() string {
	if m.Name == "" {
		return fmt.Sprintf("%x", uint64(m.ID))
	}
	return m.Name
}

// Errors of membership changes. Every member returns the same ones.
var (
	ErrRemoved       = errors.New("the member ID was removed before")
	ErrExists        = errors.New("the member exists")
	ErrNotFound      = errors.New("there is no such member")
	ErrNotLearner    = errors.New("the member is no learner")
	ErrPeerURLExists = errors.New("a peer URL belongs to another member")
	// ErrLastVoter means that the cluster would have no voter left and could never start again.
	ErrLastVoter = errors.New("the last voter cannot be removed")
)

// Table holds the members. Methods with a batch as argument add their changes to it.
type Table struct {
	local   ID
	cluster uint64

	mu      sync.RWMutex
	members map[ID]Member
	removed map[ID]bool
	changed notify.Notifier
}

// WriteInitial writes the initial rows of a new cluster: its ID, the ID of the local member, and all members.
func WriteInitial(b *storage.Batch, cluster uint64, local ID, members []Member) {
	b.Set(storage.MetaKey(nil, storage.MetaCluster), encodeIdentity(cluster, local))
	for _, m := range members {
		b.Set(storage.MemberKey(nil, uint64(m.ID)), Encode(m))
	}
}

// WriteRemoved writes the IDs of members that were removed from the cluster that the new one continues. They
// can never be used again.
func WriteRemoved(b *storage.Batch, removed []ID) {
	for _, id := range removed {
		saveRemoved(b, id)
	}
}

// Open loads the members from the engine.
func Open(e storage.Reader) (*Table, error) {
	t := &Table{members: make(map[ID]Member), removed: make(map[ID]bool)}
	err := storage.ReadMeta(e, storage.MetaCluster, func(row *storage.RowReader) { t.cluster, t.local = decodeIdentity(row) })
	if err != nil {
		return nil, err
	}
	err = storage.EachMember(e, func(id uint64, row *storage.RowReader) {
		if m, removed := decodeRow(ID(id), row); removed {
			t.removed[m.ID] = true
		} else {
			t.members[m.ID] = m
		}
	})
	if err != nil {
		return nil, err
	}
	return t, nil
}

// UpdateAttributes stores the fields that a started member publishes about itself; it ignores the others. A zero
// incarnation or level and an empty version keep the stored value. If the member is not in the cluster, it does
// nothing.
func (t *Table) UpdateAttributes(b *storage.Batch, published Member) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, ok := t.members[published.ID]
	if !ok {
		return
	}
	m.Name, m.ClientURLs = published.Name, slices.Clone(published.ClientURLs)
	m.Incarnation = cmp.Or(published.Incarnation, m.Incarnation)
	m.Level = cmp.Or(published.Level, m.Level)
	m.Version = cmp.Or(published.Version, m.Version)
	t.put(b, m)
}

// Add adds a member. Its ID must not be in use and must not belong to a removed member.
func (t *Table) Add(b *storage.Batch, m Member) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.removed[m.ID] {
		return ErrRemoved
	}
	if _, ok := t.members[m.ID]; ok {
		return ErrExists
	}
	if err := t.checkURLs(m); err != nil {
		return err
	}
	m.PeerURLs = slices.Clone(m.PeerURLs)
	t.put(b, m)
	return nil
}

// Promote makes a learner a voter. Only disaster recovery promotes a read replica.
func (t *Table) Promote(b *storage.Batch, id ID) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, ok := t.members[id]
	switch {
	case t.removed[id]:
		return ErrRemoved
	case !ok:
		return ErrNotFound
	case !m.Learner:
		return ErrNotLearner
	}
	m.Learner, m.Replica = false, false
	t.put(b, m)
	return nil
}

// UpdatePeerURLs replaces the peer URLs of a member.
func (t *Table) UpdatePeerURLs(b *storage.Batch, id ID, peerURLs []string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, ok := t.members[id]
	switch {
	case t.removed[id]:
		return ErrRemoved
	case !ok:
		return ErrNotFound
	}
	m.PeerURLs = slices.Clone(peerURLs)
	if err := t.checkURLs(m); err != nil {
		return err
	}
	t.put(b, m)
	return nil
}

// Remove removes a member permanently.
func (t *Table) Remove(b *storage.Batch, id ID) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.removed[id] {
		return ErrRemoved
	}
	if _, ok := t.members[id]; !ok {
		return ErrNotFound
	}
	delete(t.members, id)
	t.removed[id] = true
	saveRemoved(b, id)
	t.changed.Notify()
	return nil
}

// checkURLs returns an error if another member has one of the peer URLs. The caller must hold the mutex.
func (t *Table) checkURLs(m Member) error {
	for _, other := range t.members {
		if other.ID == m.ID {
			continue
		}
		for _, u := range m.PeerURLs {
			if slices.Contains(other.PeerURLs, u) {
				return ErrPeerURLExists
			}
		}
	}
	return nil
}

// put stores a member. The caller must hold the mutex.
func (t *Table) put(b *storage.Batch, m Member) {
	t.members[m.ID] = m
	b.Set(storage.MemberKey(nil, uint64(m.ID)), Encode(m))
	t.changed.Notify()
}

// Changed returns a channel that is closed at the next change. Callers must take the channel before they read
// the table.
func (t *Table) Changed() <-chan struct{} { return t.changed.Receive() }

// Removed reports whether a member with this ID was removed.
func (t *Table) Removed(id ID) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.removed[id]
}

// RemovedIDs returns the IDs of removed members, sorted.
func (t *Table) RemovedIDs() []ID {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Sorted(maps.Keys(t.removed))
}

// List returns the members, sorted by ID. The caller must not change the URLs.
func (t *Table) List() []Member {
	t.mu.RLock()
	defer t.mu.RUnlock()
	all := make([]Member, 0, len(t.members))
	for _, m := range t.members {
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// Get returns one member.
func (t *Table) Get(id ID) (Member, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	m, ok := t.members[id]
	return m, ok
}

// IsReplica reports whether a member is a read replica.
func (t *Table) IsReplica(id ID) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.members[id].Replica
}

// LocalIsReplica reports whether the local member is a read replica.
func (t *Table) LocalIsReplica() bool { return t.IsReplica(t.local) }

// ClusterID returns the cluster's ID.
func (t *Table) ClusterID() uint64 { return t.cluster }

// LocalID returns the ID of the local member.
func (t *Table) LocalID() ID { return t.local }

// Labels returns the labels of members, separated by commas.
func Labels(list []Member) string {
	var all []string
	for _, m := range list {
		all = append(all, m.Label())
	}
	return strings.Join(all, ", ")
}
