package etcddir

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// oldestStorage is the release that wrote a database without a storage version: 3.6 was the first to store
// one.
const oldestStorage = "3.5"

// newestMinor is the newest minor release of etcd 3 whose directories can be read.
const newestMinor = 8

// Metadata holds the small tables of the database.
type Metadata struct {
	// StorageVersion is the release for which the file is written, such as "3.7.0"; "3.5" if the file has no
	// version.
	StorageVersion string
	ClusterVersion string // "" until the cluster has set one
	// Downgrade is the target release of a downgrade, such as "3.6.0"; "" if there is none.
	Downgrade string

	Index, Term uint64 // of the last raft entry that is applied to the database; 0 if there is none
	// Scheduled and Finished are the revisions of the last compaction that was started and of the last one
	// that was finished; 0 if there was none.
	Scheduled, Finished int64

	Members      []Member
	Removed      []uint64
	Leases       []Lease
	Alarms       []*pb.AlarmMember
	AuthEnabled  bool
	AuthRevision uint64 // 0 if it was never written, which means 1
	Users        []*authpb.User
	Roles        []*authpb.Role
}

// Member is a member as etcd stores it.
type Member struct {
	ID         uint64   `json:"id"`
	PeerURLs   []string `json:"peerURLs"`
	Learner    bool     `json:"isLearner"`
	Name       string   `json:"name"`
	ClientURLs []string `json:"clientURLs"`
}

// Lease is one lease. TTL is the granted one, in seconds; a remaining TTL that etcd may have stored is not
// read.
type Lease struct{ ID, TTL int64 }

// readMetadata reads all tables except the one with the keys.
func (d *Database) readMetadata() (*Metadata, error) {
	md := new(Metadata)
	for _, read := range []func(*Metadata) error{d.readMeta, d.readCluster, d.readMembers, d.readLeases, d.readAlarms, d.readAuth} {
		if err := read(md); err != nil {
			return nil, fmt.Errorf("read etcd's database %s: %w", d.path, err)
		}
	}
	return md, nil
}

func (d *Database) readMeta(md *Metadata) error {
	version, err := d.get(BucketMeta, MetaStorageVersion)
	if err != nil {
		return err
	}
	for key, to := range map[string]*uint64{MetaConsistentIndex: &md.Index, MetaTerm: &md.Term} {
		if *to, err = d.getUint64(BucketMeta, key); err != nil {
			return err
		}
	}
	for key, to := range map[string]*int64{MetaScheduledCompactRev: &md.Scheduled, MetaFinishedCompactRev: &md.Finished} {
		row, err := d.get(BucketMeta, key)
		if err != nil {
			return err
		}
		if len(row) == 0 {
			continue
		}
		at, _, ok := parsePosition(row)
		if !ok {
			return fmt.Errorf("%w: %s is no revision", ErrDamaged, key)
		}
		*to = at.Main
	}
	md.StorageVersion = string(version)
	if md.StorageVersion == "" {
		md.StorageVersion = oldestStorage
		if md.Index > 0 && md.Term == 0 {
			return fmt.Errorf("%w: it names no term, so it is older than etcd 3.5; upgrade to 3.5 first", ErrVersion)
		}
	}
	return checkVersion(md.StorageVersion)
}

// checkVersion refuses a database of a newer release of etcd, whose format is not known.
func checkVersion(version string) error {
	parts := strings.Split(version, ".")
	if len(parts) < 2 {
		return fmt.Errorf("%w: the storage version %q is no version", ErrDamaged, version)
	}
	minor, err := strconv.Atoi(parts[1])
	if err != nil {
		return fmt.Errorf("%w: the storage version %q is no version", ErrDamaged, version)
	}
	if parts[0] != "3" || minor > newestMinor {
		return fmt.Errorf("%w: its storage version is %s and the newest known one is 3.%d; go back to that release with \"etcdctl downgrade\" first",
			ErrVersion, version, newestMinor)
	}
	return nil
}

// getUint64 reads a row of eight bytes, or 0 if there is none.
func (d *Database) getUint64(bucket, key string) (uint64, error) {
	row, err := d.get(bucket, key)
	switch {
	case err != nil || len(row) == 0:
		return 0, err
	case len(row) != 8:
		return 0, fmt.Errorf("%w: %s has %d bytes", ErrDamaged, key, len(row))
	}
	return binary.BigEndian.Uint64(row), nil
}

func (d *Database) readCluster(md *Metadata) error {
	version, err := d.get(BucketCluster, ClusterVersion)
	if err != nil {
		return err
	}
	md.ClusterVersion = string(version)
	row, err := d.get(BucketCluster, ClusterDowngrade)
	if err != nil || len(row) == 0 {
		return err
	}
	var stored Downgrade
	if err := json.Unmarshal(row, &stored); err != nil {
		return fmt.Errorf("%w: read the downgrade: %w", ErrDamaged, err)
	}
	if stored.Enabled {
		md.Downgrade = stored.Target
	}
	return nil
}

func (d *Database) readMembers(md *Metadata) error {
	err := d.each(BucketMembers, func(key, value []byte) error {
		var m Member
		if err := json.Unmarshal(value, &m); err != nil || m.ID == 0 {
			return fmt.Errorf("%w: read member %s: %w", ErrDamaged, key, err)
		}
		md.Members = append(md.Members, m)
		return nil
	})
	if err != nil {
		return err
	}
	return d.each(BucketMembersRemoved, func(key, _ []byte) error {
		id, err := strconv.ParseUint(string(key), 16, 64)
		if err != nil {
			return fmt.Errorf("%w: read the removed member %q: %w", ErrDamaged, key, err)
		}
		md.Removed = append(md.Removed, id)
		return nil
	})
}

func (d *Database) readLeases(md *Metadata) error {
	return d.each(BucketLease, func(key, value []byte) error {
		l, ok := parseLease(value)
		if !ok || len(key) != 8 || binary.BigEndian.Uint64(key) != uint64(l.ID) {
			return fmt.Errorf("%w: lease %x cannot be read", ErrDamaged, key)
		}
		md.Leases = append(md.Leases, l)
		return nil
	})
}

// Encode returns the lease as a leasepb.Lease, whose Go type is internal to etcd's server: field 1 is the ID, field 2
// the TTL.
func (l Lease) Encode() []byte { return encodeNumbers(uint64(l.ID), uint64(l.TTL)) }

// parseLease decodes a leasepb.Lease.
func parseLease(b []byte) (l Lease, ok bool) {
	m, err := parseMessage(b)
	l = Lease{ID: int64(m.varint[1]), TTL: int64(m.varint[2])}
	return l, err == nil && l.ID != 0
}

func (d *Database) readAlarms(md *Metadata) error {
	return d.each(BucketAlarm, func(key, _ []byte) error {
		a := new(pb.AlarmMember)
		if err := proto.Unmarshal(key, a); err != nil {
			return fmt.Errorf("%w: read an alarm: %w", ErrDamaged, err)
		}
		md.Alarms = append(md.Alarms, a)
		return nil
	})
}

func (d *Database) readAuth(md *Metadata) error {
	enabled, err := d.get(BucketAuth, AuthEnabled)
	if err != nil {
		return err
	}
	md.AuthEnabled = len(enabled) == 1 && enabled[0] == 1
	if md.AuthRevision, err = d.getUint64(BucketAuth, AuthRevision); err != nil {
		return err
	}
	err = d.each(BucketAuthUsers, func(key, value []byte) error {
		u := new(authpb.User)
		if err := proto.Unmarshal(value, u); err != nil || string(u.Name) != string(key) {
			return fmt.Errorf("%w: user %q cannot be read", ErrDamaged, key)
		}
		md.Users = append(md.Users, u)
		return nil
	})
	if err != nil {
		return err
	}
	return d.each(BucketAuthRoles, func(key, value []byte) error {
		r := new(authpb.Role)
		if err := proto.Unmarshal(value, r); err != nil || string(r.Name) != string(key) {
			return fmt.Errorf("%w: role %q cannot be read", ErrDamaged, key)
		}
		md.Roles = append(md.Roles, r)
		return nil
	})
}
