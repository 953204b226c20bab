package authn

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keelson-db/keelson/internal/state/rbac"
	"github.com/keelson-db/keelson/internal/storage"
)

// checkValid and checkInvalid check that a token is valid, or invalid, in a view.
func checkValid(t *testing.T, a *Authenticator, v *rbac.View, token, user, why string) {
	t.Helper()
	if id, err := a.Identify(v, token); err != nil || id.User != user || id.Rev != v.Revision() {
		t.Errorf("%s: %+v, %v; want %s at revision %d", why, id, err, user, v.Revision())
	}
}

func checkInvalid(t *testing.T, a *Authenticator, v *rbac.View, token, why string) {
	t.Helper()
	if id, err := a.Identify(v, token); !errors.Is(err, ErrInvalidToken) || id != (rbac.Identity{}) {
		t.Errorf("%s: %+v, %v; want %v", why, id, err, ErrInvalidToken)
	}
}

func simpleOptions(ttl time.Duration) Options { return Options{Spec: "simple", SimpleTTL: ttl} }

func TestSimpleTokenIsValidOnAllMembers(t *testing.T) {
	u := newUsers(t)
	token := login(t, newAuthority(t, simpleOptions(0)), u.view(), "ann", "one")
	for range 2 {
		other := newAuthority(t, simpleOptions(0))
		checkValid(t, other, u.view(), token, "ann", "first seen")
		checkValid(t, other, u.view(), token, "ann", "remembered")
	}
}

func TestLoginsReturnDifferentSimpleTokens(t *testing.T) {
	u := newUsers(t)
	a := newAuthority(t, simpleOptions(0))
	synctest.Test(t, func(t *testing.T) { // virtual time, which does not advance here
		first, second := login(t, a, u.view(), "ann", "one"), login(t, a, u.view(), "ann", "one")
		if first == second {
			t.Error("the tokens are the same")
		}
	})
}

func TestSimpleTokenIsInvalidatedByUserChanges(t *testing.T) {
	for name, end := range map[string]func(u *users){
		"password changed":         func(u *users) { u.password("ann", "two") },
		"same password set again":  func(u *users) { u.password("ann", "one") },
		"user deleted":             func(u *users) { u.remove("ann") },
		"user deleted and added":   func(u *users) { u.remove("ann"); u.add("ann", "one") },
		"users off":                func(u *users) { u.disable() },
		"users off and on again":   func(u *users) { u.disable(); u.enable(testKey(2)) },
		"users off, on, off again": func(u *users) { u.disable(); u.enable(testKey(2)); u.disable() },
	} {
		u := newUsers(t)
		a, idle := newAuthority(t, simpleOptions(0)), newAuthority(t, simpleOptions(0))
		before := u.view()
		token := login(t, a, before, "ann", "one")
		checkValid(t, a, before, token, "ann", name)
		end(u)
		checkInvalid(t, a, u.view(), token, name+", remembered")
		checkInvalid(t, idle, u.view(), token, name+", never seen")
		checkValid(t, a, before, token, "ann", name+": the older view still has it")
		checkInvalid(t, a, u.view(), token, name+", asked again")
	}
}

func TestSimpleTokenSurvivesUnrelatedChanges(t *testing.T) {
	u := newUsers(t)
	a := newAuthority(t, simpleOptions(0))
	token := login(t, a, u.view(), "ann", "one")
	was := u.view().Revision()
	u.password("root", "s")
	u.add("tom", "t")
	u.change(func(b *storage.Batch) error { return u.table.GrantRole(b, "ann", "root") })
	checkValid(t, a, u.view(), token, "ann", "after changes of others")
	if u.view().Revision() <= was {
		t.Error("the revision stood still, so nothing was tested")
	}
}

func TestSimpleTokenTTLCountsFromLastUse(t *testing.T) {
	u := newUsers(t)
	v := u.view()
	synctest.Test(t, func(t *testing.T) {
		const ttl = 300 * time.Second
		a, idle := newAuthority(t, simpleOptions(ttl)), newAuthority(t, simpleOptions(ttl))
		token, unused := login(t, a, v, "ann", "one"), login(t, a, v, "ann", "one")
		checkValid(t, a, v, token, "ann", "fresh")
		for range 20 {
			time.Sleep(ttl - time.Second)
			checkValid(t, a, v, token, "ann", "used within its time")
			checkValid(t, a, v, token, "ann", "and at once again")
		}
		checkInvalid(t, a, v, unused, "never used")
		checkInvalid(t, idle, v, token, "used on another member only, and older than its time")
		time.Sleep(ttl + time.Second)
		checkInvalid(t, a, v, token, "unused for longer than its time")
		checkInvalid(t, a, v, token, "asking does not wake it")
		time.Sleep(time.Hour)
		checkInvalid(t, a, v, token, "an hour later")
	})
}

func TestUnusedSimpleTokenExpires(t *testing.T) {
	u := newUsers(t)
	v := u.view()
	synctest.Test(t, func(t *testing.T) {
		a := newAuthority(t, simpleOptions(time.Minute))
		token := login(t, a, v, "ann", "one")
		time.Sleep(time.Minute)
		checkValid(t, a, v, token, "ann", "on its last moment")
		late := login(t, a, v, "ann", "one")
		time.Sleep(time.Minute + 1)
		checkInvalid(t, a, v, late, "a moment later")
	})
}

func TestSimpleTokenToleratesClockSkew(t *testing.T) {
	u := newUsers(t)
	v := u.view()
	synctest.Test(t, func(t *testing.T) {
		a := newAuthority(t, simpleOptions(time.Minute))
		ann, _ := v.User("ann")
		ahead := func(by time.Duration) string {
			return simpleClaims{issued: time.Now().Add(by).UnixNano(), epoch: ann.Epoch, user: "ann"}.encode(v.Key())
		}
		checkValid(t, a, v, ahead(time.Minute), "ann", "a life ahead")
		checkInvalid(t, a, v, ahead(time.Minute+1), "more than a life ahead")
		checkInvalid(t, a, v, ahead(time.Duration(1<<62)), "in another age")
	})
}

func TestLoginRefusesTooLongUserName(t *testing.T) {
	u := newUsers(t)
	a := newAuthority(t, simpleOptions(0))
	long := strings.Repeat("n", maxTokenBytes)
	u.add(long, "l")
	if _, err := a.Login(t.Context(), u.view(), long, "l"); !errors.Is(err, errNameTooLong) {
		t.Errorf("%v, want %v", err, errNameTooLong)
	}
	name := strings.Repeat("n", maxTokenBytes/2)
	u.add(name, "l")
	checkValid(t, a, u.view(), login(t, a, u.view(), name, "l"), name, "a long name")
}

func TestLoginFailsWhileAuthIsDisabled(t *testing.T) {
	u := newUsers(t)
	a := newAuthority(t, simpleOptions(0))
	u.disable()
	if _, err := a.Login(t.Context(), u.view(), "ann", "one"); err == nil {
		t.Error("a token was signed with no key")
	}
}

func TestExpiredSimpleTokensAreEvicted(t *testing.T) {
	u := newUsers(t)
	v := u.view()
	synctest.Test(t, func(t *testing.T) {
		a := newAuthority(t, simpleOptions(time.Minute))
		s := a.tokens.(*simpleTokens)
		for range 40 {
			for range 50 {
				checkValid(t, a, v, login(t, a, v, "ann", "one"), "ann", "fresh")
			}
			time.Sleep(time.Minute)
		}
		// Only tokens of about three of the forty periods may be cached.
		if n := s.verified.size(); n > 4*50+2*cacheShards {
			t.Errorf("%d tokens are cached", n)
		}
	})
}

func TestIdentifyDoesNotAllocate(t *testing.T) {
	u := newUsers(t)
	v := u.view()
	for _, spec := range []string{"simple", newKeyFiles(t).spec("sign-method=EdDSA,priv-key=ed.key")} {
		a := newAuthority(t, Options{Spec: spec})
		token := login(t, a, v, "ann", "one")
		checkValid(t, a, v, token, "ann", "fresh")
		if n := testing.AllocsPerRun(1000, func() { _, _ = a.Identify(v, token) }); n != 0 {
			t.Errorf("%s: %v allocations", spec, n)
		}
	}
}

func TestSimpleTokenOfAMemberWithAWrongClock(t *testing.T) {
	for _, off := range []time.Duration{time.Hour, -time.Hour} {
		u, wrong, knowing := newUsers(t), simpleOptions(0), simpleOptions(0)
		wrong.Clocks = func() []time.Time { return []time.Time{time.Now().Add(off)} }
		knowing.Clocks = func() []time.Time { return []time.Time{time.Now(), time.Now().Add(off)} }
		token := login(t, newAuthority(t, wrong), u.view(), "ann", "one")
		checkValid(t, newAuthority(t, knowing), u.view(), token, "ann", "a member has that clock")
		checkInvalid(t, newAuthority(t, simpleOptions(0)), u.view(), token, "no member has that clock")
	}
}
