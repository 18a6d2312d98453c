package oauth_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/oauth"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const here = "https://keepmq.example"

// tokenOf returns an access token for an API key.
func tokenOf(t *testing.T, h *iamtest.Held, scope rbac.Set) oauth.Tokens {
	t.Helper()
	x, err := h.Verifier.KeyTokens(t.Context(), h.Key.Key, h.Token, scope, here, "192.0.2.1")
	iamtest.Check(t, err)
	return x
}

// An access token of an API key does what it is for, of what the key may do now, and
// ends with whatever it stands on.
func TestKeyTokens(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	all := tokenOf(t, h, 0)
	reads := tokenOf(t, h, rbac.Of(rbac.DeviceRead))
	if role, _ := rbac.Builtin(rbac.Application); all.Scope != role.Set || reads.Scope != rbac.Of(rbac.DeviceRead) || all.Expires.After(h.Core().Now().Add(oauth.SignedLife)) {
		t.Errorf("%+v, %+v", all, reads)
	}
	may := func(x oauth.Tokens) (read, write error) {
		t.Helper()
		a, err := h.OAuth.Bearer(ctx, x.Access, "192.0.2.1")
		if err != nil {
			return err, err
		}
		return iamtest.Second(h.Devices.Device(ctx, a, h.Org, "t", "d")), iamtest.Second(h.Devices.CreateDeviceType(ctx, a, records.DeviceType{Org: h.Org, ID: tokens.Random(tokens.LowLetters, 8)}))
	}
	read, write := may(all)
	iamtest.Check(t, errors.Join(read, write))
	read, write = may(reads)
	iamtest.Check(t, read)
	iamtest.WantCode(t, write, errs.Denied)

	_, err := h.Verifier.KeyTokens(ctx, h.Key.Key, h.Token, rbac.Of(rbac.MemberWrite), here, "")
	if iamtest.WantCode(t, err, errs.Invalid); oauth.OAuthCode(err) != "invalid_scope" {
		t.Error(err)
	}
	_, err = h.Verifier.KeyTokens(ctx, h.Key.Key, secret.New("wrong"), 0, here, "")
	iamtest.WantCode(t, err, errs.Unauthenticated)

	// What its maker loses, the key loses, and so does the token.
	role := rbac.Reader
	_, err = h.Members.SetMember(ctx, h.Admin, h.Org, "ann", members.MemberChange{Role: &role})
	iamtest.Check(t, err)
	read, write = may(all)
	iamtest.Check(t, read)
	iamtest.WantCode(t, write, errs.Denied)
	iamtest.Check(t, h.Applications.SetApplicationDisabled(ctx, h.Admin, h.Org, h.Key.Key, true))
	read, _ = may(all)
	iamtest.WantCode(t, read, errs.Unauthenticated)
	iamtest.Check(t, h.Applications.SetApplicationDisabled(ctx, h.Admin, h.Org, h.Key.Key, false))
	read, _ = may(all)
	iamtest.Check(t, read)
	lock, err := h.Locks.CreateLock(ctx, h.Admin, records.Lock{Org: h.Org, Kind: records.LockPrincipal, Target: "application:" + h.Key.Key, Reason: "x"})
	iamtest.Check(t, err)
	read, _ = may(all)
	iamtest.WantCode(t, read, errs.Denied)
	iamtest.Check(t, h.Locks.DeleteLock(ctx, h.Admin, h.Org, lock.ID))

	// Revoked, it alone is gone.
	iamtest.Check(t, h.OAuth.RevokeToken(ctx, h.Actor(), h.Key.Key, reads.Access))
	read, _ = may(reads)
	iamtest.WantCode(t, read, errs.Unauthenticated)
	read, _ = may(all)
	iamtest.Check(t, read)
	other, _ := h.NewApplication(t, h.Org)
	iamtest.WantCode(t, h.OAuth.RevokeToken(ctx, iam.Actor{Principal: other.Principal()}, h.Key.Key, all.Access), errs.Unauthenticated)
	iamtest.Check(t, h.OAuth.RevokeToken(ctx, iam.Actor{Principal: other.Principal()}, other.Key, all.Access)) // it is not told, and nothing happens
	read, _ = may(all)
	iamtest.Check(t, read)

	// The token of the key is replaced.
	_, err = h.Credentials.RotateToken(ctx, h.Admin, h.Key.Principal(), credentials.Rotation{})
	iamtest.Check(t, err)
	read, _ = may(all)
	iamtest.WantCode(t, read, errs.Unauthenticated)
}

func TestAccessTokensEnd(t *testing.T) {
	h := iamtest.NewHeld(t)
	x := tokenOf(t, h, 0)
	h.Clock.Move(oauth.SignedLife - 2*time.Second)
	iamtest.Check(t, iamtest.Second(h.OAuth.Bearer(t.Context(), x.Access, "")))
	h.Clock.Move(2 * time.Second)
	iamtest.WantCode(t, iamtest.Second(h.OAuth.Bearer(t.Context(), x.Access, "")), errs.Unauthenticated)
	// The keys have changed since, and those of the day before still prove.
	h.Clock.Move(24*time.Hour - oauth.SignedLife/2)
	x = tokenOf(t, h, 0)
	iamtest.Check(t, iamtest.Second(h.OAuth.Bearer(t.Context(), x.Access, "")))
	for _, bad := range []string{"", ".", "..", x.Access.Reveal() + "x", strings.Replace(x.Access.Reveal(), ".", "..", 1)} {
		iamtest.WantCode(t, iamtest.Second(h.OAuth.Bearer(t.Context(), secret.New(bad), "")), errs.Unauthenticated)
	}
	h.DB.Fail(errors.New("disk"))
	defer h.DB.Fail(nil)
	iamtest.WantCode(t, iamtest.Second(h.OAuth.Bearer(t.Context(), x.Access, "")), errs.Unavailable)
}

// At MQTT an access token lets in by OAUTHBEARER, for its scope, until it ends or
// what it stands on does.
func TestAccessTokenAtMQTT(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	x := tokenOf(t, h, rbac.Of(rbac.EventReceive))
	login := iamtest.ApplicationLogin(h.Key, secret.String{})
	login.HasPassword = false
	g, err := h.Bear(ctx, login, "n,,", x.Access.Reveal())
	iamtest.Check(t, err)
	if !iamtest.Allows(t, g, auth.Receive, iamtest.EventOfD) || iamtest.Allows(t, g, auth.Publish, iamtest.CommandToD) || !g.Ref().Expires.Equal(x.Expires) {
		t.Errorf("%+v", g.Ref())
	}
	again, err := h.Verifier.Renew(ctx, g.Ref())
	iamtest.Check(t, err)
	if !iamtest.Allows(t, again, auth.Receive, iamtest.EventOfD) || iamtest.Allows(t, again, auth.Publish, iamtest.CommandToD) {
		t.Error("renewed, it may do something else")
	}
	other, _ := h.NewApplication(t, h.Org)
	login.Username = other.Key
	iamtest.WantCode(t, iamtest.Second(h.Bear(ctx, login, "n,,", x.Access.Reveal())), errs.Unauthenticated)

	changes, stop := h.Verifier.Changes(ctx), make(chan auth.Change, 10)
	go func() {
		for c, err := range changes {
			if err != nil {
				return
			}
			stop <- c
		}
	}()
	iamtest.Check(t, h.OAuth.RevokeToken(ctx, h.Actor(), h.Key.Key, x.Access))
	if c := <-stop; c.Principal != h.Key.Principal() {
		t.Errorf("told of %+v", c)
	}
	iamtest.WantCode(t, iamtest.Second(h.Verifier.Renew(ctx, g.Ref())), errs.Unauthenticated)
	login.Username = h.Key.Key
	iamtest.WantCode(t, iamtest.Second(h.Bear(ctx, login, "n,,", x.Access.Reveal())), errs.Unauthenticated)
}

func TestIntrospect(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	x := tokenOf(t, h, 0)
	in, ok, err := h.OAuth.Introspect(ctx, h.Actor(), x.Access)
	if iamtest.Check(t, err); !ok || in.Subject != h.Key.Key || in.Scope != x.Scope || in.Issuer != here {
		t.Errorf("%+v", in)
	}
	role := rbac.Reader
	_, err = h.Members.SetMember(ctx, h.Admin, h.Org, "ann", members.MemberChange{Role: &role})
	iamtest.Check(t, err)
	if in, _, _ := h.OAuth.Introspect(ctx, h.Actor(), x.Access); in.Scope.Has(rbac.DeviceWrite) || !in.Scope.Has(rbac.DeviceRead) {
		t.Errorf("it may do now: %v", in.Scope)
	}
	elsewhere, _ := h.NewApplication(t, h.NewOrg(t, records.ProfileIoT2))
	for name, ask := range map[string]struct {
		a     iam.Actor
		token secret.String
	}{"another organisation": {iam.Actor{Principal: elsewhere.Principal()}, x.Access}, "no token": {h.Actor(), secret.New("a.b.c")}} {
		if in, ok, err := h.OAuth.Introspect(ctx, ask.a, ask.token); ok || err != nil || in.Subject != "" {
			t.Errorf("%s: %+v, %v", name, in, err)
		}
	}
}
