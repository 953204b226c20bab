// Package permit says which permissions each request and command needs. Package rbac knows who has them.
package permit

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/state/rbac"
)

// Check returns nil if a user may execute a request, and otherwise the reason for the refusal.
func Check(view *rbac.View, leases *lease.Table, by rbac.Identity, request any) error {
	return authorizer{view: view, leases: leases}.authorize(by, request)
}

// authorizer decides which permissions a request needs. It is the only place with these rules, and refuses
// requests that it does not know.
type authorizer struct {
	view   *rbac.View
	leases *lease.Table
}

// authorize checks a request. Everything is allowed while authentication is disabled.
func (a authorizer) authorize(by rbac.Identity, request any) error {
	if !a.view.Enabled() {
		return nil
	}
	switch r := request.(type) {
	case *pb.RangeRequest:
		return a.view.CheckRange(by, rbac.Read, r.Key, r.RangeEnd)
	case *pb.PutRequest:
		return a.put(by, r)
	case *pb.DeleteRangeRequest:
		return a.deleteRange(by, r)
	case *pb.TxnRequest:
		return a.txn(by, r)
	case *pb.WatchCreateRequest:
		return a.watch(by, r)
	case *pb.LeaseGrantRequest, *pb.LeaseRevokeRequest, *pb.LeaseKeepAliveRequest, *pb.LeaseTimeToLiveRequest,
		*pb.LeaseLeasesRequest, *command.LeaseRevoke:
		return a.lease(by, r)
	case *pb.MemberListRequest, *pb.StatusRequest:
		return a.requireName(by)
	case *pb.AlarmRequest:
		if r.Action == pb.AlarmRequest_GET {
			return a.requireName(by)
		}
		return a.view.CheckRoot(by)
	case *pb.AuthStatusRequest, *pb.AuthenticateRequest:
		return nil // needed to get a token
	case *pb.AuthUserGetRequest:
		return a.userGet(by, r)
	case *pb.AuthRoleGetRequest:
		return a.roleGet(by, r)
	case *command.LeaseCheckpoint, *command.MemberPublish, *command.ClusterLevel, *command.DigestMark,
		*command.DigestReport, *command.PurgeReport, *command.QuotaCount:
		return nil // only members propose these
	}
	return a.requireRoot(by, request)
}

// requireName requires an authenticated name, even if no user has it. As in etcd, a certificate for health checks
// can read a member's status without a user.
func (a authorizer) requireName(by rbac.Identity) error {
	if by.User == "" {
		return rbac.ErrUserEmpty
	}
	return nil
}

// requireRoot checks requests that only root may execute, and refuses all others.
func (a authorizer) requireRoot(by rbac.Identity, request any) error {
	switch request.(type) {
	case *pb.CompactionRequest,
		*pb.DefragmentRequest, *pb.HashRequest, *pb.HashKVRequest, *pb.SnapshotRequest, *pb.MoveLeaderRequest,
		*pb.DowngradeRequest, *command.Downgrade, *keelsonpb.TopRequest,
		*keelsonpb.PurgeRequest, *keelsonpb.PurgeStatusRequest, *command.Purge, *keelsonpb.SetQuotaRequest,
		*keelsonpb.ListQuotasRequest,
		*pb.MemberAddRequest, *pb.MemberRemoveRequest, *pb.MemberUpdateRequest, *pb.MemberPromoteRequest,
		*command.MemberUpdate,
		*pb.AuthEnableRequest, *command.AuthEnable, *pb.AuthDisableRequest,
		*pb.AuthUserAddRequest, *pb.AuthUserListRequest, *pb.AuthUserDeleteRequest, *pb.AuthUserChangePasswordRequest,
		*pb.AuthUserGrantRoleRequest, *pb.AuthUserRevokeRoleRequest,
		*pb.AuthRoleAddRequest, *pb.AuthRoleListRequest, *pb.AuthRoleDeleteRequest,
		*pb.AuthRoleGrantPermissionRequest, *pb.AuthRoleRevokePermissionRequest:
		return a.view.CheckRoot(by)
	}
	return rbac.ErrPermissionDenied
}

// put requires permission to write the key, to read it if the previous record is requested, and to write all
// keys that are attached to the same lease: a user who can attach a key to a lease can have the others
// deleted with it.
func (a authorizer) put(by rbac.Identity, r *pb.PutRequest) error {
	if err := a.view.CheckRange(by, rbac.Write, r.Key, nil); err != nil {
		return err
	}
	if r.PrevKv {
		if err := a.view.CheckRange(by, rbac.Read, r.Key, nil); err != nil {
			return err
		}
	}
	if r.Lease == 0 {
		return nil
	}
	return a.leaseKeys(by, rbac.Write, lease.ID(r.Lease))
}

func (a authorizer) deleteRange(by rbac.Identity, r *pb.DeleteRangeRequest) error {
	if err := a.view.CheckRange(by, rbac.Write, r.Key, r.RangeEnd); err != nil || !r.PrevKv {
		return err
	}
	return a.view.CheckRange(by, rbac.Read, r.Key, r.RangeEnd)
}

// txn requires the permissions for all operations in both branches and at every depth, regardless of which
// branch is executed.
func (a authorizer) txn(by rbac.Identity, r *pb.TxnRequest) error {
	if len(r.Compare)+len(r.Success)+len(r.Failure) == 0 {
		return a.view.CheckUser(by)
	}
	for _, c := range r.Compare {
		if err := a.view.CheckRange(by, rbac.Read, c.Key, c.RangeEnd); err != nil {
			return err
		}
	}
	for _, branch := range [...][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range branch {
			if err := a.op(by, op); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a authorizer) op(by rbac.Identity, op *pb.RequestOp) error {
	switch r := op.Request.(type) {
	case *pb.RequestOp_RequestRange:
		return a.authorize(by, r.RequestRange)
	case *pb.RequestOp_RequestPut:
		return a.authorize(by, r.RequestPut)
	case *pb.RequestOp_RequestDeleteRange:
		return a.authorize(by, r.RequestDeleteRange)
	case *pb.RequestOp_RequestTxn:
		return a.authorize(by, r.RequestTxn)
	}
	return rbac.ErrPermissionDenied
}

// watch requires permission to read the range. An empty key means the smallest possible key.
func (a authorizer) watch(by rbac.Identity, r *pb.WatchCreateRequest) error {
	key := r.Key
	if len(key) == 0 {
		key = []byte{0}
	}
	return a.view.CheckRange(by, rbac.Read, key, r.RangeEnd)
}

func (a authorizer) lease(by rbac.Identity, request any) error {
	if err := a.view.CheckUser(by); err != nil {
		return err
	}
	switch r := request.(type) {
	case *pb.LeaseGrantRequest:
		return nil
	case *pb.LeaseRevokeRequest:
		return a.leaseKeys(by, rbac.Write, lease.ID(r.ID))
	case *command.LeaseRevoke:
		for _, id := range r.IDs {
			if err := a.leaseKeys(by, rbac.Write, lease.ID(id)); err != nil {
				return err
			}
		}
		return nil
	case *pb.LeaseKeepAliveRequest:
		return a.leaseKeys(by, rbac.Write, lease.ID(r.ID))
	case *pb.LeaseTimeToLiveRequest:
		if !r.Keys {
			return nil
		}
		return a.leaseKeys(by, rbac.Read, lease.ID(r.ID))
	case *pb.LeaseLeasesRequest:
		for _, l := range a.leases.List() {
			if err := a.leaseKeys(by, rbac.Read, l.ID); err != nil {
				return err
			}
		}
		return nil
	}
	return rbac.ErrPermissionDenied
}

// leaseKeys requires a permission for every key that is attached to a lease. It checks root first, so that
// root can renew leases with very many keys cheaply.
func (a authorizer) leaseKeys(by rbac.Identity, access rbac.Access, id lease.ID) (err error) {
	if a.view.CheckRoot(by) == nil {
		return nil
	}
	a.leases.EachKey(id, func(key string) bool {
		err = a.view.CheckRange(by, access, []byte(key), nil)
		return err == nil
	})
	return err
}

// userGet allows root everything, and users to read their own roles.
func (a authorizer) userGet(by rbac.Identity, r *pb.AuthUserGetRequest) error {
	err := a.view.CheckRoot(by)
	if err == nil || by.User == "" || by.User != r.Name {
		return err
	}
	return a.view.CheckUser(by)
}

// roleGet allows root everything, and users to read the permissions of their own roles.
func (a authorizer) roleGet(by rbac.Identity, r *pb.AuthRoleGetRequest) error {
	err := a.view.CheckRoot(by)
	if err == nil {
		return nil
	}
	if user, ok := a.view.User(by.User); ok && slices.Contains(user.Roles, r.Role) {
		return a.view.CheckUser(by)
	}
	return err
}
