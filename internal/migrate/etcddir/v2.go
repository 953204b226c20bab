package etcddir

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
)

// V2Request is a write in the form of etcd's v2 API. etcd 3.5 still uses it to publish the names of members.
type V2Request struct {
	Method, Path, Value string

	dir, recursive, refresh bool
	// The conditions of the request.
	mustExist, mustNotExist bool
	prevValue               string
	prevIndex               uint64
	// When the key expires, and the leader's time in a v2Sync request. Both are Unix nanoseconds.
	expiration, time int64
}

// ParseV2Request decodes an entry that holds a v2 request, either directly or inside an InternalRaftRequest.
// Only these entries have a field 2: directly it is the method, otherwise the whole request.
func ParseV2Request(data []byte) (r V2Request, ok bool) {
	m, err := parseMessage(data)
	if err != nil || !m.has[2] {
		return V2Request{}, false
	}
	if inner := m.bytes[2]; len(inner) > 0 && (inner[0] < 'A' || inner[0] > 'Z') {
		m, err = parseMessage(inner)
	}
	return V2Request{
		Method: string(m.bytes[2]), Path: string(m.bytes[3]), Value: string(m.bytes[4]),
		dir: m.varint[5] != 0, recursive: m.varint[12] != 0, refresh: m.varint[17] != 0,
		mustExist: m.varint[8] != 0, mustNotExist: m.has[8] && m.varint[8] == 0,
		prevValue: string(m.bytes[6]), prevIndex: m.varint[7],
		expiration: int64(m.varint[9]), time: int64(m.varint[15]),
	}, err == nil
}

var attributesPath = regexp.MustCompile(`^/0/members/([0-9a-f]{1,16})/attributes$`)

// Attributes returns the name and client URLs that a member publishes; ok is false if the request does
// something else.
func (r V2Request) Attributes() (id uint64, attrs Member, ok bool, err error) {
	path := attributesPath.FindStringSubmatch(r.Path)
	if path == nil || r.Method != http.MethodPut {
		return 0, attrs, false, nil
	}
	if id, err = strconv.ParseUint(path[1], 16, 64); err == nil {
		err = json.Unmarshal([]byte(r.Value), &attrs)
	}
	if err != nil {
		return 0, attrs, false, fmt.Errorf("%w: the attributes of member %s cannot be read: %w", ErrDamaged, path[1], err)
	}
	return id, attrs, true, nil
}
