package rpc

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/replication/stepaside"
	"github.com/keelson-db/keelson/internal/service/authn"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/state/rbac"
)

// grpcErrorCases repeats what clients match, so that a change of a code or a text fails a test.
var grpcErrorCases = []struct {
	ours error
	code codes.Code
	text string
}{
	{mvcc.ErrCompacted, codes.OutOfRange, "etcdserver: mvcc: required revision has been compacted"},
	{mvcc.ErrFutureRev, codes.OutOfRange, "etcdserver: mvcc: required revision is a future revision"},
	{state.ErrKeyNotFound, codes.InvalidArgument, "etcdserver: key not found"},
	{state.ErrBaseDiffers, codes.DataLoss, state.ErrBaseDiffers.Error()},
	{lease.ErrNotFound, codes.NotFound, "etcdserver: requested lease not found"},
	{lease.ErrExists, codes.FailedPrecondition, "etcdserver: lease already exists"},
	{replication.ErrTooLarge, codes.InvalidArgument, "etcdserver: request is too large"},
	{replication.ErrTooManyRequests, codes.Unknown, "etcdserver: too many requests"},
	{replication.ErrStopped, codes.Unavailable, "etcdserver: server stopped"},
	{replication.ErrStopping, codes.Canceled, "etcdserver: server stopped"},
	{replication.ErrNotProposed, codes.DeadlineExceeded, "context deadline exceeded"},
	{replication.ErrCanceled, codes.Unavailable, "etcdserver: request canceled"},
	{replication.ErrTimeout, codes.Unavailable, "etcdserver: request timed out"},
	{replication.ErrTimeoutLeaderFail, codes.Unavailable, "etcdserver: request timed out, possibly due to previous leader failure"},
	{errApplyTimeout, codes.Unavailable, "etcdserver: request timed out, waiting for the applied index took too long"},
	{errConnectionLost, codes.Unavailable, "etcdserver: request timed out, possibly due to connection lost"},
	{replication.ErrCutOff, codes.Unavailable, "etcdserver: no leader"},
	{stepaside.ErrOutOfSpace, codes.Unavailable, stepaside.ErrOutOfSpace.Error()},
	{stepaside.ErrBehind, codes.Unavailable, stepaside.ErrBehind.Error()},
	{replication.ErrNotLeader, codes.FailedPrecondition, "etcdserver: not leader"},
	{replica.ErrBadLeaderTransferee, codes.FailedPrecondition, "etcdserver: bad leader transferee"},
	{replication.ErrLevelTooLow, codes.FailedPrecondition, "etcdserver: not capable"},
	{membership.ErrRemoved, codes.NotFound, "etcdserver: member not found"},
	{membership.ErrNotFound, codes.NotFound, "etcdserver: member not found"},
	{membership.ErrExists, codes.FailedPrecondition, "etcdserver: member ID already exist"},
	{membership.ErrPeerURLExists, codes.FailedPrecondition, "etcdserver: Peer URLs already exists"},
	{membership.ErrNotLearner, codes.FailedPrecondition, "etcdserver: can only promote a learner member"},
	{membership.ErrLastVoter, codes.Unknown, "etcdserver: re-configuration failed due to not enough started members"},
	{errNotEnoughStarted, codes.Unknown, "etcdserver: re-configuration failed due to not enough started members"},
	{rpctypes.ErrGRPCLearnerNotReady, codes.FailedPrecondition, "etcdserver: can only promote a learner member which is in sync with leader"},
	{rpctypes.ErrGRPCTooManyLearners, codes.FailedPrecondition, "etcdserver: too many learner members in cluster"},
	{rpctypes.ErrGRPCUnhealthy, codes.Unavailable, "etcdserver: unhealthy cluster"},
	{rpctypes.ErrGRPCMemberBadURLs, codes.InvalidArgument, "etcdserver: given member URLs are invalid"},
	{rpctypes.ErrGRPCNotSupportedForLearner, codes.FailedPrecondition, "etcdserver: rpc not supported for learner"},
	{errTransferTimeout, codes.Unknown, "etcdserver: request timed out, leader transfer took too long"},
	{state.ErrNoSpace, codes.ResourceExhausted, "etcdserver: mvcc: database space exceeded"},
	{state.ErrCorrupt, codes.DataLoss, "etcdserver: corrupt cluster"},
	{rbac.ErrRootUserNotExist, codes.FailedPrecondition, "etcdserver: root user does not exist"},
	{rbac.ErrRootRoleNotExist, codes.FailedPrecondition, "etcdserver: root user does not have root role"},
	{rbac.ErrUserExists, codes.FailedPrecondition, "etcdserver: user name already exists"},
	{rbac.ErrUserEmpty, codes.InvalidArgument, "etcdserver: user name is empty"},
	{rbac.ErrUserNotFound, codes.FailedPrecondition, "etcdserver: user name not found"},
	{rbac.ErrRoleExists, codes.FailedPrecondition, "etcdserver: role name already exists"},
	{rbac.ErrRoleNotFound, codes.FailedPrecondition, "etcdserver: role name not found"},
	{rbac.ErrRoleEmpty, codes.InvalidArgument, "etcdserver: role name is empty"},
	{rbac.ErrPermissionDenied, codes.PermissionDenied, "etcdserver: permission denied"},
	{rbac.ErrRoleNotGranted, codes.FailedPrecondition, "etcdserver: role is not granted to the user"},
	{rbac.ErrPermissionNotGiven, codes.InvalidArgument, "etcdserver: permission not given"},
	{rbac.ErrPermissionNotGranted, codes.FailedPrecondition, "etcdserver: permission is not granted to the role"},
	{rbac.ErrInvalidManagement, codes.InvalidArgument, "etcdserver: invalid auth management"},
	{rbac.ErrOldRevision, codes.InvalidArgument, "etcdserver: revision of auth store is old"},
	{errPermissionsChanged, codes.Unavailable, "keelson: the permissions of a watcher have changed: open the watch again"},
	{authn.ErrInvalidToken, codes.Unauthenticated, "etcdserver: invalid auth token"},
	{authn.ErrAuthFailed, codes.InvalidArgument, "etcdserver: authentication failed, invalid user ID or password"},
	{authn.ErrBusy, codes.Unknown, "etcdserver: too many requests"},
	{authn.ErrNoPassword, codes.Unknown, "auth: authentication failed, password was given for no password user"},
	{authn.ErrVerifyOnly, codes.Unknown, "auth: token signing attempted with verify-only key"},
	{state.ErrBadHash, codes.Unknown, "auth: authentication failed, password was given for no password user"},
	{rpctypes.ErrGRPCAuthNotEnabled, codes.FailedPrecondition, "etcdserver: authentication is not enabled"},
	{context.Canceled, codes.Canceled, "context canceled"},
	{context.DeadlineExceeded, codes.DeadlineExceeded, "context deadline exceeded"},
	{errors.New("not a primary lessor"), codes.Unknown, "not a primary lessor"},
	{rpctypes.ErrGRPCEmptyKey, codes.InvalidArgument, "etcdserver: key is not provided"},
	{rpctypes.ErrGRPCInvalidSortOption, codes.InvalidArgument, "etcdserver: invalid sort option"},
	{rpctypes.ErrGRPCDuplicateKey, codes.InvalidArgument, "etcdserver: duplicate key given in txn request"},
	{rpctypes.ErrGRPCTooManyOps, codes.InvalidArgument, "etcdserver: too many operations in txn request"},
	{rpctypes.ErrGRPCValueProvided, codes.InvalidArgument, "etcdserver: value is provided"},
	{rpctypes.ErrGRPCLeaseProvided, codes.InvalidArgument, "etcdserver: lease is provided"},
	{rpctypes.ErrGRPCLeaseTTLTooLarge, codes.OutOfRange, "etcdserver: too large lease TTL"},
	{rpctypes.ErrGRPCInvalidClientAPIVersion, codes.InvalidArgument, "etcdserver: invalid client api version"},
	{rpctypes.ErrGRPCWatchCanceled, codes.Canceled, "etcdserver: watch canceled"},
}

func TestErrorsHaveEtcdCodeAndText(t *testing.T) {
	for _, row := range grpcErrorCases {
		got := toGRPCError(row.ours)
		if status.Code(got) != row.code || rpctypes.ErrorDesc(got) != row.text {
			t.Errorf("%v left as %v %q, want %v %q", row.ours, status.Code(got), rpctypes.ErrorDesc(got), row.code, row.text)
		}
		if code := Code(row.ours); code != row.code {
			t.Errorf("%v has the code %v, want %v", row.ours, code, row.code)
		}
		if _, ours := row.ours.(interface{ GRPCStatus() *status.Status }); ours || row.code == codes.Unknown {
			continue
		}
		wrapped := toGRPCError(fmt.Errorf("read range: %w", row.ours))
		if status.Code(wrapped) != row.code || rpctypes.ErrorDesc(wrapped) != row.text {
			t.Errorf("%v, wrapped, left as %v", row.ours, wrapped)
		}
	}
	if toGRPCError(nil) != nil {
		t.Error("no error became one")
	}
}

// withoutClientError are the errors for which clientv3 has no error of its own.
var withoutClientError = map[error]bool{
	errApplyTimeout: true, authn.ErrNoPassword: true, authn.ErrVerifyOnly: true, state.ErrBadHash: true, state.ErrBaseDiffers: true,
	replication.ErrNotProposed: true, replication.ErrCanceled: true,
	rbac.ErrPermissionNotGiven: true, errPermissionsChanged: true,
	stepaside.ErrOutOfSpace: true, stepaside.ErrBehind: true,
}

// TestClientKnowsEveryTranslatedError checks that clientv3 converts every error of the translation table to one of
// its own.
func TestClientKnowsEveryTranslatedError(t *testing.T) {
	tested := map[error]bool{}
	for _, row := range grpcErrorCases {
		tested[row.ours] = true
	}
	for _, row := range translations() {
		if !tested[row.ours] {
			t.Errorf("%v is translated but stands in no row of the test", row.ours)
		}
		var known rpctypes.EtcdError
		if withoutClientError[row.ours] {
			continue
		}
		if !errors.As(rpctypes.Error(row.theirs), &known) {
			t.Errorf("%v becomes %v, which no client knows", row.ours, row.theirs)
		}
	}
}
