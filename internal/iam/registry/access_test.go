package registry

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/oauth"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const here = "https://keepmq.example"

// tokenOf returns an access token for an API key.
func (h *held) tokenOf(t *testing.T, scope rbac.Set) oauth.Tokens {
	t.Helper()
	x, err := h.Verifier.KeyTokens(t.Context(), h.key.Key, h.token, scope, here, "192.0.2.1")
	check(t, err)
	return x
}

// An access token of an API key does what it is for, of what the key may do now, and
// ends with whatever it stands on.
func TestKeyTokens(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	all := h.tokenOf(t, 0)
	reads := h.tokenOf(t, rbac.Of(rbac.DeviceRead))
	if role, _ := rbac.Builtin(rbac.Application); all.Scope != role.Set || reads.Scope != rbac.Of(rbac.DeviceRead) || all.Expires.After(h.core.Now().Add(oauth.SignedLife)) {
		t.Errorf("%+v, %+v", all, reads)
	}
	may := func(x oauth.Tokens) (read, write error) {
		t.Helper()
		a, err := h.OAuth.Bearer(ctx, x.Access, "192.0.2.1")
		if err != nil {
			return err, err
		}
		return second(h.Devices.Device(ctx, a, h.org, "t", "d")), second(h.Devices.CreateDeviceType(ctx, a, records.DeviceType{Org: h.org, ID: tokens.Random(tokens.LowLetters, 8)}))
	}
	read, write := may(all)
	check(t, errors.Join(read, write))
	read, write = may(reads)
	check(t, read)
	wantCode(t, write, errs.Denied)

	_, err := h.Verifier.KeyTokens(ctx, h.key.Key, h.token, rbac.Of(rbac.MemberWrite), here, "")
	if wantCode(t, err, errs.Invalid); oauth.OAuthCode(err) != "invalid_scope" {
		t.Error(err)
	}
	_, err = h.Verifier.KeyTokens(ctx, h.key.Key, secret.New("wrong"), 0, here, "")
	wantCode(t, err, errs.Unauthenticated)

	// What its maker loses, the key loses, and so does the token.
	role := rbac.Reader
	_, err = h.Members.SetMember(ctx, h.admin, h.org, "ann", members.MemberChange{Role: &role})
	check(t, err)
	read, write = may(all)
	check(t, read)
	wantCode(t, write, errs.Denied)
	check(t, h.Applications.SetApplicationDisabled(ctx, h.admin, h.org, h.key.Key, true))
	read, _ = may(all)
	wantCode(t, read, errs.Unauthenticated)
	check(t, h.Applications.SetApplicationDisabled(ctx, h.admin, h.org, h.key.Key, false))
	read, _ = may(all)
	check(t, read)
	lock, err := h.Locks.CreateLock(ctx, h.admin, records.Lock{Org: h.org, Kind: records.LockPrincipal, Target: "application:" + h.key.Key, Reason: "x"})
	check(t, err)
	read, _ = may(all)
	wantCode(t, read, errs.Denied)
	check(t, h.Locks.DeleteLock(ctx, h.admin, h.org, lock.ID))

	// Revoked, it alone is gone.
	check(t, h.OAuth.RevokeToken(ctx, h.actor(), h.key.Key, reads.Access))
	read, _ = may(reads)
	wantCode(t, read, errs.Unauthenticated)
	read, _ = may(all)
	check(t, read)
	other, _ := h.newApplication(t, h.org)
	wantCode(t, h.OAuth.RevokeToken(ctx, iam.Actor{Principal: other.Principal()}, h.key.Key, all.Access), errs.Unauthenticated)
	check(t, h.OAuth.RevokeToken(ctx, iam.Actor{Principal: other.Principal()}, other.Key, all.Access)) // it is not told, and nothing happens
	read, _ = may(all)
	check(t, read)

	// The token of the key is replaced.
	_, err = h.Credentials.RotateToken(ctx, h.admin, h.key.Principal(), credentials.Rotation{})
	check(t, err)
	read, _ = may(all)
	wantCode(t, read, errs.Unauthenticated)
}

func TestAccessTokensEnd(t *testing.T) {
	h := newHeld(t)
	x := h.tokenOf(t, 0)
	h.clock.move(oauth.SignedLife - 2*time.Second)
	check(t, second(h.OAuth.Bearer(t.Context(), x.Access, "")))
	h.clock.move(2 * time.Second)
	wantCode(t, second(h.OAuth.Bearer(t.Context(), x.Access, "")), errs.Unauthenticated)
	// The keys have changed since, and those of the day before still prove.
	h.clock.move(24*time.Hour - oauth.SignedLife/2)
	x = h.tokenOf(t, 0)
	check(t, second(h.OAuth.Bearer(t.Context(), x.Access, "")))
	for _, bad := range []string{"", ".", "..", x.Access.Reveal() + "x", strings.Replace(x.Access.Reveal(), ".", "..", 1)} {
		wantCode(t, second(h.OAuth.Bearer(t.Context(), secret.New(bad), "")), errs.Unauthenticated)
	}
	h.db.fail(errors.New("disk"))
	defer h.db.fail(nil)
	wantCode(t, second(h.OAuth.Bearer(t.Context(), x.Access, "")), errs.Unavailable)
}

// At MQTT an access token lets in by OAUTHBEARER, for its scope, until it ends or
// what it stands on does.
func TestAccessTokenAtMQTT(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	x := h.tokenOf(t, rbac.Of(rbac.EventReceive))
	login := applicationLogin(h.key, secret.String{})
	login.HasPassword = false
	g, err := h.bear(ctx, login, "n,,", x.Access.Reveal())
	check(t, err)
	if !allows(t, g, auth.Receive, eventOfD) || allows(t, g, auth.Publish, commandToD) || !g.Ref().Expires.Equal(x.Expires) {
		t.Errorf("%+v", g.Ref())
	}
	again, err := h.Verifier.Renew(ctx, g.Ref())
	check(t, err)
	if !allows(t, again, auth.Receive, eventOfD) || allows(t, again, auth.Publish, commandToD) {
		t.Error("renewed, it may do something else")
	}
	other, _ := h.newApplication(t, h.org)
	login.Username = other.Key
	wantCode(t, second(h.bear(ctx, login, "n,,", x.Access.Reveal())), errs.Unauthenticated)

	changes, stop := h.Verifier.Changes(ctx), make(chan auth.Change, 10)
	go func() {
		for c, err := range changes {
			if err != nil {
				return
			}
			stop <- c
		}
	}()
	check(t, h.OAuth.RevokeToken(ctx, h.actor(), h.key.Key, x.Access))
	if c := <-stop; c.Principal != h.key.Principal() {
		t.Errorf("told of %+v", c)
	}
	wantCode(t, second(h.Verifier.Renew(ctx, g.Ref())), errs.Unauthenticated)
	login.Username = h.key.Key
	wantCode(t, second(h.bear(ctx, login, "n,,", x.Access.Reveal())), errs.Unauthenticated)
}

func TestIntrospect(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	x := h.tokenOf(t, 0)
	in, ok, err := h.OAuth.Introspect(ctx, h.actor(), x.Access)
	if check(t, err); !ok || in.Subject != h.key.Key || in.Scope != x.Scope || in.Issuer != here {
		t.Errorf("%+v", in)
	}
	role := rbac.Reader
	_, err = h.Members.SetMember(ctx, h.admin, h.org, "ann", members.MemberChange{Role: &role})
	check(t, err)
	if in, _, _ := h.OAuth.Introspect(ctx, h.actor(), x.Access); in.Scope.Has(rbac.DeviceWrite) || !in.Scope.Has(rbac.DeviceRead) {
		t.Errorf("it may do now: %v", in.Scope)
	}
	elsewhere, _ := h.newApplication(t, h.newOrg(t, records.ProfileIoT2))
	for name, ask := range map[string]struct {
		a     iam.Actor
		token secret.String
	}{"another organisation": {iam.Actor{Principal: elsewhere.Principal()}, x.Access}, "no token": {h.actor(), secret.New("a.b.c")}} {
		if in, ok, err := h.OAuth.Introspect(ctx, ask.a, ask.token); ok || err != nil || in.Subject != "" {
			t.Errorf("%s: %+v, %v", name, in, err)
		}
	}
}
