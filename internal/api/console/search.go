package console

import (
	"bytes"
	"context"
	"net/http"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/base/caller"
)

const (
	// maxSearchTime is the time after which a search reads no further page.
	maxSearchTime = 500 * time.Millisecond
	// searchPageKeys is how many keys a search reads at once.
	searchPageKeys = 2000
	// maxMatches is how many keys end a search.
	maxMatches = 100
)

// matches is the result of a search.
type matches struct {
	Keys [][]byte `json:"keys"`
	// Searched is how many keys were looked at, and Left how many were not. The search continues after the key Last.
	Searched int64  `json:"searched"`
	Left     int64  `json:"left"`
	Last     []byte `json:"last"`
}

// serveSearch answers search?prefix=P&text=T&after=KEY with the permissions of the caller.
func (h *Handler) serveSearch(w http.ResponseWriter, r *http.Request) {
	ctx := metadata.NewOutgoingContext(r.Context(), h.options.Delegation.Metadata(caller.FromRequest(r)))
	if token := r.Header.Get("Authorization"); token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, token)
	}
	query := r.URL.Query()
	found, err := search(ctx, h.options.KV, query.Get("prefix"), query.Get("after"), query.Get("text"))
	switch status.Code(err) {
	case codes.OK:
		writeJSON(w, found)
	case codes.PermissionDenied:
		http.Error(w, rpctypes.ErrorDesc(err), http.StatusForbidden)
	default:
		http.Error(w, rpctypes.ErrorDesc(err), http.StatusServiceUnavailable)
	}
}

// search returns the next keys with a prefix that contain a text, in upper or lower case. It reads what this member has, so it
// needs no quorum.
func search(ctx context.Context, kv pb.KVClient, prefix, after, text string) (matches, error) {
	began, part := time.Now(), bytes.ToLower([]byte(text))
	found := matches{Keys: [][]byte{}}
	request := &pb.RangeRequest{
		Key: []byte(max(prefix, after+"\x00")), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(prefix)),
		KeysOnly: true, Serializable: true, Limit: searchPageKeys,
	}
	for {
		page, err := kv.Range(ctx, request)
		if err != nil {
			return found, err
		}
		found.Left = page.Count
		for _, one := range page.Kvs {
			found.Searched, found.Left, found.Last = found.Searched+1, found.Left-1, one.Key
			if !bytes.Contains(bytes.ToLower(one.Key), part) {
				continue
			}
			if found.Keys = append(found.Keys, one.Key); len(found.Keys) == maxMatches {
				return found, nil
			}
		}
		if !page.More || time.Since(began) >= maxSearchTime {
			return found, nil
		}
		request.Key = append(bytes.Clone(found.Last), 0)
	}
}
