package etcdsnapshot

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strconv"

	"go.etcd.io/etcd/api/v3/authpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/migrate/etcddir"
	"github.com/keelson-db/keelson/internal/migrate/etcdfile"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/membership"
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
}

func (t *table) add(key string, value []byte) {
	t.rows = append(t.rows, etcdfile.Row{Key: []byte(key), Value: value})
}

// tables returns all buckets except the one with the keys.
func tables(s *state.View, v Versions) ([]table, error) {
	meta, err := metaTable(s, v)
	if err != nil {
		return nil, err
	}
	cluster, err := clusterTable(s, v)
	if err != nil {
		return nil, err
	}
	members, err := memberTable(s.Members.List())
	if err != nil {
		return nil, err
	}
	removed := table{name: etcddir.BucketMembersRemoved}
	for _, id := range s.Members.RemovedIDs() {
		removed.add(strconv.FormatUint(uint64(id), 16), []byte("removed"))
	}
	raised, err := s.Alarms()
	if err != nil {
		return nil, err
	}
	alarms := table{name: etcddir.BucketAlarm}
	for _, a := range raised {
		key, err := proto.Marshal(a)
		if err != nil {
			return nil, fmt.Errorf("encode an alarm: %w", err)
		}
		alarms.add(string(key), nil)
	}
	auth, err := s.Auth()
	if err != nil {
		return nil, err
	}
	users, roles, err := userAndRoleTables(auth)
	if err != nil {
		return nil, err
	}
	leases, err := s.Leases()
	if err != nil {
		return nil, err
	}
	return []table{meta, cluster, members, removed, alarms, authTable(auth), users, roles, leaseTable(leases)}, nil
}

func metaTable(s *state.View, v Versions) (table, error) {
	t := table{name: etcddir.BucketMeta}
	t.add(etcddir.MetaConsistentIndex, binary.BigEndian.AppendUint64(nil, s.Applied.Index))
	t.add(etcddir.MetaTerm, binary.BigEndian.AppendUint64(nil, s.Applied.Term))
	t.add(etcddir.MetaStorageVersion, []byte(v.Storage))
	conf, err := json.Marshal(s.ConfState)
	if err != nil {
		return table{}, fmt.Errorf("encode the voters: %w", err)
	}
	t.add(etcddir.MetaConfState, conf)
	for name, rev := range map[string]mvcc.Rev{etcddir.MetaScheduledCompactRev: s.KV.CompactRev, etcddir.MetaFinishedCompactRev: s.KV.GCRev} {
		if rev > 0 {
			at := mvcc.Row{Pos: mvcc.Pos{Rev: rev}}
			t.add(name, at.AppendEtcdKey(nil))
		}
	}
	return t, nil
}

func clusterTable(s *state.View, v Versions) (table, error) {
	t := table{name: etcddir.BucketCluster}
	t.add(etcddir.ClusterVersion, []byte(v.Cluster))
	if s.Downgrade == "" {
		return t, nil
	}
	row, err := json.Marshal(etcddir.Downgrade{Target: s.Downgrade, Enabled: true})
	if err != nil {
		return table{}, fmt.Errorf("encode the downgrade: %w", err)
	}
	t.add(etcddir.ClusterDowngrade, row)
	return t, nil
}

func memberTable(members []membership.Member) (table, error) {
	t := table{name: etcddir.BucketMembers}
	for _, m := range members {
		row, err := json.Marshal(m)
		if err != nil {
			return table{}, fmt.Errorf("encode a member: %w", err)
		}
		t.add(strconv.FormatUint(uint64(m.ID), 16), row)
	}
	return t, nil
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

func userAndRoleTables(v *rbac.View) (users, roles table, err error) {
	users.name, roles.name = etcddir.BucketAuthUsers, etcddir.BucketAuthRoles
	for _, name := range v.Users() {
		u, _ := v.User(name)
		row, err := proto.Marshal(&authpb.User{
			Name: []byte(u.Name), Password: u.Hash, Roles: u.Roles,
			Options: &authpb.UserAddOptions{NoPassword: u.NoPassword},
		})
		if err != nil {
			return users, roles, fmt.Errorf("encode a user: %w", err)
		}
		users.add(name, row)
	}
	for _, name := range v.Roles() {
		r, _ := v.Role(name)
		role := &authpb.Role{Name: []byte(r.Name)}
		for _, p := range r.Permissions {
			role.KeyPermission = append(role.KeyPermission, &authpb.Permission{PermType: state.PermissionType(p), Key: p.Key, RangeEnd: p.End})
		}
		row, err := proto.Marshal(role)
		if err != nil {
			return users, roles, fmt.Errorf("encode a role: %w", err)
		}
		roles.add(name, row)
	}
	return users, roles, nil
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
