package loginservice_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/loginservice"
	"github.com/keepmq/keepmq/internal/iam/loginservice/httpauth"
	"github.com/keepmq/keepmq/internal/iam/loginservice/logintest"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt/jwttest"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

func TestSecretsStayWithTheirAddress(t *testing.T) {
	f := newFleet(t)
	f.change(loginservice.Change{
		URL:     new(f.service.URL + "/hush-url"),
		Headers: new("X-Key: hush-header"),
		Body:    new(`{"username": "${username}", "password": "${password}", "key": "hush-body"}`),
	})
	f.service.Handle(func(w http.ResponseWriter, r *http.Request) {
		f.mentions(r.Header, "X-Key:[hush-header]")
		f.service.Check(w, r)
	})
	g := f.logsIn("a")
	f.keepsSecret("hush-")
	moved := loginservice.Change{URL: new(f.service.URL + "/other")}
	f.mentions(f.Logins.Update(t.Context(), f.Admin, plant, "fleet", moved), "headers must be given again")
	f.change(loginservice.Change{Adopt: new(false)}) // which changes nothing, and so disconnects nobody
	f.publishes(g, "site/a/x")
	moved.Headers, moved.Body = new(""), new("")
	f.change(moved)
	iamtest.WantCode(t, iamtest.Second(f.Verifier.Renew(t.Context(), g.Ref())), errs.Unauthenticated)
}

func TestWhereAServiceMayBe(t *testing.T) {
	f, ctx := newFleet(t), t.Context()
	settings := settingsOf(f.service)
	f.mentions(f.Logins.Create(ctx, f.Admin, plant, "second", settings), "may have one")
	require.OK(t, f.Logins.Create(ctx, f.Admin, f.NewOrg(t, records.ProfileHome), "fleet", settings))

	idp := jwttest.New(t)
	keys, err := jwt.ParseKeys(idp.KeySet())
	require.OK(t, err)
	issuer := credentials.Issuer{Org: plant, Name: "fleet", Issuer: idp.URL, Audience: "other", Algorithms: []string{"ES256"}, Keys: keys}
	f.mentions(iamtest.Second(f.Credentials.CreateIssuer(ctx, f.Admin, issuer)), "that of the login service")
	issuer.Name = "idp"
	require.OK(t, iamtest.Second(f.Credentials.CreateIssuer(ctx, f.Admin, issuer)))
	f.mentions(f.Logins.Create(ctx, f.Admin, plant, "idp", settings), "that of a token issuer")
	f.SignsIn(t, iamtest.NameLogin("a", idp.Token("a", nil)), "")
	f.called(0) // the issuer's refusal is final
}

func TestPermissions(t *testing.T) {
	f, ctx := newFleet(t), t.Context()
	f.NewPerson(t, "almost")
	f.NewPerson(t, "stranger")
	stranger := f.Join(t, "plant2", "stranger", rbac.Owner)
	iamtest.WantCode(t, iamtest.Second(f.Logins.Get(ctx, stranger, plant, "fleet")), errs.NotFound)
	iamtest.WantCode(t, f.Logins.Delete(ctx, stranger, "plant2", "fleet"), errs.NotFound)
	a := f.Almost(t, rbac.UserWrite)
	iamtest.WantCode(t, f.Logins.Update(ctx, a, plant, "fleet", loginservice.Change{Adopt: new(true)}), errs.Denied)
	iamtest.WantCode(t, iamtest.Second(f.Logins.Try(ctx, a, plant, "fleet", httpauth.Login{Username: "a"})), errs.Denied)
}

func TestPendingLoginGoesWithItsDevice(t *testing.T) {
	f := newFleet(t)
	f.NewType(t, plant, "pump", records.ClassDevice)
	require.OK(t, f.Devices.RegisterDiscovered(t.Context(), plant, []records.Device{{Type: "pump", ID: "a"}}))
	f.logsIn("a")
	require.OK(t, f.Devices.DeleteDevice(t.Context(), f.Admin, plant, "pump", "a"))
	if n := f.status().Dependent; n != 0 {
		t.Errorf("%d clients depend on the service", n)
	}
}

func TestTrialTellsOfLocksAndUnusableNames(t *testing.T) {
	f := newFleet(t)
	f.service.Answer(`{"result": "allow", "acl": [{"permission": "allow", "action": "publish", "topic": "site/${username}/data"}]}`)
	require.OK(t, iamtest.Second(f.lock("user:stolen")))
	for user, note := range map[string]string{"stolen": "it is locked", "a$b": "fills no placeholder"} {
		login := httpauth.Login{Username: user, Password: secret.New(logintest.Password(user))}
		trial, err := f.Logins.Try(t.Context(), f.Admin, plant, "fleet", login)
		require.OK(t, err)
		f.mentions(trial.Notes, note)
	}
}

// EMQX publishes the will at expire_at too (emqx 13473, 14192 and 15170; mosquitto-go-auth 215).
func TestOnlyARevocationDropsTheWill(t *testing.T) {
	f := newFleet(t)
	f.service.Answer(fmt.Sprintf(`{"result": "allow", "expire_at": %d}`, f.Clock.Now().Add(time.Minute).Unix()))
	g, thief := f.logsIn("a"), f.logsIn("thief")
	f.Clock.Move(time.Hour)
	f.change(loginservice.Change{Method: new(http.MethodPut)})
	iamtest.WantCode(t, iamtest.Second(f.Verifier.Renew(t.Context(), g.Ref())), errs.Unauthenticated)
	require.OK(t, f.PublishesWill(t, g))

	require.OK(t, iamtest.Second(f.lock("user:thief")))
	iamtest.WantCode(t, f.PublishesWill(t, thief), errs.Denied)
	f.change(loginservice.Change{Disabled: new(true)})
	iamtest.WantCode(t, f.PublishesWill(t, g), errs.Unauthenticated)
	require.OK(t, f.Logins.Delete(t.Context(), f.Admin, plant, "fleet"))
	f.addService(plant)
	iamtest.WantCode(t, f.PublishesWill(t, g), errs.Unauthenticated)
}

func TestServiceThatRefusesWith404(t *testing.T) {
	f := newFleet(t)
	f.service.Handle(http.NotFound)
	f.refused(as("a"), errs.Unavailable, "add 404 to its refusals")
	f.change(loginservice.Change{Refusals: new("404")})
	f.refused(as("a"), errs.Unauthenticated, "refused it: the answer has status 404")
	if s := f.status(); s.Problem != "" || s.Refusals != "404" {
		t.Errorf("%+v", s)
	}
}

// A user who takes a client's name locks that client out. The client keeps its sessions, and returns when the user is deleted.
func TestReplacedClientKeepsItsSessions(t *testing.T) {
	f, ctx := newFleet(t), t.Context()
	grant := f.logsIn("p1") // which is not stored yet
	client := grant.Principal()
	queues := func() bool {
		return require.Value(f.Verifier.AbsentRights(ctx, engine.SessionID{Owner: client})) == nil
	}

	collecting, warnings := warning.Collect(ctx)
	takeName := func() {
		require.OK(t, iamtest.Third(f.Users.CreateUser(collecting, f.Admin, records.User{Org: plant, Name: "p1"})))
	}
	f.mentions(f.Heard(t, takeName), client.String())
	f.mentions(warnings, `replaces the login service's client "p1"`)
	f.SignsIn(t, as("p1"), "")
	iamtest.WantCode(t, iamtest.Second(f.Verifier.Renew(ctx, grant.Ref())), errs.Unauthenticated)
	// A broker asks so, and drops the sessions of a client that is not found.
	if _, err := f.Verifier.Renew(ctx, auth.Ref{Principal: client}); errs.CodeOf(err) == errs.NotFound {
		t.Error("the client is gone")
	}
	if queues() {
		t.Error("its sessions go on queueing")
	}

	f.mentions(f.Heard(t, func() { require.OK(t, f.Users.DeleteUser(ctx, f.Admin, plant, "p1")) }), client.String())
	if back := f.logsIn("p1"); back.Ref().UID != grant.Ref().UID || !queues() {
		t.Error("the client does not get its sessions back")
	}
}

func TestDeviceTakesAClientsNameWithAWarning(t *testing.T) {
	f := newFleet(t)
	f.NewType(t, plant, "pump", records.ClassDevice)
	seen := records.Device{Org: plant, Type: "pump", ID: "seen"}
	require.OK(t, f.Devices.RegisterDiscovered(t.Context(), plant, []records.Device{seen}))
	f.logsIn("seen")
	f.logsIn("pump:made")
	f.status() // stores the logins

	ctx, warnings := warning.Collect(t.Context())
	require.OK(t, iamtest.Third(f.Devices.CreateDevice(ctx, f.Admin, records.Device{Org: plant, Type: "pump", ID: "made"})))
	require.OK(t, iamtest.Third(f.Devices.CreateDevice(ctx, f.Admin, records.Device{Org: plant, Type: "pump", ID: "other"})))
	require.OK(t, iamtest.Second(f.Credentials.RotateToken(ctx, f.Admin, seen.Principal(), credentials.Rotation{})))
	f.mentions(warnings, `client "pump:made"`)
	f.mentions(warnings, `client "seen"`)
	if texts := warnings.Texts(); len(texts) != 2 {
		t.Errorf("got %q", texts)
	}
}
