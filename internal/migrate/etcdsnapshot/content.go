package etcdsnapshot

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"go.etcd.io/etcd/api/v3/authpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/migrate/etcddir"
	"github.com/keelson-db/keelson/internal/migrate/etcdfile"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/state/rbac"
)

// Versions are the version numbers that are written into a file.
type Versions struct {
	Cluster string // version of the cluster, such as "3.7.0"
	Storage string // version of the storage format, such as "3.7.0"
}

// table is a bucket whose rows are in memory.
type table struct {
	name string
	rows []etcdfile.Row
	err  error // of rows that could not be encoded
}

func (t *table) add(key string, value []byte) {
	t.rows = append(t.rows, etcdfile.Row{Key: []byte(key), Value: value})
}

// addJSON adds a row whose value is in JSON.
func (t *table) addJSON(key string, value any) {
	row, err := json.Marshal(value)
	t.add(key, row)
	t.err = errors.Join(t.err, err)
}

// encode encodes a message for a row.
func (t *table) encode(m proto.Message) []byte {
	b, err := proto.Marshal(m)
	t.err = errors.Join(t.err, err)
	return b
}

// tables returns all buckets except the one with the keys.
func tables(s *state.View, v Versions) ([]table, error) {
	raised, alarmsErr := s.Alarms()
	auth, authErr := s.Auth()
	leases, leasesErr := s.Leases()
	if err := errors.Join(alarmsErr, authErr, leasesErr); err != nil {
		return nil, err
	}
	members := table{name: etcddir.BucketMembers}
	removed := table{name: etcddir.BucketMembersRemoved}
	alarms := table{name: etcddir.BucketAlarm}
	for _, m := range s.Members.List() {
		m.Replica = false // etcd has only learners
		members.addJSON(strconv.FormatUint(uint64(m.ID), 16), m)
	}
	for _, id := range s.Members.RemovedIDs() {
		removed.add(strconv.FormatUint(uint64(id), 16), []byte("removed"))
	}
	for _, a := range raised {
		alarms.add(string(alarms.encode(a)), nil)
	}
	users, roles := userAndRoleTables(auth)
	all := []table{
		metaTable(s, v), clusterTable(s, v), members, removed, alarms, authTable(auth), users, roles,
		leaseTable(leases),
	}
	for _, t := range all {
		if t.err != nil {
			return nil, fmt.Errorf("encode the bucket %s: %w", t.name, t.err)
		}
	}
	return all, nil
}

func metaTable(s *state.View, v Versions) table {
	t := table{name: etcddir.BucketMeta}
	t.add(etcddir.MetaConsistentIndex, binary.BigEndian.AppendUint64(nil, s.Applied.Index))
	t.add(etcddir.MetaTerm, binary.BigEndian.AppendUint64(nil, s.Applied.Term))
	t.add(etcddir.MetaStorageVersion, []byte(v.Storage))
	t.addJSON(etcddir.MetaConfState, s.ConfState)
	for name, rev := range map[string]mvcc.Rev{etcddir.MetaScheduledCompactRev: s.KV.CompactRev, etcddir.MetaFinishedCompactRev: s.KV.GCRev} {
		if rev > 0 {
			at := mvcc.Row{Pos: mvcc.Pos{Rev: rev}}
			t.add(name, at.AppendEtcdKey(nil))
		}
	}
	return t
}

func clusterTable(s *state.View, v Versions) table {
	t := table{name: etcddir.BucketCluster}
	t.add(etcddir.ClusterVersion, []byte(v.Cluster))
	if s.Downgrade != "" {
		t.addJSON(etcddir.ClusterDowngrade, etcddir.Downgrade{Target: s.Downgrade, Enabled: true})
	}
	return t
}

func authTable(v *rbac.View) table {
	t := table{name: etcddir.BucketAuth}
	on := byte(0)
	if v.Enabled() {
		on = 1
	}
	t.add(etcddir.AuthEnabled, []byte{on})
	t.add(etcddir.AuthRevision, binary.BigEndian.AppendUint64(nil, v.Revision()))
	return t
}

func userAndRoleTables(v *rbac.View) (users, roles table) {
	users.name, roles.name = etcddir.BucketAuthUsers, etcddir.BucketAuthRoles
	for _, name := range v.Users() {
		u, _ := v.User(name)
		users.add(name, users.encode(&authpb.User{
			Name: []byte(u.Name), Password: u.Hash, Roles: u.Roles,
			Options: &authpb.UserAddOptions{NoPassword: u.NoPassword},
		}))
	}
	for _, name := range v.Roles() {
		r, _ := v.Role(name)
		role := &authpb.Role{Name: []byte(r.Name)}
		for _, p := range r.Permissions {
			role.KeyPermission = append(role.KeyPermission, &authpb.Permission{
				PermType: state.PermissionType(p), Key: p.Key, RangeEnd: p.End,
			})
		}
		roles.add(name, roles.encode(role))
	}
	return users, roles
}

// leaseTable returns the leases. The remaining TTL is not written: an etcd without lease checkpoints, which is the
// default, never clears it, so each renewal would extend the lease by the remaining TTL and not by the granted one.
func leaseTable(leases []lease.Lease) table {
	t := table{name: etcddir.BucketLease}
	for _, l := range leases {
		t.add(string(binary.BigEndian.AppendUint64(nil, uint64(l.ID))), etcddir.Lease{ID: int64(l.ID), TTL: l.TTL}.Encode())
	}
	return t
}
