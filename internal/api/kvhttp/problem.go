package kvhttp

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/replication/stepaside"
	"github.com/keelson-db/keelson/internal/service/authn"
	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/service/throttle"
	"github.com/keelson-db/keelson/internal/state/quota"
)

// problem is an error response as described by RFC 9457. It has no type of its own: the status says what it is.
type problem struct {
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`
}

func newProblem(status int, format string, args ...any) *problem {
	return &problem{http.StatusText(status), status, fmt.Sprintf(format, args...)}
}

// Error implements error.
func (p *problem) Error() string { return p.Detail }

// temporary reports whether the same request may succeed later or on another member.
func (p *problem) temporary() bool {
	return p.Status >= http.StatusInternalServerError || p.Status == http.StatusTooManyRequests
}

// writeProblem writes the response for an error.
func writeProblem(w http.ResponseWriter, r *http.Request, err error) {
	p := problemOf(err)
	header := w.Header()
	switch p.Status {
	case http.StatusUnauthorized:
		for _, c := range challenges(r) {
			header.Add("WWW-Authenticate", c)
		}
	case http.StatusServiceUnavailable, http.StatusTooManyRequests:
		header.Set("Retry-After", "1")
	}
	header.Set("Content-Type", "application/problem+json")
	w.WriteHeader(p.Status)
	body := json.NewEncoder(w)
	body.SetEscapeHTML(false)
	_ = body.Encode(p) // fails only if the client has disconnected
}

// translation gives an error of the gRPC services a status and, unless it is empty, another text.
type translation struct {
	err    error
	status int
	detail string
}

func translations() []translation {
	return []translation{
		{rpctypes.ErrGRPCCompacted, http.StatusGone, "this revision has been compacted: read the current state, and watch from its revision on"},
		{rpctypes.ErrGRPCFutureRev, http.StatusNotFound, "this revision does not exist yet"},
		{rpctypes.ErrGRPCNoSpace, http.StatusInsufficientStorage, ""},
		{stepaside.ErrOutOfSpace, http.StatusServiceUnavailable, ""},
		{rpctypes.ErrGRPCRequestTooLarge, http.StatusRequestEntityTooLarge, ""},
		{rpctypes.ErrGRPCRequestTooManyRequests, http.StatusTooManyRequests, ""},
		{rpctypes.ErrGRPCUserEmpty, http.StatusUnauthorized, "this cluster has users: log in, for example with curl -u USER"},
		{rpctypes.ErrGRPCAuthFailed, http.StatusUnauthorized, "the user name or the password is wrong"},
		{authn.ErrNoPassword, http.StatusUnauthorized, "this user has no password"},
		{rpctypes.ErrGRPCInvalidAuthToken, http.StatusUnauthorized, "the token is unknown or has expired"},
		{rpctypes.ErrGRPCAuthOldRevision, http.StatusUnauthorized, "users or roles have changed since the token was issued"},
		{rpctypes.ErrGRPCPermissionDenied, http.StatusForbidden, "the user may not do this with these keys"},
		{rpctypes.ErrGRPCNotSupportedForLearner, http.StatusServiceUnavailable, "this member is a learner: send the request to another member"},
	}
}

// problemOf returns the response for an error of this package or of the gRPC services.
func problemOf(err error) *problem {
	var p *problem
	if errors.As(err, &p) {
		return p
	}
	text := rpctypes.ErrorDesc(err)
	for _, t := range translations() {
		if text != rpctypes.ErrorDesc(t.err) {
			continue
		}
		if t.detail != "" {
			text = t.detail
		}
		return newProblem(t.status, "%s", text)
	}
	switch {
	case strings.HasPrefix(text, quota.ErrExceeded.Error()):
		return newProblem(http.StatusInsufficientStorage, "%s", text)
	case strings.HasPrefix(text, throttle.ErrRate.Error()), strings.HasPrefix(text, budget.ErrBusy.Error()):
		return newProblem(http.StatusTooManyRequests, "%s", text)
	}
	switch status.Code(err) {
	case codes.ResourceExhausted:
		return newProblem(http.StatusRequestEntityTooLarge, "%s", text)
	case codes.Aborted:
		return newProblem(http.StatusConflict, "%s", text)
	case codes.InvalidArgument, codes.OutOfRange:
		return newProblem(http.StatusBadRequest, "%s", text)
	case codes.DeadlineExceeded, codes.Canceled:
		return newProblem(http.StatusServiceUnavailable, "%s", text)
	case codes.Unavailable:
		return newProblem(http.StatusServiceUnavailable, "%s (a write may have been carried out all the same)", text)
	}
	return newProblem(http.StatusInternalServerError, "%s", text)
}
