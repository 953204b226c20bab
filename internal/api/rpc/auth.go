package rpc

import (
	"context"
	"encoding/base64"
	"log/slog"
	"reflect"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/keelson-db/keelson/internal/service/authn"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/rbac"
)

// rootRole is the role that may do everything, whatever permissions it was granted.
const rootRole = "root"

// authServer implements the Auth service. Changes of users and roles are ordinary commands.
type authServer struct {
	headers
	access
	replica Replica
	log     *slog.Logger
}

func authMethods(d Deps) serviceMethods {
	type header = *pb.ResponseHeader
	s := &authServer{headers: d.headers(), access: d.access(), replica: d.Replica, log: d.Log}
	return serviceMethods{unary: map[string]unaryMethod{
		"Authenticate": publicMethod(s.authenticate),
		"AuthStatus":   selfAuthorizedMethod(s.status),
		"UserGet":      selfAuthorizedMethod(s.userGet),
		"UserList":     selfAuthorizedMethod(s.userList),
		"RoleGet":      selfAuthorizedMethod(s.roleGet),
		"RoleList":     selfAuthorizedMethod(s.roleList),

		"AuthEnable":         authCommandMethod(d, s.authEnableCommand, func(out *pb.AuthEnableResponse, h header) { out.Header = h }),
		"AuthDisable":        authCommandMethod(d, asIs[pb.AuthDisableRequest], func(out *pb.AuthDisableResponse, h header) { out.Header = h }),
		"UserAdd":            authCommandMethod(d, s.userAddCommand, func(out *pb.AuthUserAddResponse, h header) { out.Header = h }),
		"UserDelete":         authCommandMethod(d, asIs[pb.AuthUserDeleteRequest], func(out *pb.AuthUserDeleteResponse, h header) { out.Header = h }),
		"UserChangePassword": authCommandMethod(d, s.changePasswordCommand, func(out *pb.AuthUserChangePasswordResponse, h header) { out.Header = h }),
		"UserGrantRole":      authCommandMethod(d, asIs[pb.AuthUserGrantRoleRequest], func(out *pb.AuthUserGrantRoleResponse, h header) { out.Header = h }),
		"UserRevokeRole":     authCommandMethod(d, asIs[pb.AuthUserRevokeRoleRequest], func(out *pb.AuthUserRevokeRoleResponse, h header) { out.Header = h }),
		"RoleAdd":            authCommandMethod(d, asIs[pb.AuthRoleAddRequest], func(out *pb.AuthRoleAddResponse, h header) { out.Header = h }),
		"RoleDelete":         authCommandMethod(d, asIs[pb.AuthRoleDeleteRequest], func(out *pb.AuthRoleDeleteResponse, h header) { out.Header = h }),
		"RoleGrantPermission": authCommandMethod(d, asIs[pb.AuthRoleGrantPermissionRequest],
			func(out *pb.AuthRoleGrantPermissionResponse, h header) { out.Header = h }),
		"RoleRevokePermission": authCommandMethod(d, asIs[pb.AuthRoleRevokePermissionRequest],
			func(out *pb.AuthRoleRevokePermissionResponse, h header) { out.Header = h }),
	}}
}

// authCommandMethod returns a method that converts its request to a command and proposes it.
func authCommandMethod[In, Out any](d Deps, toCommand func(context.Context, *In) (command.Op, error), setHeader func(*Out, *pb.ResponseHeader)) unaryMethod {
	kind := strings.TrimSuffix(reflect.TypeFor[In]().Name(), "Request")
	proposals := newTypedProposer(d, kind, setHeader)
	return proposedMethod(func(ctx context.Context, in *In) (*Out, error) {
		op, err := toCommand(ctx, in)
		if err != nil {
			return nil, err
		}
		return proposals.propose(ctx, op)
	})
}

// asIs returns the request, for requests that are commands already.
func asIs[In any](_ context.Context, in *In) (command.Op, error) { return in, nil }

// authEnableCommand generates the key that signs tokens. The command distributes it to all members.
func (s *authServer) authEnableCommand(context.Context, *pb.AuthEnableRequest) (command.Op, error) {
	return &command.AuthEnable{Key: authn.NewKey()}, nil
}

// userAddCommand replaces the password in a request by its hash, so that the log never holds the password. As in
// etcd, it overwrites a hash that the client sent. It first checks whether the caller may add users, because
// hashing is expensive.
func (s *authServer) userAddCommand(ctx context.Context, r *pb.AuthUserAddRequest) (command.Op, error) {
	if err := s.authorize(ctx, r); err != nil {
		return nil, err
	}
	password := r.Password
	r.Password, r.HashedPassword = "", ""
	if r.GetOptions().GetNoPassword() {
		return r, nil
	}
	var err error
	r.HashedPassword, err = s.hash(ctx, password)
	return r, err
}

// changePasswordCommand replaces a new password by its hash. If the password is empty, the hash that the client
// sent is stored: etcd allows this so that passwords can be moved from one cluster to another.
func (s *authServer) changePasswordCommand(ctx context.Context, r *pb.AuthUserChangePasswordRequest) (command.Op, error) {
	if err := s.authorize(ctx, r); err != nil {
		return nil, err
	}
	if r.Password == "" {
		return r, nil
	}
	var err error
	r.HashedPassword, err = s.hash(ctx, r.Password)
	r.Password = ""
	return r, err
}

func (s *authServer) hash(ctx context.Context, password string) (string, error) {
	hash, err := s.tokens.Hash(ctx, password)
	return base64.StdEncoding.EncodeToString(hash), err
}

// authenticate issues a token. If users or roles have changed meanwhile, it checks the password again, so
// that no token is issued for a password that is no longer valid.
func (s *authServer) authenticate(ctx context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	login := s.tokens.Login
	if !diagnosing(ctx) {
		if err := readIndexBeforeWrite(ctx, s.replica); err != nil {
			return nil, err
		}
	} else if !s.confirmUsers(ctx) {
		login = s.tokens.LoginDiagnostic
	}
	for {
		view := s.view()
		if !view.Enabled() {
			return nil, rpctypes.ErrGRPCAuthNotEnabled
		}
		text, err := login(ctx, view, r.Name, r.Password)
		if err != nil {
			// One line per failure is acceptable: each has cost a deliberately slow comparison, so there are
			// not many.
			attrs := append(callerAttrs(ctx), slog.String("user", truncateForLog([]byte(r.Name))), slog.String("error", err.Error()))
			s.log.LogAttrs(ctx, slog.LevelWarn, "login refused", attrs...)
			return nil, err
		}
		if s.view().Revision() == view.Revision() {
			return &pb.AuthenticateResponse{Header: s.currentHeader(), Token: text}, nil
		}
	}
}

// authorizedView returns the users and roles after a linearizable read, if the caller may make the request. It
// authorizes the caller last, so that the permissions are not older than the returned data.
func (s *authServer) authorizedView(ctx context.Context, request any) (*rbac.View, error) {
	if isDiagnostic(request) && diagnosing(ctx) {
		s.confirmUsers(ctx) // without a quorum, this member's own state answers
	} else if err := s.replica.LinearizableReadNotify(ctx); err != nil {
		return nil, err
	}
	view := s.view()
	return view, s.authorize(ctx, request)
}

// status is allowed for every caller, except one with an invalid token.
func (s *authServer) status(ctx context.Context, r *pb.AuthStatusRequest) (*pb.AuthStatusResponse, error) {
	view, err := s.authorizedView(ctx, r)
	if err != nil {
		return nil, err
	}
	return &pb.AuthStatusResponse{Header: s.currentHeader(), Enabled: view.Enabled(), AuthRevision: view.Revision()}, nil
}

func (s *authServer) userGet(ctx context.Context, r *pb.AuthUserGetRequest) (*pb.AuthUserGetResponse, error) {
	view, err := s.authorizedView(ctx, r)
	if err != nil {
		return nil, err
	}
	user, ok := view.User(r.Name)
	if !ok {
		return nil, rbac.ErrUserNotFound
	}
	return &pb.AuthUserGetResponse{Header: s.currentHeader(), Roles: user.Roles}, nil
}

func (s *authServer) userList(ctx context.Context, r *pb.AuthUserListRequest) (*pb.AuthUserListResponse, error) {
	view, err := s.authorizedView(ctx, r)
	if err != nil {
		return nil, err
	}
	return &pb.AuthUserListResponse{Header: s.currentHeader(), Users: view.Users()}, nil
}

func (s *authServer) roleGet(ctx context.Context, r *pb.AuthRoleGetRequest) (*pb.AuthRoleGetResponse, error) {
	view, err := s.authorizedView(ctx, r)
	if err != nil {
		return nil, err
	}
	role, ok := view.Role(r.Role)
	if !ok {
		return nil, rbac.ErrRoleNotFound
	}
	out := &pb.AuthRoleGetResponse{Header: s.currentHeader()}
	if role.Name == rootRole {
		out.Perm = []*authpb.Permission{{PermType: authpb.Permission_READWRITE, Key: []byte{}, RangeEnd: []byte{0}}}
		return out, nil
	}
	for _, p := range role.Permissions {
		out.Perm = append(out.Perm, &authpb.Permission{PermType: state.PermissionType(p), Key: p.Key, RangeEnd: p.End})
	}
	return out, nil
}

func (s *authServer) roleList(ctx context.Context, r *pb.AuthRoleListRequest) (*pb.AuthRoleListResponse, error) {
	view, err := s.authorizedView(ctx, r)
	if err != nil {
		return nil, err
	}
	return &pb.AuthRoleListResponse{Header: s.currentHeader(), Roles: view.Roles()}, nil
}
