package rpc

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/rbac"
)

// diagnosticReadTimeout limits how long a call with keelsonpb.DiagnosticHeader waits for a quorum.
const diagnosticReadTimeout = time.Second

// diagnosing reports whether the caller accepts an answer from this member's own users and roles.
func diagnosing(ctx context.Context) bool {
	_, ok := grpchttp2.MetadataValue(ctx, keelsonpb.DiagnosticHeader)
	return ok
}

// confirmUsers waits briefly until this member has applied everything acknowledged, and reports whether it has. It leaves
// half of the caller's time for the rest of the call.
func (a access) confirmUsers(ctx context.Context) bool {
	if a.replica.Status().Leader == 0 {
		return false
	}
	limit := diagnosticReadTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return a.replica.LinearizableReadNotify(ctx) == nil
}

// isDiagnostic reports whether a diagnostic token is valid for a request. These requests read no values and change nothing.
func isDiagnostic(request any) bool {
	switch request.(type) {
	case *pb.StatusRequest, *pb.MemberListRequest, *pb.AuthStatusRequest, *keelsonpb.TopRequest:
		return true
	}
	return false
}

// diagnosticCaller returns the caller's identity if the call has a valid diagnostic token.
func (a access) diagnosticCaller(ctx context.Context) (by rbac.Identity, ok bool) {
	view := a.view()
	if !view.Enabled() {
		return by, false
	}
	text, _ := tokenFromContext(ctx)
	return a.tokens.IdentifyDiagnostic(view, text)
}
