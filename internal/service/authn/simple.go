package authn

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"hash/maphash"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/keelson-db/keelson/internal/state/rbac"
)

// simpleTokens issues and verifies simple tokens, which are signed with the cluster's key.
type simpleTokens struct {
	ttl      time.Duration
	start    time.Time          // the time from which last uses are counted, on the monotonic clock
	clocks   func() []time.Time // see Options.Clocks
	seed     maphash.Seed
	verified *lruCache[string, *verifiedToken]
}

// verifiedToken is the cache entry of a token that this member has verified.
type verifiedToken struct {
	key     []byte // the key that the token is signed with
	user    string
	epoch   uint64
	lastUse atomic.Int64 // nanoseconds since simpleTokens.start
}

func newSimpleTokens(ttl time.Duration, clocks func() []time.Time) *simpleTokens {
	if clocks == nil {
		clocks = func() []time.Time { return []time.Time{time.Now()} }
	}
	if ttl <= 0 {
		ttl = defaultSimpleTTL
	}
	// The maximum age is longer than the TTL, so only entries of expired tokens are evicted because of it.
	return &simpleTokens{
		ttl: ttl, start: time.Now(), clocks: clocks, seed: maphash.MakeSeed(),
		verified: newLRUCache(maxSimpleCacheBytes, ttl+2*lastUseResolution, func(token string, u *verifiedToken) int {
			return entryBytes + 64 + len(token) + len(u.user)
		}),
	}
}

// issue returns a new token for the user.
func (s *simpleTokens) issue(v *rbac.View, u *rbac.User) (string, error) {
	if len(v.Key()) == 0 {
		return "", errNoKey
	}
	var nonce [8]byte
	_, _ = rand.Read(nonce[:]) // never fails
	issued := s.clocks()[0].UnixNano()
	c := simpleClaims{issued: issued, epoch: u.Epoch, nonce: binary.BigEndian.Uint64(nonce[:]), user: u.Name}
	token := c.encode(v.Key())
	if len(token) > maxTokenBytes {
		return "", errNameTooLong
	}
	return token, nil
}

// identify returns the user of a token. It is called for every request, and usually finds the token in the
// cache.
func (s *simpleTokens) identify(v *rbac.View, token string) (rbac.Identity, error) {
	sum := maphash.String(s.seed, token)
	now := int64(time.Since(s.start))
	if use, ok := s.verified.get(sum, token); ok && s.fresh(now, use) && use.validIn(v) {
		if now-use.lastUse.Load() > int64(lastUseResolution) {
			use.lastUse.Store(now)
		}
		return rbac.Identity{User: use.user, Rev: v.Revision()}, nil
	}
	return s.verify(v, token, sum, now)
}

// verify verifies a token that is not in the cache, by its signature and its content.
func (s *simpleTokens) verify(v *rbac.View, token string, sum uint64, now int64) (rbac.Identity, error) {
	c, ok := decodeSimple(v.Key(), token)
	if !ok {
		return rbac.Identity{}, ErrInvalidToken
	}
	// The token does not say which member has issued it, and that member's clock may be wrong.
	recent := func(by time.Time) bool { return by.Sub(time.Unix(0, c.issued)).Abs() <= s.ttl }
	if !slices.ContainsFunc(s.clocks(), recent) {
		return rbac.Identity{}, ErrInvalidToken
	}
	use := &verifiedToken{key: v.Key(), user: c.user, epoch: c.epoch}
	if !use.validIn(v) {
		return rbac.Identity{}, ErrInvalidToken
	}
	use.lastUse.Store(now)
	s.verified.put(sum, strings.Clone(token), use)
	return rbac.Identity{User: use.user, Rev: v.Revision()}, nil
}

// fresh reports whether the token has been used within its TTL.
func (s *simpleTokens) fresh(now int64, u *verifiedToken) bool {
	return now-u.lastUse.Load()-int64(lastUseResolution) <= int64(s.ttl)
}

// validIn reports whether a token is valid in a view: the cluster's key and the user's epoch, which changes
// with the password, must be those of the token.
func (u *verifiedToken) validIn(v *rbac.View) bool {
	if !bytes.Equal(u.key, v.Key()) {
		return false
	}
	user, ok := v.User(u.user)
	return ok && user.Epoch == u.epoch
}
