package rpc

import (
	"context"
	"errors"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/keelson-db/keelson/internal/api/grpchttp2"
	"github.com/keelson-db/keelson/internal/base/caller"
	"github.com/keelson-db/keelson/internal/service/authn"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/rbac"
)

// gatewayHeader marks calls from a JSON gateway. As in etcd, a certificate there identifies no user: the gateway may be
// another program, whose certificate is not the caller's.
const gatewayHeader = "grpcgateway-accept"

// bearerPrefix is the optional prefix of a token in the HTTP Authorization header.
const bearerPrefix = "Bearer "

// tokenApplyTimeout limits how long this member waits to learn of a token that another member has issued.
const tokenApplyTimeout = time.Second

// access identifies callers and authorizes their requests. While authentication is disabled, it does not
// inspect requests.
type access struct {
	machine        *state.Machine
	replica        Replica
	tokens         Tokens
	clientCertAuth bool // a client certificate identifies its owner
}

func (d Deps) access() access {
	return access{machine: d.Machine, replica: d.Replica, tokens: d.Tokens, clientCertAuth: d.ClientCertAuth}
}

// view returns the current users and roles.
func (a access) view() *rbac.View { return a.machine.Auth().View() }

// authorize returns an error if the caller is not allowed to make the request. A method that reads keys pins its
// read view first and calls authorize afterwards. One check is enough, although etcd repeats it after reading:
// users are published before the keys that were written after them, so the permissions checked here are at
// least as recent as the pinned view.
func (a access) authorize(ctx context.Context, request any) error {
	if isDiagnostic(request) {
		if by, ok := a.diagnosticCaller(ctx); ok {
			return a.machine.Authorize(by, request)
		}
	}
	by, view, err := a.caller(ctx)
	if err != nil || !view.Enabled() {
		return err
	}
	return a.machine.Authorize(by, request)
}

// authorizeRead is authorize for reads of keys. It also refuses callers whose identity has another auth revision
// than the current one, even a later one, which a JWT of another cluster may have.
func (a access) authorizeRead(ctx context.Context, request any) error {
	by, view, err := a.caller(ctx)
	if err != nil || !view.Enabled() {
		return err
	}
	if err := a.machine.Authorize(by, request); err != nil {
		return err
	}
	if by.Rev != 0 && by.Rev != view.Revision() {
		return rbac.ErrOldRevision
	}
	return nil
}

// attachIdentity attaches the caller's identity to a command: the user, for authorization, and address and certificate
// name, for the author of a write. Whether the caller may issue the command is decided when it is applied, with the
// users and roles that all members have at that point of the log.
func (a access) attachIdentity(ctx context.Context, op command.Op) (command.Op, error) {
	by, _, err := a.caller(ctx)
	if err != nil {
		return nil, err
	}
	identity := command.Identity{User: by.User, AuthRev: by.Rev}
	if a.machine.Level() >= command.Authors {
		client := caller.FromContext(ctx)
		if identity.Address = client.Address; by.User == "" {
			identity.CertificateName = client.CertificateName
		}
	}
	if identity == (command.Identity{}) {
		return op, nil
	}
	return command.Authenticated{Caller: identity, Op: op}, nil
}

// caller returns the caller's identity and the view of users and roles that it is based on. While
// authentication is disabled, the identity is empty.
func (a access) caller(ctx context.Context) (by rbac.Identity, view *rbac.View, err error) {
	view = a.view()
	if !view.Enabled() {
		return by, view, nil
	}
	by, err = a.identify(ctx, view)
	if errors.Is(err, authn.ErrInvalidToken) && a.waitTokenApplied(ctx) {
		if view = a.view(); !view.Enabled() {
			return by, view, nil
		}
		by, err = a.identify(ctx, view)
	}
	return by, view, err
}

// waitTokenApplied waits until this member has applied everything acknowledged, and reports whether an invalid
// token should be checked again: another member may have issued it to a user who was added a moment ago.
func (a access) waitTokenApplied(ctx context.Context) bool {
	conf := a.machine.ConfState()
	if len(conf.GetVoters())+len(conf.GetLearners()) < 2 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, tokenApplyTimeout)
	defer cancel()
	return a.replica.LinearizableReadNotify(ctx) == nil
}

// identify returns the owner of the token, else the user that the client certificate names, else no user. An
// invalid token is an error even if there is a certificate.
func (a access) identify(ctx context.Context, view *rbac.View) (rbac.Identity, error) {
	if text, ok := tokenFromContext(ctx); ok {
		return a.tokens.Identify(view, text)
	}
	if !a.clientCertAuth {
		return rbac.Identity{}, nil
	}
	return rbac.Identity{User: commonName(ctx), Rev: view.Revision()}, nil
}

// tokenFromContext returns the token sent with a call. An empty token is an invalid one, not a missing one.
func tokenFromContext(ctx context.Context) (text string, ok bool) {
	sent, ok := grpchttp2.MetadataValue(ctx, rpctypes.TokenFieldNameGRPC)
	if !ok {
		sent, ok = grpchttp2.MetadataValue(ctx, rpctypes.TokenFieldNameSwagger)
	}
	return strings.TrimPrefix(sent, bearerPrefix), ok
}

// commonName returns the CN of the verified client certificate that identifies the caller, or "" if there is none.
func commonName(ctx context.Context) string {
	name := caller.FromContext(ctx).CertificateName
	if _, gateway := grpchttp2.MetadataValue(ctx, gatewayHeader); gateway {
		return ""
	}
	return name
}
