package console

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/caller"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/service/doctor"
)

// apiPath is the path of the routes that only the page uses. They change with it.
const apiPath = Path + "api/"

// Member is the member that serves the console.
type Member interface {
	doctor.Cluster
	// Identify reports whether root has sent a request, and returns an error if no user has. Without authentication, everybody
	// is root.
	Identify(r *http.Request) (root bool, err error)
	// Load asks a member what causes its load. It is called concurrently.
	Load(ctx context.Context, id uint64, r *keelsonpb.TopRequest) (*keelsonpb.TopResponse, error)
}

// Options are what the console needs.
type Options struct {
	Member  Member
	Metrics prometheus.Gatherer
	// KV is the service that a search reads from, as the caller that Delegation names.
	KV         pb.KVClient
	Delegation *caller.Delegation
}

// serveAPI answers a request below apiPath, if a user has sent it.
func (h *Handler) serveAPI(w http.ResponseWriter, r *http.Request, route string) {
	w.Header().Set("Cache-Control", "no-store")
	root, err := h.options.Member.Identify(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusUnauthorized)
		return
	}
	switch r.Method + " " + route {
	case "GET health":
		h.serveHealth(w, r, root)
	case "GET trend":
		writeJSON(w, h.trend.after(int64(number(r, "after"))))
	case "GET load":
		h.serveLoad(w, r, root)
	case "GET search":
		h.serveSearch(w, r)
	case "POST decode":
		h.serveDecode(w, r)
	default:
		http.NotFound(w, r)
	}
}

// serveHealth answers with the findings of "keelson doctor" for the same user.
func (h *Handler) serveHealth(w http.ResponseWriter, r *http.Request, root bool) {
	examination, err := h.examiner.Examine(r.Context(), root)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	writeJSON(w, examination)
}

// number returns a parameter that is a number; 0, the default of all, if it is none.
func number(r *http.Request, name string) uint64 {
	n, err := strconv.ParseUint(r.URL.Query().Get(name), 10, 63)
	if err != nil {
		return 0
	}
	return n
}

func writeJSON[T any](w http.ResponseWriter, value T) {
	body, err := json.Marshal(value)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(body) // fails only if the client has disconnected
}
