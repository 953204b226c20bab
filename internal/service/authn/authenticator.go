package authn

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/keelson-db/keelson/internal/state/rbac"
)

// Errors of this package.
var (
	// ErrInvalidToken reports a token that is unknown, expired or malformed.
	ErrInvalidToken = errors.New("invalid auth token")
	// ErrAuthFailed reports a wrong user name or password.
	ErrAuthFailed = errors.New("authentication failed")
	// ErrNoPassword reports a login with a password for a user that has none.
	ErrNoPassword = errors.New("auth: authentication failed, password was given for no password user")
	// ErrVerifyOnly reports a login on a server that can verify tokens but not sign them.
	ErrVerifyOnly = errors.New("auth: token signing attempted with verify-only key")
	// ErrBusy reports that too many logins are waiting.
	ErrBusy = errors.New("too many logins wait")

	errNoKey       = errors.New("there is no key to sign tokens with, because authentication is disabled")
	errNameTooLong = errors.New("the user's name is too long to fit into a token")
)

// KeyBytes is the length of a new key for simple tokens (bytes).
const KeyBytes = 32

// Options are the settings of an Authenticator.
type Options struct {
	// Spec is the value of --auth-token: "simple", or "jwt,sign-method=RS256,pub-key=...". If it is empty, no
	// tokens are issued, as in etcd.
	Spec string
	// SimpleTTL is how long a simple token is valid after its last use. If it is not positive, the default is
	// five minutes.
	SimpleTTL time.Duration
	// Cost is the bcrypt cost of new passwords. If it is not within 4 to 31, the default is 10.
	Cost int
	// Clocks returns the present time by the clock of each member that is known, first by the one that stamps new simple
	// tokens. If it is nil, only this machine's clock counts.
	Clocks func() []time.Time
}

// tokenProvider issues and verifies one type of tokens.
type tokenProvider interface {
	issue(v *rbac.View, u *rbac.User) (string, error)
	identify(v *rbac.View, token string) (rbac.Identity, error)
}

// Authenticator checks passwords, and issues and verifies tokens.
type Authenticator struct {
	passwords *passwords
	tokens    tokenProvider
}

// New returns an Authenticator. It returns an error if the options or the key files are invalid.
func New(o Options) (*Authenticator, error) {
	s, err := parseSpec(o.Spec)
	if err != nil {
		return nil, err
	}
	a := &Authenticator{passwords: newPasswords(o.Cost)}
	switch s.kind {
	case kindJWT:
		if a.tokens, err = newJWTs(s); err != nil {
			return nil, err
		}
	case kindSimple:
		a.tokens = newSimpleTokens(o.SimpleTTL, o.Clocks)
	default:
		a.tokens = noTokens{}
	}
	return a, nil
}

// CheckSpec checks a value of --auth-token without reading the files that it names.
func CheckSpec(spec string) error {
	_, err := parseSpec(spec)
	return err
}

// UnknownOptions returns the unknown options in a value of --auth-token, sorted. As in etcd, they deserve a
// warning and not an error.
func UnknownOptions(spec string) []string {
	s, err := parseSpec(spec)
	if err != nil {
		return nil
	}
	return s.unknown
}

// NewKey returns a random key for simple tokens. It must be replicated when authentication is enabled.
func NewKey() []byte {
	key := make([]byte, KeyBytes)
	_, _ = rand.Read(key) // never fails
	return key
}

// Hash returns the hash of a new password.
func (a *Authenticator) Hash(ctx context.Context, password string) ([]byte, error) {
	return a.passwords.hash(ctx, password)
}

// Login checks a password and returns a token for the user. The view must have been obtained after the call
// was received.
func (a *Authenticator) Login(ctx context.Context, v *rbac.View, user, password string) (string, error) {
	u, err := a.passwords.verify(ctx, v, user, password)
	if err != nil {
		return "", err
	}
	return a.tokens.issue(v, u)
}

// Identify returns the user of a token. A simple token is valid only if its user is unchanged in the view.
// For a JWT, package rbac must check whether the user exists and whether the revision is recent enough.
func (a *Authenticator) Identify(v *rbac.View, token string) (rbac.Identity, error) {
	return a.tokens.identify(v, token)
}

// noTokens is the tokenProvider that issues no tokens.
type noTokens struct{}

func (noTokens) issue(*rbac.View, *rbac.User) (string, error) { return "", ErrAuthFailed }

func (noTokens) identify(*rbac.View, string) (rbac.Identity, error) {
	return rbac.Identity{}, ErrInvalidToken
}
