package registry

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/oauth"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const verifier = "a-verifier-of-forty-three-letters-or-more-as-PKCE-wants"

func challenge(s string) string {
	sum := sha256.Sum256([]byte(s))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// signedIn returns a person in a session of the console.
func (w *world) signedIn(t *testing.T, a iam.Actor) iam.Actor {
	t.Helper()
	token := tokens.NewToken()
	check(t, w.db.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		_, err := people.InsertSession(t.Context(), w.People, tx, a.Principal.ID, people.ForConsole, token, "192.0.2.9", "browser")
		return err
	}))
	a, err := w.People.Session(t.Context(), token, "192.0.2.9")
	check(t, err)
	return a
}

func (h *held) app(t *testing.T) oauth.SignInApp {
	t.Helper()
	x, err := h.OAuth.PutSignInApp(t.Context(), h.admin, oauth.SignInApp{Org: h.org, ID: "dash", Redirects: []string{"https://dash.example/cb?x=1", "http://127.0.0.1/cb"},
		Permissions: []string{"device:read", "device:write", "application:write", "member:write", "event:receive", "org:read"}})
	check(t, err)
	return x
}

func (h *held) request(x oauth.SignInApp) oauth.AuthorizationRequest {
	return oauth.AuthorizationRequest{Type: "code", ClientID: x.ClientID(), Redirect: x.Redirects[0], Challenge: challenge(verifier), Method: "S256"}
}

// approved returns what an application gets when a approves it.
func (h *held) approved(t *testing.T, a iam.Actor, q oauth.AuthorizationRequest) (oauth.Tokens, secret.String) {
	t.Helper()
	x, err := h.OAuth.ReadAuthorization(t.Context(), q)
	check(t, err)
	code, err := h.OAuth.Approve(t.Context(), a, x)
	check(t, err)
	got, err := h.OAuth.Redeem(t.Context(), oauth.Redemption{ClientID: q.ClientID, Redirect: q.Redirect, Code: code, Verifier: secret.New(verifier)}, here, "192.0.2.3", "dash")
	check(t, err)
	return got, code
}

// An application works in somebody's name, for what they approved and as far as they
// may themselves, and never reaches their account.
func TestApplicationInAPersonsName(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	app := h.app(t)
	ann := h.signedIn(t, h.member)
	q := h.request(app)
	q.Scope = "device:read application:write event:receive org:read member:write"
	got, _ := h.approved(t, ann, q)
	a, err := h.OAuth.Bearer(ctx, got.Access, "192.0.2.3")
	check(t, err)
	if a.Principal.ID != "ann" || a.Admin || !a.Scoped {
		t.Errorf("%+v", a)
	}
	check(t, second(h.Devices.Device(ctx, a, h.org, "t", "d")))
	for name, err := range map[string]error{
		"not approved":     h.Devices.SetDeviceDisabled(ctx, a, h.org, "t", "d", true),
		"not hers":         third(h.People.Invite(ctx, a, people.Invitation{Org: h.org, Email: "x@example.com", Role: rbac.Reader}, 0)),
		"an API key":       second(h.CreateApplicationRights(ctx, a, records.Application{Org: h.org, Role: rbac.Reader})),
		"take over a key":  h.Applications.SetApplicationRights(ctx, a, records.Application{Org: h.org, Key: h.key.Key, Role: rbac.Reader}),
		"a password":       h.People.SetPassword(ctx, a, secret.String{}, secret.New("correct horse battery staple 7")),
		"her name":         second(h.People.SetMe(ctx, a, people.PersonChange{})),
		"other sessions":   h.People.EndOtherSessions(ctx, a),
		"a session":        h.People.RevokeSession(ctx, a, ann.Session),
		"second factors":   third(h.People.Factors(ctx, a)),
		"an invitation":    second(h.People.Accept(ctx, a, secret.New("x"))),
		"another approval": second(h.OAuth.Approve(ctx, a, oauth.Authorization{App: app})),
		"a command line":   second(h.OAuth.SignInRequest(a, "BCDF-GHJK")),
		"to leave":         h.Members.RemoveMember(ctx, a, h.org, "ann"),
	} {
		t.Run(name, func(t *testing.T) { wantCode(t, err, errs.Denied) })
	}
	other := h.newOrg(t, records.ProfileIoT2)
	h.join(t, other, "ann", rbac.Manager)
	wantCode(t, third(h.Devices.Devices(ctx, a, other, devices.DeviceFilter{}, iam.Page{})), errs.NotFound)
	orgs, _, err := h.Orgs.Orgs(ctx, a, iam.Page{})
	if check(t, err); len(orgs) != 1 || orgs[0].ID != h.org {
		t.Errorf("it sees %+v", orgs)
	}
	if m, err := h.Members.Memberships(ctx, a); err != nil || len(m) != 0 {
		t.Errorf("%+v, %v", m, err)
	}

	// At MQTT, with the token as a password.
	login := auth.Credentials{ClientID: "a:" + string(h.org) + ":dash", HasUsername: true, Username: verify.UserAccessToken, HasPassword: true, Password: got.Access}
	g, err := h.Verifier.Verify(ctx, login)
	check(t, err)
	if !allows(t, g, auth.Receive, eventOfD) || allows(t, g, auth.Publish, commandToD) || !g.Ref().Expires.Equal(got.Expires) {
		t.Errorf("%+v", g.Ref())
	}
	check(t, second(h.Verifier.Renew(ctx, g.Ref())))
	login.Password = got.Refresh
	wantCode(t, second(h.Verifier.Verify(ctx, login)), errs.Unauthenticated)
	wantCode(t, second(h.OAuth.Bearer(ctx, got.Refresh, "")), errs.Unauthenticated)
	family, _, _ := strings.Cut(got.Refresh.Reveal(), ".")
	wantCode(t, second(h.People.Session(ctx, secret.New(family), "")), errs.Unauthenticated)

	// It ends with the membership, and with the session that she sees in her list.
	all, err := h.People.Sessions(ctx, ann)
	if check(t, err); len(all) != 2 || all[1].App != "dash" || all[1].Scope != got.Scope {
		t.Errorf("%+v", all)
	}
	check(t, h.People.RevokeSession(ctx, ann, all[1].ID))
	wantCode(t, second(h.OAuth.Bearer(ctx, got.Access, "")), errs.Unauthenticated)
	wantCode(t, second(h.Verifier.Renew(ctx, g.Ref())), errs.Unauthenticated)
	wantOAuth(t, second(h.OAuth.Refresh(ctx, app.ClientID(), got.Refresh, 0, here, "")), "invalid_grant")
}

func wantOAuth(t *testing.T, err error, code string) {
	t.Helper()
	if got := oauth.OAuthCode(err); err == nil || got != code {
		t.Errorf("%v (%s), want %s", err, got, code)
	}
}

// A refresh token is good once. Who comes with an old one ends all that came of it.
func TestRefresh(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	app := h.app(t)
	ann := h.signedIn(t, h.member)
	first, _ := h.approved(t, ann, h.request(app))
	wantOAuth(t, second(h.OAuth.Refresh(ctx, app.ClientID(), first.Refresh, rbac.All, here, "")), "invalid_scope")
	next, err := h.OAuth.Refresh(ctx, app.ClientID(), first.Refresh, 0, here, "192.0.2.4")
	check(t, err)
	if next.Refresh.Reveal() == first.Refresh.Reveal() || next.Scope != first.Scope {
		t.Errorf("%+v", next)
	}
	check(t, second(h.OAuth.Bearer(ctx, next.Access, "")))
	wantOAuth(t, second(h.OAuth.Refresh(ctx, app.ClientID(), first.Refresh, 0, here, "")), "invalid_grant")
	wantOAuth(t, second(h.OAuth.Refresh(ctx, app.ClientID(), next.Refresh, 0, here, "")), "invalid_grant")
	wantCode(t, second(h.OAuth.Bearer(ctx, next.Access, "")), errs.Unauthenticated)
	if !strings.Contains(strings.Join(h.records(t), " "), "session.revoke") {
		t.Error("that it was in two hands is not on the record")
	}

	// So it is with a code.
	again, code := h.approved(t, ann, h.request(app))
	check(t, second(h.OAuth.Bearer(ctx, again.Access, "")))
	in := oauth.Redemption{ClientID: app.ClientID(), Code: code, Verifier: secret.New(verifier)}
	wantOAuth(t, second(h.OAuth.Redeem(ctx, in, here, "", "")), "invalid_grant")
	wantCode(t, second(h.OAuth.Bearer(ctx, again.Access, "")), errs.Unauthenticated)

	// A client revokes what it has.
	third, _ := h.approved(t, ann, h.request(app))
	check(t, h.OAuth.RevokeToken(ctx, iam.Actor{}, "zzzzzz.dash", third.Access))
	check(t, second(h.OAuth.Bearer(ctx, third.Access, "")))
	check(t, h.OAuth.RevokeToken(ctx, iam.Actor{}, app.ClientID(), third.Refresh))
	wantCode(t, second(h.OAuth.Bearer(ctx, third.Access, "")), errs.Unauthenticated)

	// An application that may do less has to ask again; one that is gone, cannot.
	fourth, _ := h.approved(t, ann, h.request(app))
	app.Permissions = app.Permissions[1:]
	check(t, second(h.OAuth.PutSignInApp(ctx, h.admin, app)))
	wantCode(t, second(h.OAuth.Bearer(ctx, fourth.Access, "")), errs.Unauthenticated)
	fifth, _ := h.approved(t, ann, h.request(app))
	check(t, h.OAuth.DeleteSignInApp(ctx, h.admin, h.org, app.ID))
	wantCode(t, second(h.OAuth.Bearer(ctx, fifth.Access, "")), errs.Unauthenticated)
	wantOAuth(t, second(h.OAuth.Refresh(ctx, app.ClientID(), fifth.Refresh, 0, here, "")), "invalid_client")
}

func TestAuthorizationRefused(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	app := h.app(t)
	ann := h.signedIn(t, h.member)
	for name, tc := range map[string]struct {
		change func(*oauth.AuthorizationRequest)
		code   string // "": it is for the person, and no browser is sent anywhere
	}{
		"no client":         {func(q *oauth.AuthorizationRequest) { q.ClientID = "" }, "invalid_client"},
		"another's client":  {func(q *oauth.AuthorizationRequest) { q.ClientID = "zzzzzz.dash" }, "invalid_client"},
		"other address":     {func(q *oauth.AuthorizationRequest) { q.Redirect = "https://evil.example/cb" }, ""},
		"longer address":    {func(q *oauth.AuthorizationRequest) { q.Redirect += "&y=2" }, ""},
		"no address":        {func(q *oauth.AuthorizationRequest) { q.Redirect = "" }, ""},
		"a script":          {func(q *oauth.AuthorizationRequest) { q.Redirect = "javascript:alert(1)" }, ""},
		"another path here": {func(q *oauth.AuthorizationRequest) { q.Redirect = "http://127.0.0.1:9/other" }, ""},
		"a port elsewhere":  {func(q *oauth.AuthorizationRequest) { q.Redirect = "https://dash.example:9/cb?x=1" }, ""},
		"implicit":          {func(q *oauth.AuthorizationRequest) { q.Type = "token" }, "unsupported_response_type"},
		"plain challenge":   {func(q *oauth.AuthorizationRequest) { q.Method = "plain" }, "invalid_request"},
		"no challenge":      {func(q *oauth.AuthorizationRequest) { q.Challenge = "" }, "invalid_request"},
		"unknown scope":     {func(q *oauth.AuthorizationRequest) { q.Scope = "everything" }, "invalid_scope"},
		"too much":          {func(q *oauth.AuthorizationRequest) { q.Scope = "org:write" }, "invalid_scope"},
	} {
		q := h.request(app)
		tc.change(&q)
		x, err := h.OAuth.ReadAuthorization(ctx, q)
		if err == nil || oauth.OAuthCode(err) != tc.code || (x.Redirect != "") != (tc.code != "" && tc.code != "invalid_client") {
			t.Errorf("%s: %v, to %q", name, err, x.Redirect)
		}
	}
	q := h.request(app)
	q.Redirect = "http://127.0.0.1:49152/cb" // whatever port was free
	x, err := h.OAuth.ReadAuthorization(ctx, q)
	check(t, err)
	wantCode(t, second(h.OAuth.Approve(ctx, h.signedIn(t, h.newPerson(t, "stranger")), x)), errs.NotFound)
	wantCode(t, second(h.OAuth.Approve(ctx, h.actor(), x)), errs.Denied)

	take := func(change func(*oauth.Redemption)) error {
		code, err := h.OAuth.Approve(ctx, ann, x)
		check(t, err)
		in := oauth.Redemption{ClientID: q.ClientID, Redirect: q.Redirect, Code: code, Verifier: secret.New(verifier)}
		change(&in)
		return second(h.OAuth.Redeem(ctx, in, here, "", ""))
	}
	for name, change := range map[string]func(*oauth.Redemption){
		"other verifier": func(in *oauth.Redemption) { in.Verifier = secret.New(verifier + "x") },
		"no verifier":    func(in *oauth.Redemption) { in.Verifier = secret.String{} },
		"other address":  func(in *oauth.Redemption) { in.Redirect = "http://127.0.0.1:1/cb" },
		"other code":     func(in *oauth.Redemption) { in.Code = tokens.NewToken() },
		"late":           func(*oauth.Redemption) { h.clock.move(oauth.CodeLife) },
		"signed out": func(*oauth.Redemption) {
			check(t, h.exec(t, `DELETE FROM person_session WHERE id = '`+ann.Session+`'`))
		},
	} {
		if name != "signed out" { // that is for good
			t.Run(name, func(t *testing.T) { wantOAuth(t, take(change), "invalid_grant") })
		}
	}
	wantOAuth(t, take(func(*oauth.Redemption) {
		check(t, h.exec(t, `DELETE FROM person_session WHERE id = '`+ann.Session+`'`))
	}), "invalid_grant")
}

func TestSignInAppBounds(t *testing.T) {
	h := newHeld(t)
	for name, change := range map[string]func(*oauth.SignInApp){
		"plaintext": func(x *oauth.SignInApp) { x.Redirects = []string{"http://dash.example/cb"} }, "fragment": func(x *oauth.SignInApp) { x.Redirects = []string{"https://dash.example/#x"} },
		"a name here": func(x *oauth.SignInApp) { x.Redirects = []string{"http://localhost/cb"} }, "two in one": func(x *oauth.SignInApp) { x.Redirects = []string{"https://a.example https://b.example"} },
		"nowhere": func(x *oauth.SignInApp) { x.Redirects = nil }, "nothing": func(x *oauth.SignInApp) { x.Permissions = nil }, "unknown": func(x *oauth.SignInApp) { x.Permissions = []string{"fly"} },
		"id": func(x *oauth.SignInApp) { x.ID = "a b" }, "user": func(x *oauth.SignInApp) { x.Redirects = []string{"https://u@dash.example/"} },
	} {
		x := oauth.SignInApp{Org: h.org, ID: "x", Redirects: []string{"https://dash.example/"}, Permissions: []string{"device:read"}}
		change(&x)
		t.Run(name, func(t *testing.T) { wantCode(t, second(h.OAuth.PutSignInApp(t.Context(), h.admin, x)), errs.Invalid) })
	}
	x := oauth.SignInApp{Org: h.org, ID: "x", Redirects: []string{"https://dash.example/"}, Permissions: []string{"device:read"}}
	wantCode(t, second(h.OAuth.PutSignInApp(t.Context(), h.member, x)), errs.Denied)
	wantCode(t, h.OAuth.DeleteSignInApp(t.Context(), h.admin, h.org, "x"), errs.NotFound)
}

// A command line is signed in by who approves it, once, and by nobody else.
func TestSignInElsewhere(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	ann := h.signedIn(t, h.member)
	take := func(device secret.String) (oauth.Tokens, error) {
		return h.OAuth.TakeSignIn(ctx, device, "192.0.2.5", "keepmq-cli")
	}
	device, x, err := h.OAuth.AskSignIn("192.0.2.5", "keepmq-cli")
	check(t, err)
	wantOAuth(t, second(take(device)), "authorization_pending")
	wantOAuth(t, second(take(device)), "slow_down")
	shown, err := h.OAuth.SignInRequest(ann, strings.ToLower(strings.ReplaceAll(x.Code, "-", "")))
	if check(t, err); shown != x || shown.Address != "192.0.2.5" {
		t.Errorf("%+v", shown)
	}
	wantCode(t, h.OAuth.DecideSignIn(h.actor(), x.Code, true), errs.Denied)
	check(t, h.OAuth.DecideSignIn(ann, x.Code, true))
	wantCode(t, h.OAuth.DecideSignIn(ann, x.Code, true), errs.NotFound)
	got, err := take(device)
	check(t, err)
	a, err := h.People.Session(ctx, got.Access, "192.0.2.5")
	if check(t, err); a.Principal != ann.Principal || a.Session == ann.Session || a.Scoped {
		t.Errorf("%+v", a)
	}
	wantOAuth(t, second(take(device)), "expired_token")
	check(t, h.OAuth.RevokeToken(ctx, iam.Actor{}, oauth.CommandLine, got.Access))
	wantCode(t, second(h.People.Session(ctx, got.Access, "")), errs.Unauthenticated)

	device, x, err = h.OAuth.AskSignIn("192.0.2.5", "")
	check(t, err)
	check(t, h.OAuth.DecideSignIn(ann, x.Code, false))
	wantOAuth(t, second(take(device)), "access_denied")
	device, x, err = h.OAuth.AskSignIn("192.0.2.5", "")
	check(t, err)
	check(t, h.OAuth.DecideSignIn(ann, x.Code, true))
	check(t, h.People.RevokeSession(ctx, ann, ann.Session)) // who approved it is signed out before it is taken
	wantOAuth(t, second(take(device)), "invalid_grant")
	device, x, err = h.OAuth.AskSignIn("192.0.2.5", "")
	check(t, err)
	h.clock.move(oauth.SignInRequestLife)
	wantOAuth(t, second(take(device)), "expired_token")
	wantCode(t, second(h.OAuth.SignInRequest(ann, x.Code)), errs.NotFound)
	for _, code := range []string{"", "-", "BCDF", strings.Repeat("B", 1000)} {
		wantCode(t, second(h.OAuth.SignInRequest(ann, code)), errs.NotFound)
	}
}

// Strangers fill neither the memory nor, from one address, the room of others.
func TestSignInRequestsAreBounded(t *testing.T) {
	h := newHeld(t)
	var err error
	for i := 0; err == nil && i <= oauth.MaxRequestsFrom; i++ {
		_, _, err = h.OAuth.AskSignIn("192.0.2.5", "")
	}
	wantOAuth(t, err, "temporarily_unavailable")
	check(t, third(h.OAuth.AskSignIn("192.0.2.6", "")))
	for i := 0; i <= oauth.MaxRequests; i++ {
		if _, _, err = h.OAuth.AskSignIn(fmt.Sprint("address ", i), ""); err != nil {
			break
		}
	}
	wantOAuth(t, err, "temporarily_unavailable")
	if n := sizeOf(h.OAuth, "waiting", "all"); n > oauth.MaxRequests {
		t.Errorf("%d are remembered", n)
	}
	h.clock.move(oauth.SignInRequestLife)
	check(t, third(h.OAuth.AskSignIn("192.0.2.5", "")))
	if n := sizeOf(h.OAuth, "waiting", "all"); n != 2 || sizeOf(h.OAuth, "waiting", "from") != 1 {
		t.Errorf("%d are left, of %d addresses", n, sizeOf(h.OAuth, "waiting", "from"))
	}
}

// Of two who come with a code at one time, none keeps what it was for.
func TestCodeInTwoHands(t *testing.T) {
	h := newHeld(t)
	app := h.app(t)
	ann := h.signedIn(t, h.member)
	x, err := h.OAuth.ReadAuthorization(t.Context(), h.request(app))
	check(t, err)
	for range 5 {
		code, err := h.OAuth.Approve(t.Context(), ann, x)
		check(t, err)
		got := make(chan oauth.Tokens, 2)
		for range 2 {
			go func() {
				in := oauth.Redemption{ClientID: app.ClientID(), Code: code, Verifier: secret.New(verifier)}
				one, _ := h.OAuth.Redeem(context.WithoutCancel(t.Context()), in, here, "", "")
				got <- one
			}()
		}
		one, two := <-got, <-got
		for _, x := range []oauth.Tokens{one, two} {
			if x.Access.Reveal() != "" && h.works(t, x) {
				t.Error("a code that two came with is still good for one")
			}
		}
	}
}

func (h *held) works(t *testing.T, x oauth.Tokens) bool {
	t.Helper()
	_, err := h.OAuth.Bearer(t.Context(), x.Access, "")
	return err == nil
}
