package kvhttp

import (
	"bytes"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// maxChildren is the maximum number of children in a page: each directory costs a read and a count.
const maxChildren = 1000

// child is an entry of one level of the tree of keys: a key, or a directory, which stands for all keys that begin with its
// prefix. A prefix ends with a slash.
type child struct {
	entry
	Prefix       string `json:"prefix,omitempty"`
	PrefixBase64 []byte `json:"prefix_base64,omitempty"`
	Count        int64  `json:"count,omitempty"` // of keys in the directory
}

// listChildren answers a request for one level of the tree of keys below a prefix. However many keys a directory has, it
// costs one read and one count, so the first page of a million keys is as fast as that of ten. Each page shows the current
// state.
func (h *Handler) listChildren(ctx context.Context, w http.ResponseWriter, r *http.Request, t target) error {
	conditions, err := parsePreconditions(r.Header)
	if err != nil {
		return err
	}
	if t.limit == 0 || t.limit > maxChildren {
		t.limit = maxChildren
	}
	children, more, revision, err := h.readChildren(ctx, t)
	if err != nil {
		return err
	}
	next := ""
	if more {
		last := children[len(children)-1]
		next = "?children&limit=" + strconv.FormatInt(t.limit, 10) + "&after=" + url.QueryEscape(last.name())
		w.Header().Set("Link", "<"+next+`>; rel="next"`)
	}
	body, err := encodePage("children", children, revision, next, 0)
	if err != nil {
		return err
	}
	return conditions.respond(w, entityTag(revision, ""), jsonType, body)
}

// readChildren reads the children of a page and skips the content of directories. It reads more keys at once as long as
// they are children themselves.
func (h *Handler) readChildren(ctx context.Context, t target) (children []child, more bool, revision int64, err error) {
	from, end := t.keyRange()
	if name := t.directoryOf([]byte(t.after)); name != "" {
		from = []byte(clientv3.GetPrefixRangeEnd(name))
	}
	request := &pb.RangeRequest{Key: from, RangeEnd: end, KeysOnly: true, Limit: 2}
	for {
		out, err := h.kv.Range(ctx, request)
		if err != nil {
			return nil, false, 0, err
		}
		revision = max(revision, out.Header.Revision)
		before := len(children)
		for _, kv := range out.Kvs {
			if bytes.Compare(kv.Key, request.Key) < 0 {
				continue // in the directory before
			}
			if int64(len(children)) == t.limit {
				return children, true, revision, nil
			}
			next := t.childOf(kv)
			request.Key = append(kv.Key, 0)
			if name := next.directory(); name != "" {
				request.Key = []byte(clientv3.GetPrefixRangeEnd(name))
				if next.Count, err = h.countKeys(ctx, []byte(name), request.Key); err != nil {
					return nil, false, 0, err
				}
			}
			children = append(children, next)
		}
		if !out.More {
			return children, false, revision, nil
		}
		request.Serializable = true // the first read has waited for all earlier writes
		request.Limit = min(2*int64(len(children)-before), t.limit) + 1
	}
}

// countKeys returns the number of keys in a range as this member knows it, which the index of keys tells at once.
func (h *Handler) countKeys(ctx context.Context, from, end []byte) (int64, error) {
	out, err := h.kv.Range(ctx, &pb.RangeRequest{Key: from, RangeEnd: end, CountOnly: true, Serializable: true})
	return out.GetCount(), err
}

// directoryOf returns the directory directly below the target's prefix that contains a key, or "" if the key is not in one.
func (t *target) directoryOf(key []byte) string {
	if rest, ok := strings.CutPrefix(string(key), t.key); ok {
		if i := strings.IndexByte(rest, '/'); i >= 0 {
			return t.key + rest[:i+1]
		}
	}
	return ""
}

func (t *target) childOf(kv *mvccpb.KeyValue) child {
	name := t.directoryOf(kv.Key)
	switch {
	case name == "":
		return child{entry: newEntry(kv, false)}
	case utf8.ValidString(name):
		return child{Prefix: name}
	}
	return child{PrefixBase64: []byte(name)}
}

// directory returns the prefix of a directory, or "" for a key.
func (c *child) directory() string { return c.Prefix + string(c.PrefixBase64) }

// name returns the prefix of a directory or the key.
func (c *child) name() string { return c.directory() + c.Key + string(c.KeyBase64) }
