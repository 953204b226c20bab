package state

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/base/notify"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// maxMarks is the number of marks that are kept, the newest ones. Reports about older marks are ignored.
const maxMarks = 2

// Mark is a position in the log at which members compare their state, with the reports received so far. All
// members have applied the same commands at this position, so their states must be equal. Marks exist only in
// memory: a member that was started after a mark takes part from the next one on.
type Mark struct {
	ID  uint64
	Rev mvcc.Rev // revision of the store at the mark
	// OtherHash is the digest of everything except keys: members, voters, alarms, versions, users, leases and quotas.
	OtherHash uint64
	Reports   map[uint64]command.DigestReport // by member
}

// marks holds the newest marks. The apply goroutine writes, any goroutine may read.
type marks struct {
	// applied and reported are the marks and reports of the group that is being applied. They become visible
	// when the group is committed, because the keys at their revision are not readable before.
	applied  []*Mark
	reported []command.DigestReport

	mu      sync.Mutex // guards the following fields
	list    []*Mark    // oldest first
	changed notify.Notifier
}

// publish makes the marks and reports of the committed group visible.
func (m *marks) publish() {
	if len(m.applied)+len(m.reported) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.list = append(m.list, m.applied...)
	m.list = slices.Delete(m.list, 0, max(0, len(m.list)-maxMarks))
	for _, r := range m.reported {
		for _, one := range m.list {
			if one.ID == r.Mark {
				one.Reports[r.Member] = r
			}
		}
	}
	m.applied, m.reported = nil, nil
	m.changed.Notify()
}

// Marks returns the newest marks, oldest first, and a channel that is closed at the next change.
func (m *Machine) Marks() ([]Mark, <-chan struct{}) {
	m.marks.mu.Lock()
	defer m.marks.mu.Unlock()
	list := make([]Mark, len(m.marks.list))
	for i, one := range m.marks.list {
		list[i] = *one
		list[i].Reports = maps.Clone(one.Reports)
	}
	return list, m.marks.changed.Receive()
}

// applyMark records the state of this member at a mark. The digest of the keys is computed later, when
// members compare, because the keys up to a revision do not change.
func (m *Machine) applyMark(op *command.DigestMark) error {
	rest, err := m.otherHash()
	if err != nil {
		return err
	}
	m.marks.applied = append(m.marks.applied, &Mark{ID: op.ID, Rev: m.writer.Rev(), OtherHash: rest, Reports: map[uint64]command.DigestReport{}})
	return nil
}

// otherHash returns the digest of all replicated state except keys. It depends only on the commands. Members
// of different releases compare it, so its definition can only change with a feature level.
func (m *Machine) otherHash() (uint64, error) {
	h := fnv.New64a()
	add := func(v uint64) { h.Write(binary.BigEndian.AppendUint64(nil, v)) }
	for _, one := range m.members.List() {
		add(uint64(one.ID))
		// When a cluster is created, members may be configured with the same addresses in another order, and
		// with other names for members that have not published their name yet.
		one.PeerURLs = slices.Sorted(slices.Values(one.PeerURLs))
		if one.Incarnation == 0 {
			one.Name = ""
		}
		h.Write(membership.Encode(one))
	}
	conf, err := proto.MarshalOptions{Deterministic: true}.Marshal(m.NextConfState())
	if err != nil {
		return 0, err
	}
	h.Write(conf)
	for _, id := range m.members.RemovedIDs() {
		add(uint64(id))
	}
	for _, a := range m.alarms.working {
		add(a.member)
		add(uint64(a.kind))
	}
	h.Write([]byte(m.DowngradeTarget()))
	add(uint64(m.Level()))
	users := m.auth.Working()
	add(users.Revision())
	add(users.Digest())
	if users.Enabled() {
		add(1)
		h.Write(users.Key())
	}
	add(uint64(m.leases.Len()))
	add(m.leases.Digest())
	if m.latestTime != 0 { // from feature level command.Authors on
		add(uint64(m.latestTime))
		add(m.authors.digest)
	}
	m.quotas.Digest(h) // adds nothing without a quota, and so below feature level command.Quotas
	return h.Sum64(), nil
}
