package kvhttp

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

const (
	// maxPageBytes ends a page of a list: the key that exceeds it is the last one (bytes of keys and values).
	maxPageBytes = 4 << 20
	// entryBytes is what a key counts for maxPageBytes besides its key and value (bytes).
	entryBytes = 128
)

// get answers GET and HEAD.
func (h *Handler) get(ctx context.Context, w http.ResponseWriter, r *http.Request, t target) error {
	switch {
	case t.watch:
		return h.watch(ctx, w, r, t)
	case t.children:
		return h.listChildren(ctx, w, r, t)
	case t.history:
		return h.versions(ctx, w, t)
	case t.compares():
		return h.changes(ctx, w, t)
	case t.prefix:
		return h.list(ctx, w, r, t)
	}
	conditions, err := parsePreconditions(r.Header)
	if err != nil {
		return err
	}
	out, err := h.kv.Range(ctx, &pb.RangeRequest{Key: []byte(t.key), Revision: t.revision})
	if err != nil {
		return err
	}
	if len(out.Kvs) == 0 {
		return errNoKey() // whatever the conditions are (RFC 9110, section 13.2.1)
	}
	kv := out.Kvs[0]
	if !prefersJSON(r.Header.Values("Accept")) {
		return conditions.respond(w, entityTag(kv.ModRevision, ""), contentType(kv.Value), kv.Value)
	}
	var body bytes.Buffer
	if err := appendJSON(&body, newEntry(kv, true)); err != nil {
		return err
	}
	body.WriteByte('\n')
	return conditions.respond(w, entityTag(kv.ModRevision, jsonSuffix), jsonType, body.Bytes())
}

// respond sends a representation unless the client has it already.
func (p preconditions) respond(w http.ResponseWriter, tag, kind string, body []byte) error {
	unchanged, err := p.checkRead(tag)
	if err != nil {
		return err
	}
	w.Header().Set("ETag", tag)
	if unchanged {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(bodyTimeout)) // fails only without a connection
	w.Header().Set("Content-Type", kind)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body) // fails only if the client has disconnected
	return nil
}

// list answers a request for all keys with a prefix: one page, and a link to the next one at the same revision.
func (h *Handler) list(ctx context.Context, w http.ResponseWriter, r *http.Request, t target) error {
	conditions, err := parsePreconditions(r.Header)
	if err != nil {
		return err
	}
	revision, err := h.probe(ctx, t)
	if err != nil {
		return err
	}
	kvs, more, err := h.readPage(ctx, t, revision)
	if t.revision == 0 && rpctypes.ErrorDesc(err) == rpctypes.ErrorDesc(rpctypes.ErrGRPCCompacted) {
		return h.list(ctx, w, r, t) // compacted since the probe
	}
	if err != nil {
		return err
	}
	next := ""
	if more {
		next = t.nextPage(kvs[len(kvs)-1].Key, revision)
		w.Header().Set("Link", "<"+next+`>; rel="next"`)
	}
	entries, size := make([]entry, len(kvs)), 0
	for i, kv := range kvs {
		entries[i] = newEntry(kv, !t.keys)
		size += base64.StdEncoding.EncodedLen(len(kv.Key)+len(kv.Value)) + entryBytes
	}
	body, err := encodePage("kvs", entries, revision, next, size)
	if err != nil {
		return err
	}
	return conditions.respond(w, entityTag(revision, ""), jsonType, body)
}

// probe returns the revision at which a request reads: the requested one, or else the current one. It returns an error if
// the caller may not read the keys or the revision is not available.
func (h *Handler) probe(ctx context.Context, t target) (int64, error) {
	key, end := t.keyRange()
	out, err := h.kv.Range(ctx, &pb.RangeRequest{Key: key, RangeEnd: end, Revision: t.revision, Limit: 1, KeysOnly: true})
	if err != nil {
		return 0, err
	}
	if t.revision != 0 {
		return t.revision, nil
	}
	return out.Header.Revision, nil
}

// readPage reads keys until the page is full and reports whether there are more. The stream holds only one message in
// memory at a time, however large the values are.
func (h *Handler) readPage(ctx context.Context, t target, revision int64) (kvs []*mvccpb.KeyValue, more bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	key, end := t.keyRange()
	request := &pb.RangeRequest{Key: key, RangeEnd: end, Revision: revision, KeysOnly: t.keys}
	if t.limit > 0 {
		request.Limit = t.limit + 1 // the last one only shows that there are more
	}
	stream, err := h.kv.RangeStream(ctx, request)
	if err != nil {
		return nil, false, err
	}
	size := 0
	for {
		out, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return kvs, false, nil
		}
		if err != nil {
			return nil, false, err
		}
		for _, kv := range out.GetRangeResponse().GetKvs() {
			if size >= maxPageBytes || t.limit > 0 && int64(len(kvs)) == t.limit {
				return kvs, true, nil
			}
			kvs, size = append(kvs, kv), size+len(kv.Key)+len(kv.Value)+entryBytes
		}
	}
}

// nextPage returns the reference to the page after a key. It has only a query, so that no client changes the path when
// it resolves the reference.
func (t *target) nextPage(last []byte, revision int64) string {
	next := "?prefix"
	if t.keys {
		next += "&keys"
	}
	if t.limit > 0 {
		next += "&limit=" + strconv.FormatInt(t.limit, 10)
	}
	return next + "&revision=" + strconv.FormatInt(revision, 10) + "&after=" + url.QueryEscape(string(last))
}

// encodePage returns a page of a list in JSON, with one entry on each line. sizeHint is its likely size in bytes, or 0.
func encodePage[T any](name string, entries []T, revision int64, next string, sizeHint int) ([]byte, error) {
	var body bytes.Buffer
	fmt.Fprintf(&body, `{"revision":%d,"%s":[`, revision, name)
	body.Grow(sizeHint)
	separator := "\n"
	for i := range entries {
		body.WriteString(separator)
		if err := appendJSON(&body, &entries[i]); err != nil {
			return nil, err
		}
		separator = ",\n"
	}
	body.WriteString("]")
	if next != "" {
		body.WriteString(`,"next":`)
		if err := appendJSON(&body, next); err != nil {
			return nil, err
		}
	}
	body.WriteString("}\n")
	return body.Bytes(), nil
}
