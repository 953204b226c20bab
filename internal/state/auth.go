package state

import (
	"encoding/base64"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/permit"
	"github.com/keelson-db/keelson/internal/state/rbac"
)

// ErrBadHash is returned for a password hash that is not valid base64.
var ErrBadHash = errors.New("the hash of the password is not base64")

// checkPermissions returns an error if the caller has no permission for a command. A command without an identity
// has no caller.
func (m *Machine) checkPermissions(by command.Identity, op command.Op) error {
	if by.Member || !m.auth.Working().Enabled() {
		return nil
	}
	if r, ok := op.(*command.LeaseRevoke); ok && r.Expired {
		return nil // proposed by the leader's lessor
	}
	return permit.Check(m.auth.Working(), m.leases, rbac.Identity{User: by.User, Rev: by.AuthRev}, op)
}

// applyAuth executes a command that concerns users and roles.
func (m *Machine) applyAuth(op command.Op) (any, error) {
	m.auth.HashedEpochs = m.Level() >= command.HashedEpochs
	switch op := op.(type) {
	case *command.AuthEnable:
		return &pb.AuthEnableResponse{}, m.auth.Enable(m.batch, op.Key)
	case *pb.AuthDisableRequest:
		return &pb.AuthDisableResponse{}, m.auth.Disable(m.batch)
	case *pb.AuthUserAddRequest:
		hash, err := decodeHash(op.HashedPassword)
		if err != nil {
			return nil, err
		}
		return &pb.AuthUserAddResponse{}, m.auth.AddUser(m.batch, op.Name, hash, op.GetOptions().GetNoPassword())
	case *pb.AuthUserDeleteRequest:
		return &pb.AuthUserDeleteResponse{}, m.auth.DeleteUser(m.batch, op.Name)
	case *pb.AuthUserChangePasswordRequest:
		return &pb.AuthUserChangePasswordResponse{}, m.changePassword(op)
	case *pb.AuthUserGrantRoleRequest:
		return &pb.AuthUserGrantRoleResponse{}, m.auth.GrantRole(m.batch, op.User, op.Role)
	case *pb.AuthUserRevokeRoleRequest:
		return &pb.AuthUserRevokeRoleResponse{}, m.auth.RevokeRole(m.batch, op.Name, op.Role)
	case *pb.AuthRoleAddRequest:
		return &pb.AuthRoleAddResponse{}, m.auth.AddRole(m.batch, op.Name)
	case *pb.AuthRoleDeleteRequest:
		return &pb.AuthRoleDeleteResponse{}, m.auth.DeleteRole(m.batch, op.Role)
	case *pb.AuthRoleGrantPermissionRequest:
		if op.Perm == nil {
			return nil, rbac.ErrPermissionNotGiven
		}
		return &pb.AuthRoleGrantPermissionResponse{}, m.auth.GrantPermission(m.batch, op.Name, PermissionOf(op.Perm))
	case *pb.AuthRoleRevokePermissionRequest:
		return &pb.AuthRoleRevokePermissionResponse{}, m.auth.RevokePermission(m.batch, op.Role, op.Key, op.RangeEnd)
	}
	return nil, fmt.Errorf("no rule for %T: %w", op, command.ErrUnknownKind)
}

// changePassword checks the user first, as etcd does: a user without a password keeps none, and the request's
// hash is not read.
func (m *Machine) changePassword(op *pb.AuthUserChangePasswordRequest) error {
	user, ok := m.auth.Working().User(op.Name)
	if !ok {
		return rbac.ErrUserNotFound
	}
	if user.NoPassword {
		return m.auth.ChangePassword(m.batch, op.Name, nil)
	}
	hash, err := decodeHash(op.HashedPassword)
	if err != nil {
		return err
	}
	return m.auth.ChangePassword(m.batch, op.Name, hash)
}

// decodeHash decodes a password hash of the API. Users without a password have an empty hash.
func decodeHash(text string) ([]byte, error) {
	hash, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, ErrBadHash
	}
	return hash, nil
}

// PermissionOf converts a permission from etcd's type.
func PermissionOf(p *authpb.Permission) rbac.Permission {
	both := p.PermType == authpb.Permission_READWRITE
	return rbac.Permission{
		Read: both || p.PermType == authpb.Permission_READ, Write: both || p.PermType == authpb.Permission_WRITE,
		Key: p.Key, End: p.RangeEnd,
	}
}

// Authorize reports whether a user may execute an API request, as a nil error or the reason for the refusal.
// It uses the published users and roles and the same rules as commands when they are applied. A read must pin
// its view of the keys before it calls Authorize: published users and roles are never older than published
// keys.
func (m *Machine) Authorize(by rbac.Identity, request any) error {
	return permit.Check(m.auth.View(), m.leases, by, request)
}

// PermissionType returns the type of a permission in etcd's API.
func PermissionType(p rbac.Permission) authpb.Permission_Type {
	switch {
	case p.Read && p.Write:
		return authpb.Permission_READWRITE
	case p.Write:
		return authpb.Permission_WRITE
	}
	return authpb.Permission_READ
}
