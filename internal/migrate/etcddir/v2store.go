package etcddir

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// The directories of the v2 store that hold the data of clients. The members are in /0.
const (
	v2Keys  = "/1/"
	v2Users = "/2/users/"
	v2Roles = "/2/roles/"
)

// v2Sync is the method of the request with which the leader lets keys expire.
const v2Sync = "SYNC"

// v2Write is a v2 request in the log.
type v2Write struct {
	index uint64
	V2Request
}

// v2Entry is a key or a directory of the v2 store, as a raft snapshot holds it in JSON.
type v2Entry struct {
	Path       string
	Value      string
	ExpireTime time.Time
	Children   map[string]*v2Entry // nil for a key
}

// v2Store holds the keys of the v2 store by their paths. It applies requests only as far as needed to tell which keys
// exist. When in doubt it keeps a key, so that the import reports too much rather than too little.
type v2Store map[string]v2Entry

// readV2Store returns the sorted paths of the keys in the v2 store. The store is not in the database: etcd 3.5 rebuilds
// it from the newest raft snapshot and the log entries after it.
func (d *Dir) readV2Store() ([]string, error) {
	store, from := v2Store{}, d.Log.Snapshot.Index
	for _, s := range slices.Backward(d.Log.snapshots) {
		if s.Index == 0 || s.Index > d.Log.Snapshot.Index {
			continue
		}
		file := filepath.Join(d.snapDir, fmt.Sprintf("%016x-%016x.snap", s.Term, s.Index))
		content, err := os.ReadFile(file)
		if os.IsNotExist(err) {
			continue
		}
		if err == nil {
			err = store.load(content)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", file, err)
		}
		from = s.Index
		break
	}
	var now int64
	for _, w := range d.Log.v2Writes {
		if w.index > from {
			store.apply(w)
			if w.Method == v2Sync {
				now = max(now, w.time)
			}
		}
	}
	maps.DeleteFunc(store, func(_ string, n v2Entry) bool {
		return !n.ExpireTime.IsZero() && n.ExpireTime.UnixNano() <= now
	})
	return slices.Sorted(maps.Keys(store)), nil
}

// load adds the keys in a snapshot file, which is a snappb.Snapshot: field 1 is the checksum of field 2.
func (s v2Store) load(content []byte) error {
	m, err := parseMessage(content)
	sum, data := m.varint[1], m.bytes[2]
	snapshot := new(raftpb.Snapshot)
	if err != nil || uint64(crc32.Checksum(data, castagnoli)) != sum || proto.Unmarshal(data, snapshot) != nil {
		return ErrDamaged
	}
	if len(snapshot.GetData()) == 0 {
		return nil
	}
	var stored struct{ Root v2Entry }
	if err := json.Unmarshal(snapshot.GetData(), &stored); err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	s.add(&stored.Root)
	return nil
}

func (s v2Store) add(n *v2Entry) {
	if n == nil {
		return
	}
	if n.Children == nil {
		s[n.Path] = *n
	}
	for _, child := range n.Children {
		s.add(child)
	}
}

func (s v2Store) apply(w v2Write) {
	key := path.Clean(w.Path)
	old, exists := s[key]
	node := v2Entry{Path: key, Value: w.Value}
	if w.expiration != 0 {
		node.ExpireTime = time.Unix(0, w.expiration)
	}
	switch {
	case w.Method == http.MethodDelete && w.recursive:
		maps.DeleteFunc(s, func(other string, _ v2Entry) bool {
			return other == key || strings.HasPrefix(other, key+"/")
		})
	case w.dir, w.prevValue != "" && w.prevValue != old.Value:
	case w.Method == http.MethodDelete && w.prevIndex == 0:
		delete(s, key)
	case w.Method == http.MethodPost:
		s[fmt.Sprintf("%s/(entry %d)", key, w.index)] = node // etcd names the key after a counter of its own
	case w.Method != http.MethodPut, w.mustExist && !exists, w.mustNotExist && exists:
	case w.refresh:
		if exists {
			node.Value = old.Value
			s[key] = node
		}
	default:
		s[key] = node
	}
}
