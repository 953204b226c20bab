package etcddir

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// maxOmissionNames is the number of names that an Omission holds.
const maxOmissionNames = 10

// V2Keys is the Omission.What of the keys that clients wrote through the v2 API.
const V2Keys = "keys of the v2 API"

// Omission describes one kind of data in an etcd that this package does not read.
type Omission struct {
	What  string   `json:"what"`
	Count int      `json:"count"` // 0 if it is not known
	Names []string `json:"names"` // of the first maxOmissionNames
}

// String returns the kind, the count and the names in one line.
func (o Omission) String() string {
	if o.Count == 0 {
		return o.What
	}
	var names []string
	for _, name := range o.Names {
		names = append(names, strconv.Quote(name))
	}
	if more := o.Count - len(o.Names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return fmt.Sprintf("%s: %d (%s)", o.What, o.Count, strings.Join(names, ", "))
}

// Omissions lists the data of an etcd that an import leaves out.
type Omissions []Omission

// Add adds an omission of the kind what. It does nothing if names is empty.
func (all *Omissions) Add(what string, names []string) {
	if len(names) > 0 {
		*all = append(*all, Omission{what, len(names), slices.Clone(names[:min(len(names), maxOmissionNames)])})
	}
}

// String returns all omissions in one line.
func (all Omissions) String() string {
	var texts []string
	for _, o := range all {
		texts = append(texts, o.String())
	}
	return strings.Join(texts, "; ")
}

// Omissions returns the buckets of the database that have rows and that no known release of etcd uses.
func (d *Database) Omissions() (all Omissions, err error) {
	known := []string{
		BucketAlarm, BucketAuth, BucketAuthRoles, BucketAuthUsers, BucketCluster, BucketKey, BucketLease, BucketMembers,
		BucketMembersRemoved, BucketMeta,
	}
	var unknown []string
	err = d.guard(func() error {
		return d.tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
			if first, _ := b.Cursor().First(); first != nil && !slices.Contains(known, string(name)) {
				unknown = append(unknown, string(name))
			}
			return nil
		})
	})
	all.Add("unknown buckets of the database", unknown)
	return all, err
}

// Omissions returns the data of the directory that Metadata, Records and the v3 requests in the log do not cover.
func (d *Dir) Omissions() (Omissions, error) {
	all, err := d.Database.Omissions()
	if err != nil {
		return nil, err
	}
	paths, err := d.readV2Store()
	if err != nil {
		all = append(all, Omission{What: fmt.Sprintf("the %s, if there are any (%v)", V2Keys, err)})
	}
	all.Add(V2Keys, below(paths, v2Keys, "/"))
	all.Add("users of the v2 API", below(paths, v2Users, ""))
	all.Add("roles of the v2 API", below(paths, v2Roles, ""))
	var unknown []string
	err = d.Log.Entries(d.Index, func(e *raftpb.Entry) error {
		if _, v2 := ParseV2Request(e.GetData()); v2 || e.GetType() != raftpb.EntryNormal {
			return nil
		}
		r := new(pb.InternalRaftRequest)
		if proto.Unmarshal(e.GetData(), r) == nil && len(r.ProtoReflect().GetUnknown()) > 0 {
			unknown = append(unknown, fmt.Sprint("entry ", e.GetIndex()))
		}
		return nil
	})
	all.Add("unknown requests in the log", unknown)
	return all, err
}

// below returns the paths that begin with dir, with that prefix replaced by root.
func below(paths []string, dir, root string) (names []string) {
	for _, path := range paths {
		if name, ok := strings.CutPrefix(path, dir); ok {
			names = append(names, root+name)
		}
	}
	return names
}
