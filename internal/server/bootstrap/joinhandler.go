package bootstrap

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/keelson-db/keelson/internal/config"
)

const (
	// maxJoinBytes is the maximum size of a join request, in bytes.
	maxJoinBytes = 64 << 10
	// maxJoinURLs is the maximum number of peer URLs in a join request.
	maxJoinURLs = 16
)

// Errors of a join request with their own HTTP status. All other errors mean that the request must not be repeated.
var (
	// ErrInvalidToken refuses a join token that is wrong or expired.
	ErrInvalidToken = errors.New("the join token is invalid or expired: get a new one with \"keelson join-token\"")
	// ErrJoinUnavailable reports that the request can be repeated later.
	ErrJoinUnavailable = errors.New("the cluster cannot add a member now")
)

// JoinHandler returns the handler for JoinPath and JoinReplicaPath. admit adds the member or returns an error. Until the new member has
// started, admit must return the same response for the same peer URLs: the member may have crashed before it stored the
// first response.
func JoinHandler(admit func(ctx context.Context, r JoinRequest) (JoinResponse, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			w.Header().Set("Allow", http.MethodPost)
			http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
			return
		}
		request, err := readJoinRequest(w, r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		request.Replica = r.URL.Path == JoinReplicaPath
		response, err := admit(r.Context(), request)
		if err != nil {
			http.Error(w, err.Error(), joinStatus(err))
			return
		}
		writeJoinResponse(w, response)
	})
}

func joinStatus(err error) int {
	switch {
	case errors.Is(err, ErrInvalidToken):
		return http.StatusForbidden
	case errors.Is(err, ErrJoinUnavailable), errors.Is(err, context.DeadlineExceeded):
		return http.StatusServiceUnavailable
	}
	return http.StatusConflict
}

// readJoinRequest decodes a request and normalizes its URLs.
func readJoinRequest(w http.ResponseWriter, r *http.Request) (JoinRequest, error) {
	var request JoinRequest
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxJoinBytes))
	if err != nil {
		return request, fmt.Errorf("read the join request: %w", err)
	}
	if err := json.Unmarshal(body, &request); err != nil {
		return request, fmt.Errorf("read the join request: %w", err)
	}
	if len(request.PeerURLs) == 0 || len(request.PeerURLs) > maxJoinURLs {
		return request, fmt.Errorf("read the join request: it has %d peer URLs, and 1 to %d are needed", len(request.PeerURLs), maxJoinURLs)
	}
	read, err := config.ParseInitialCluster("x=" + strings.Join(request.PeerURLs, ",x="))
	if err != nil {
		return request, fmt.Errorf("read the join request: %w", err)
	}
	request.PeerURLs = read["x"]
	return request, nil
}

func writeJoinResponse(w http.ResponseWriter, response JoinResponse) {
	body, err := json.Marshal(joinResponseBody{response.Local, response.Members, response.Leader})
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set(clusterIDHeader, fmt.Sprintf("%x", response.Cluster))
	_, _ = w.Write(body) // a client that has disconnected repeats the request
}
