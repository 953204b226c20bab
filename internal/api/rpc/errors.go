package rpc

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/replication/stepaside"
	"github.com/keelson-db/keelson/internal/service/authn"
	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/service/throttle"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/state/quota"
	"github.com/keelson-db/keelson/internal/state/rbac"
)

// translation maps an internal error to the gRPC error that the client gets.
type translation struct{ ours, theirs error }

// translations is the only table that maps internal errors to etcd's. Clients compare code and text, so both
// are exact. Errors of request validation are etcd's from the start and not listed.
func translations() []translation {
	return []translation{
		{mvcc.ErrCompacted, rpctypes.ErrGRPCCompacted},
		{mvcc.ErrFutureRev, rpctypes.ErrGRPCFutureRev},
		{state.ErrKeyNotFound, rpctypes.ErrGRPCKeyNotFound},
		{state.ErrBaseDiffers, status.Error(codes.DataLoss, state.ErrBaseDiffers.Error())},
		{lease.ErrNotFound, rpctypes.ErrGRPCLeaseNotFound},
		{lease.ErrExists, rpctypes.ErrGRPCLeaseExist},
		{replication.ErrTooLarge, rpctypes.ErrGRPCRequestTooLarge},
		// etcd loses the code of this error in its own translation, and alerts rely on the code that results.
		{replication.ErrTooManyRequests, withCode(codes.Unknown, rpctypes.ErrGRPCRequestTooManyRequests)},
		{replication.ErrStopped, rpctypes.ErrGRPCStopped},
		// A write that is certainly in no log gets a code after which clients send it again (see retriedByClient);
		// one that may be in a log gets Unavailable.
		{replication.ErrStopping, withCode(codes.Canceled, rpctypes.ErrGRPCStopped)},
		{replication.ErrNotProposed, status.FromContextError(context.DeadlineExceeded).Err()},
		{replication.ErrCanceled, withCode(codes.Unavailable, rpctypes.ErrGRPCCanceled)},
		{replication.ErrTimeoutLeaderFail, rpctypes.ErrGRPCTimeoutDueToLeaderFail},
		{replication.ErrTimeout, rpctypes.ErrGRPCTimeout},
		{errApplyTimeout, rpctypes.ErrGRPCTimeoutWaitAppliedIndex},
		{errConnectionLost, rpctypes.ErrGRPCTimeoutDueToConnectionLost},
		{replication.ErrCutOff, rpctypes.ErrGRPCNoLeader},
		{stepaside.ErrOutOfSpace, status.Error(codes.Unavailable, stepaside.ErrOutOfSpace.Error())},
		{stepaside.ErrBehind, status.Error(codes.Unavailable, stepaside.ErrBehind.Error())},
		{replication.ErrNotLeader, rpctypes.ErrGRPCNotLeader},
		{replica.ErrBadLeaderTransferee, rpctypes.ErrGRPCBadLeaderTransferee},
		// etcd returns this error while it does not know yet what all members support.
		{replication.ErrLevelTooLow, rpctypes.ErrGRPCNotCapable},
		{state.ErrNoSpace, rpctypes.ErrGRPCNoSpace},
		{state.ErrCorrupt, rpctypes.ErrGRPCCorrupt},

		{membership.ErrRemoved, rpctypes.ErrGRPCMemberNotFound},
		{membership.ErrNotFound, rpctypes.ErrGRPCMemberNotFound},
		{membership.ErrExists, rpctypes.ErrGRPCMemberExist},
		{membership.ErrPeerURLExists, rpctypes.ErrGRPCPeerURLExist},
		{membership.ErrNotLearner, rpctypes.ErrGRPCMemberNotLearner},
		{membership.ErrLastVoter, errNotEnoughStarted},

		{rbac.ErrRootUserNotExist, rpctypes.ErrGRPCRootUserNotExist},
		{rbac.ErrRootRoleNotExist, rpctypes.ErrGRPCRootRoleNotExist},
		{rbac.ErrUserExists, rpctypes.ErrGRPCUserAlreadyExist},
		{rbac.ErrUserEmpty, rpctypes.ErrGRPCUserEmpty},
		{rbac.ErrUserNotFound, rpctypes.ErrGRPCUserNotFound},
		{rbac.ErrRoleExists, rpctypes.ErrGRPCRoleAlreadyExist},
		{rbac.ErrRoleNotFound, rpctypes.ErrGRPCRoleNotFound},
		{rbac.ErrRoleEmpty, rpctypes.ErrGRPCRoleEmpty},
		{rbac.ErrPermissionDenied, rpctypes.ErrGRPCPermissionDenied},
		{rbac.ErrRoleNotGranted, rpctypes.ErrGRPCRoleNotGranted},
		{rbac.ErrPermissionNotGiven, rpctypes.ErrGRPCPermissionNotGiven},
		{rbac.ErrPermissionNotGranted, rpctypes.ErrGRPCPermissionNotGranted},
		{rbac.ErrInvalidManagement, rpctypes.ErrGRPCInvalidAuthMgmt},
		{rbac.ErrOldRevision, rpctypes.ErrGRPCAuthOldRevision},
		{errPermissionsChanged, status.Error(codes.Unavailable, errPermissionsChanged.Error())},
		{authn.ErrInvalidToken, rpctypes.ErrGRPCInvalidAuthToken},
		{authn.ErrAuthFailed, rpctypes.ErrGRPCAuthFailed},
		{authn.ErrBusy, withCode(codes.Unknown, rpctypes.ErrGRPCRequestTooManyRequests)},
		// etcd gives these errors no code, and a hash that cannot be parsed the text of another error.
		{authn.ErrNoPassword, status.Error(codes.Unknown, authn.ErrNoPassword.Error())},
		{authn.ErrVerifyOnly, status.Error(codes.Unknown, authn.ErrVerifyOnly.Error())},
		{state.ErrBadHash, status.Error(codes.Unknown, authn.ErrNoPassword.Error())},
	}
}

func withCode(code codes.Code, err error) error { return status.Error(code, rpctypes.ErrorDesc(err)) }

// retriedByClient reports whether etcd's Go client repeats a write by itself after an error with this code. It
// never repeats a write after Unavailable.
func retriedByClient(code codes.Code) bool {
	return code == codes.DeadlineExceeded || code == codes.Canceled
}

// Code returns the gRPC code that a client gets for an error.
func Code(err error) codes.Code { return status.Code(toGRPCError(err)) }

// toGRPCError returns the error that a client gets. Errors that are not in the table keep their text and get
// code Unknown.
func toGRPCError(err error) error {
	if _, ok := status.FromError(err); ok { // it has a status already, or is nil
		return err
	}
	for _, t := range translations() {
		if errors.Is(err, t.ours) {
			return t.theirs
		}
	}
	switch {
	case errors.Is(err, quota.ErrExceeded), errors.Is(err, quota.ErrTooMany):
		return status.Error(codes.FailedPrecondition, err.Error()) // ResourceExhausted is the code of the cluster's NOSPACE
	case errors.Is(err, quota.ErrNotFound):
		return status.Error(codes.NotFound, err.Error())
	case errors.Is(err, budget.ErrBusy), errors.Is(err, throttle.ErrRate):
		return status.Error(codes.DeadlineExceeded, err.Error()) // nothing was executed; see retriedByClient
	case errors.Is(err, budget.ErrTooLarge):
		return status.Error(codes.ResourceExhausted, err.Error())
	case errors.Is(err, context.Canceled):
		return status.FromContextError(context.Canceled).Err()
	case errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(context.DeadlineExceeded).Err()
	}
	return status.Error(codes.Unknown, err.Error())
}
