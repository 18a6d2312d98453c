package oauth_test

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
	"github.com/keepmq/keepmq/internal/iam/iamtest"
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
func signedIn(t *testing.T, w *iamtest.World, a iam.Actor) iam.Actor {
	t.Helper()
	token := tokens.NewToken()
	iamtest.Check(t, w.DB.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		person := iam.Actor{Principal: a.Principal, Address: "192.0.2.9"}
		n := people.NewSession{Purpose: people.ForConsole, Token: token, UserAgent: "browser", By: "password"}
		_, err := people.InsertSession(t.Context(), w.People, tx, person, n)
		return err
	}))
	a, err := w.People.Session(t.Context(), token, "192.0.2.9")
	iamtest.Check(t, err)
	return a
}

func newApp(t *testing.T, h *iamtest.Held) oauth.SignInApp {
	t.Helper()
	x, err := h.OAuth.PutSignInApp(t.Context(), h.Admin, oauth.SignInApp{Org: h.Org, ID: "dash", Redirects: []string{"https://dash.example/cb?x=1", "http://127.0.0.1/cb"},
		Permissions: []string{"device:read", "device:write", "application:write", "member:write", "event:receive", "org:read"}})
	iamtest.Check(t, err)
	return x
}

func request(h *iamtest.Held, x oauth.SignInApp) oauth.AuthorizationRequest {
	return oauth.AuthorizationRequest{Type: "code", ClientID: x.ClientID(), Redirect: x.Redirects[0], Challenge: challenge(verifier), Method: "S256"}
}

// approved returns what an application gets when a approves it.
func approved(t *testing.T, h *iamtest.Held, a iam.Actor, q oauth.AuthorizationRequest) (oauth.Tokens, secret.String) {
	t.Helper()
	x, err := h.OAuth.ReadAuthorization(t.Context(), q)
	iamtest.Check(t, err)
	code, err := h.OAuth.Approve(t.Context(), a, x)
	iamtest.Check(t, err)
	got, err := h.OAuth.Redeem(t.Context(), oauth.Redemption{ClientID: q.ClientID, Redirect: q.Redirect, Code: code, Verifier: secret.New(verifier)}, here, "192.0.2.3", "dash")
	iamtest.Check(t, err)
	return got, code
}

// An application works in somebody's name, for what they approved and as far as they
// may themselves, and never reaches their account.
func TestApplicationInAPersonsName(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	app := newApp(t, h)
	ann := signedIn(t, h.World, h.Member)
	q := request(h, app)
	q.Scope = "device:read application:write event:receive org:read member:write"
	got, _ := approved(t, h, ann, q)
	a, err := h.OAuth.Bearer(ctx, got.Access, "192.0.2.3")
	iamtest.Check(t, err)
	if a.Principal.ID != "ann" || a.Admin || !a.Scoped {
		t.Errorf("%+v", a)
	}
	iamtest.Check(t, iamtest.Second(h.Devices.Device(ctx, a, h.Org, "t", "d")))
	for name, err := range map[string]error{
		"not approved":     h.Devices.SetDeviceDisabled(ctx, a, h.Org, "t", "d", true),
		"not hers":         iamtest.Third(h.People.Invite(ctx, a, people.Invitation{Org: h.Org, Email: "x@example.com", Role: rbac.Reader}, 0)),
		"an API key":       iamtest.Second(h.CreateApplicationRights(ctx, a, records.Application{Org: h.Org, Role: rbac.Reader})),
		"take over a key":  h.Applications.SetApplicationRights(ctx, a, records.Application{Org: h.Org, Key: h.Key.Key, Role: rbac.Reader}),
		"a password":       h.People.SetPassword(ctx, a, secret.String{}, secret.New("correct horse battery staple 7")),
		"her name":         iamtest.Second(h.People.SetMe(ctx, a, people.PersonChange{})),
		"other sessions":   h.People.EndOtherSessions(ctx, a),
		"a session":        h.People.RevokeSession(ctx, a, ann.Session),
		"second factors":   iamtest.Third(h.People.Factors(ctx, a)),
		"an invitation":    iamtest.Second(h.People.Accept(ctx, a, secret.New("x"))),
		"another approval": iamtest.Second(h.OAuth.Approve(ctx, a, oauth.Authorization{App: app})),
		"a command line":   iamtest.Second(h.OAuth.SignInRequest(a, "BCDF-GHJK")),
		"to leave":         h.Members.RemoveMember(ctx, a, h.Org, "ann"),
	} {
		t.Run(name, func(t *testing.T) { iamtest.WantCode(t, err, errs.Denied) })
	}
	other := h.NewOrg(t, records.ProfileIoT2)
	h.Join(t, other, "ann", rbac.Manager)
	iamtest.WantCode(t, iamtest.Third(h.Devices.Devices(ctx, a, other, devices.DeviceFilter{}, iam.Page{})), errs.NotFound)
	orgs, _, err := h.Orgs.Orgs(ctx, a, iam.Page{})
	if iamtest.Check(t, err); len(orgs) != 1 || orgs[0].ID != h.Org {
		t.Errorf("it sees %+v", orgs)
	}
	if m, err := h.Members.Memberships(ctx, a); err != nil || len(m) != 0 {
		t.Errorf("%+v, %v", m, err)
	}

	// At MQTT, with the token as a password.
	login := auth.Credentials{ClientID: "a:" + string(h.Org) + ":dash", HasUsername: true, Username: verify.UserAccessToken, HasPassword: true, Password: got.Access}
	g, err := h.Verifier.Verify(ctx, login)
	iamtest.Check(t, err)
	if !iamtest.Allows(t, g, auth.Receive, iamtest.EventOfD) || iamtest.Allows(t, g, auth.Publish, iamtest.CommandToD) || !g.Ref().Expires.Equal(got.Expires) {
		t.Errorf("%+v", g.Ref())
	}
	iamtest.Check(t, iamtest.Second(h.Verifier.Renew(ctx, g.Ref())))
	login.Password = got.Refresh
	iamtest.WantCode(t, iamtest.Second(h.Verifier.Verify(ctx, login)), errs.Unauthenticated)
	iamtest.WantCode(t, iamtest.Second(h.OAuth.Bearer(ctx, got.Refresh, "")), errs.Unauthenticated)
	family, _, _ := strings.Cut(got.Refresh.Reveal(), ".")
	iamtest.WantCode(t, iamtest.Second(h.People.Session(ctx, secret.New(family), "")), errs.Unauthenticated)

	// It ends with the membership, and with the session that she sees in her list.
	all, err := h.People.Sessions(ctx, ann)
	if iamtest.Check(t, err); len(all) != 2 || all[1].App != "dash" || all[1].Scope != got.Scope {
		t.Errorf("%+v", all)
	}
	iamtest.Check(t, h.People.RevokeSession(ctx, ann, all[1].ID))
	iamtest.WantCode(t, iamtest.Second(h.OAuth.Bearer(ctx, got.Access, "")), errs.Unauthenticated)
	iamtest.WantCode(t, iamtest.Second(h.Verifier.Renew(ctx, g.Ref())), errs.Unauthenticated)
	wantOAuth(t, iamtest.Second(h.OAuth.Refresh(ctx, app.ClientID(), got.Refresh, 0, here, "")), "invalid_grant")
}

func wantOAuth(t *testing.T, err error, code string) {
	t.Helper()
	if got := oauth.OAuthCode(err); err == nil || got != code {
		t.Errorf("%v (%s), want %s", err, got, code)
	}
}

// A refresh token is good once. Who comes with an old one ends all that came of it.
func TestRefresh(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	app := newApp(t, h)
	ann := signedIn(t, h.World, h.Member)
	first, _ := approved(t, h, ann, request(h, app))
	wantOAuth(t, iamtest.Second(h.OAuth.Refresh(ctx, app.ClientID(), first.Refresh, rbac.All, here, "")), "invalid_scope")
	next, err := h.OAuth.Refresh(ctx, app.ClientID(), first.Refresh, 0, here, "192.0.2.4")
	iamtest.Check(t, err)
	if next.Refresh.Reveal() == first.Refresh.Reveal() || next.Scope != first.Scope {
		t.Errorf("%+v", next)
	}
	iamtest.Check(t, iamtest.Second(h.OAuth.Bearer(ctx, next.Access, "")))
	wantOAuth(t, iamtest.Second(h.OAuth.Refresh(ctx, app.ClientID(), first.Refresh, 0, here, "")), "invalid_grant")
	wantOAuth(t, iamtest.Second(h.OAuth.Refresh(ctx, app.ClientID(), next.Refresh, 0, here, "")), "invalid_grant")
	iamtest.WantCode(t, iamtest.Second(h.OAuth.Bearer(ctx, next.Access, "")), errs.Unauthenticated)
	if !strings.Contains(strings.Join(h.Records(t), " "), "session.revoke") {
		t.Error("that it was in two hands is not on the record")
	}

	// So it is with a code.
	again, code := approved(t, h, ann, request(h, app))
	iamtest.Check(t, iamtest.Second(h.OAuth.Bearer(ctx, again.Access, "")))
	in := oauth.Redemption{ClientID: app.ClientID(), Code: code, Verifier: secret.New(verifier)}
	wantOAuth(t, iamtest.Second(h.OAuth.Redeem(ctx, in, here, "", "")), "invalid_grant")
	iamtest.WantCode(t, iamtest.Second(h.OAuth.Bearer(ctx, again.Access, "")), errs.Unauthenticated)

	// A client revokes what it has.
	third, _ := approved(t, h, ann, request(h, app))
	iamtest.Check(t, h.OAuth.RevokeToken(ctx, iam.Actor{}, "zzzzzz.dash", third.Access))
	iamtest.Check(t, iamtest.Second(h.OAuth.Bearer(ctx, third.Access, "")))
	iamtest.Check(t, h.OAuth.RevokeToken(ctx, iam.Actor{}, app.ClientID(), third.Refresh))
	iamtest.WantCode(t, iamtest.Second(h.OAuth.Bearer(ctx, third.Access, "")), errs.Unauthenticated)

	// An application that may do less has to ask again; one that is gone, cannot.
	fourth, _ := approved(t, h, ann, request(h, app))
	app.Permissions = app.Permissions[1:]
	iamtest.Check(t, iamtest.Second(h.OAuth.PutSignInApp(ctx, h.Admin, app)))
	iamtest.WantCode(t, iamtest.Second(h.OAuth.Bearer(ctx, fourth.Access, "")), errs.Unauthenticated)
	fifth, _ := approved(t, h, ann, request(h, app))
	iamtest.Check(t, h.OAuth.DeleteSignInApp(ctx, h.Admin, h.Org, app.ID))
	iamtest.WantCode(t, iamtest.Second(h.OAuth.Bearer(ctx, fifth.Access, "")), errs.Unauthenticated)
	wantOAuth(t, iamtest.Second(h.OAuth.Refresh(ctx, app.ClientID(), fifth.Refresh, 0, here, "")), "invalid_client")
}

func TestAuthorizationRefused(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	app := newApp(t, h)
	ann := signedIn(t, h.World, h.Member)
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
		q := request(h, app)
		tc.change(&q)
		x, err := h.OAuth.ReadAuthorization(ctx, q)
		if err == nil || oauth.OAuthCode(err) != tc.code || (x.Redirect != "") != (tc.code != "" && tc.code != "invalid_client") {
			t.Errorf("%s: %v, to %q", name, err, x.Redirect)
		}
	}
	q := request(h, app)
	q.Redirect = "http://127.0.0.1:49152/cb" // whatever port was free
	x, err := h.OAuth.ReadAuthorization(ctx, q)
	iamtest.Check(t, err)
	iamtest.WantCode(t, iamtest.Second(h.OAuth.Approve(ctx, signedIn(t, h.World, h.NewPerson(t, "stranger")), x)), errs.NotFound)
	iamtest.WantCode(t, iamtest.Second(h.OAuth.Approve(ctx, h.Actor(), x)), errs.Denied)

	take := func(change func(*oauth.Redemption)) error {
		code, err := h.OAuth.Approve(ctx, ann, x)
		iamtest.Check(t, err)
		in := oauth.Redemption{ClientID: q.ClientID, Redirect: q.Redirect, Code: code, Verifier: secret.New(verifier)}
		change(&in)
		return iamtest.Second(h.OAuth.Redeem(ctx, in, here, "", ""))
	}
	for name, change := range map[string]func(*oauth.Redemption){
		"other verifier": func(in *oauth.Redemption) { in.Verifier = secret.New(verifier + "x") },
		"no verifier":    func(in *oauth.Redemption) { in.Verifier = secret.String{} },
		"other address":  func(in *oauth.Redemption) { in.Redirect = "http://127.0.0.1:1/cb" },
		"other code":     func(in *oauth.Redemption) { in.Code = tokens.NewToken() },
		"late":           func(*oauth.Redemption) { h.Clock.Move(oauth.CodeLife) },
		"signed out": func(*oauth.Redemption) {
			iamtest.Check(t, h.Exec(t, `DELETE FROM person_session WHERE id = '`+ann.Session+`'`))
		},
	} {
		if name != "signed out" { // that is for good
			t.Run(name, func(t *testing.T) { wantOAuth(t, take(change), "invalid_grant") })
		}
	}
	wantOAuth(t, take(func(*oauth.Redemption) {
		iamtest.Check(t, h.Exec(t, `DELETE FROM person_session WHERE id = '`+ann.Session+`'`))
	}), "invalid_grant")
}

func TestSignInAppBounds(t *testing.T) {
	h := iamtest.NewHeld(t)
	for name, change := range map[string]func(*oauth.SignInApp){
		"plaintext": func(x *oauth.SignInApp) { x.Redirects = []string{"http://dash.example/cb"} }, "fragment": func(x *oauth.SignInApp) { x.Redirects = []string{"https://dash.example/#x"} },
		"a name here": func(x *oauth.SignInApp) { x.Redirects = []string{"http://localhost/cb"} }, "two in one": func(x *oauth.SignInApp) { x.Redirects = []string{"https://a.example https://b.example"} },
		"nowhere": func(x *oauth.SignInApp) { x.Redirects = nil }, "nothing": func(x *oauth.SignInApp) { x.Permissions = nil }, "unknown": func(x *oauth.SignInApp) { x.Permissions = []string{"fly"} },
		"id": func(x *oauth.SignInApp) { x.ID = "a b" }, "user": func(x *oauth.SignInApp) { x.Redirects = []string{"https://u@dash.example/"} },
	} {
		x := oauth.SignInApp{Org: h.Org, ID: "x", Redirects: []string{"https://dash.example/"}, Permissions: []string{"device:read"}}
		change(&x)
		t.Run(name, func(t *testing.T) {
			iamtest.WantCode(t, iamtest.Second(h.OAuth.PutSignInApp(t.Context(), h.Admin, x)), errs.Invalid)
		})
	}
	x := oauth.SignInApp{Org: h.Org, ID: "x", Redirects: []string{"https://dash.example/"}, Permissions: []string{"device:read"}}
	iamtest.WantCode(t, iamtest.Second(h.OAuth.PutSignInApp(t.Context(), h.Member, x)), errs.Denied)
	iamtest.WantCode(t, h.OAuth.DeleteSignInApp(t.Context(), h.Admin, h.Org, "x"), errs.NotFound)
}

// A command line is signed in by who approves it, once, and by nobody else.
func TestSignInElsewhere(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	ann := signedIn(t, h.World, h.Member)
	take := func(device secret.String) (oauth.Tokens, error) {
		return h.OAuth.TakeSignIn(ctx, device, "192.0.2.5", "keepmq-cli")
	}
	device, x, err := h.OAuth.AskSignIn("192.0.2.5", "keepmq-cli")
	iamtest.Check(t, err)
	wantOAuth(t, iamtest.Second(take(device)), "authorization_pending")
	wantOAuth(t, iamtest.Second(take(device)), "slow_down")
	shown, err := h.OAuth.SignInRequest(ann, strings.ToLower(strings.ReplaceAll(x.Code, "-", "")))
	if iamtest.Check(t, err); shown != x || shown.Address != "192.0.2.5" {
		t.Errorf("%+v", shown)
	}
	iamtest.WantCode(t, h.OAuth.DecideSignIn(h.Actor(), x.Code, true), errs.Denied)
	iamtest.Check(t, h.OAuth.DecideSignIn(ann, x.Code, true))
	iamtest.WantCode(t, h.OAuth.DecideSignIn(ann, x.Code, true), errs.NotFound)
	got, err := take(device)
	iamtest.Check(t, err)
	a, err := h.People.Session(ctx, got.Access, "192.0.2.5")
	if iamtest.Check(t, err); a.Principal != ann.Principal || a.Session == ann.Session || a.Scoped {
		t.Errorf("%+v", a)
	}
	wantOAuth(t, iamtest.Second(take(device)), "expired_token")
	iamtest.Check(t, h.OAuth.RevokeToken(ctx, iam.Actor{}, oauth.CommandLine, got.Access))
	iamtest.WantCode(t, iamtest.Second(h.People.Session(ctx, got.Access, "")), errs.Unauthenticated)

	device, x, err = h.OAuth.AskSignIn("192.0.2.5", "")
	iamtest.Check(t, err)
	iamtest.Check(t, h.OAuth.DecideSignIn(ann, x.Code, false))
	wantOAuth(t, iamtest.Second(take(device)), "access_denied")
	device, x, err = h.OAuth.AskSignIn("192.0.2.5", "")
	iamtest.Check(t, err)
	iamtest.Check(t, h.OAuth.DecideSignIn(ann, x.Code, true))
	iamtest.Check(t, h.People.RevokeSession(ctx, ann, ann.Session)) // who approved it is signed out before it is taken
	wantOAuth(t, iamtest.Second(take(device)), "invalid_grant")
	device, x, err = h.OAuth.AskSignIn("192.0.2.5", "")
	iamtest.Check(t, err)
	h.Clock.Move(oauth.SignInRequestLife)
	wantOAuth(t, iamtest.Second(take(device)), "expired_token")
	iamtest.WantCode(t, iamtest.Second(h.OAuth.SignInRequest(ann, x.Code)), errs.NotFound)
	for _, code := range []string{"", "-", "BCDF", strings.Repeat("B", 1000)} {
		iamtest.WantCode(t, iamtest.Second(h.OAuth.SignInRequest(ann, code)), errs.NotFound)
	}
}

// Strangers fill neither the memory nor, from one address, the room of others.
func TestSignInRequestsAreBounded(t *testing.T) {
	h := iamtest.NewHeld(t)
	var err error
	for i := 0; err == nil && i <= oauth.MaxRequestsFrom; i++ {
		_, _, err = h.OAuth.AskSignIn("192.0.2.5", "")
	}
	wantOAuth(t, err, "temporarily_unavailable")
	iamtest.Check(t, iamtest.Third(h.OAuth.AskSignIn("192.0.2.6", "")))
	for i := 0; i <= oauth.MaxRequests; i++ {
		if _, _, err = h.OAuth.AskSignIn(fmt.Sprint("address ", i), ""); err != nil {
			break
		}
	}
	wantOAuth(t, err, "temporarily_unavailable")
	if n := iamtest.SizeOf(h.OAuth, "waiting", "all"); n > oauth.MaxRequests {
		t.Errorf("%d are remembered", n)
	}
	h.Clock.Move(oauth.SignInRequestLife)
	iamtest.Check(t, iamtest.Third(h.OAuth.AskSignIn("192.0.2.5", "")))
	if n := iamtest.SizeOf(h.OAuth, "waiting", "all"); n != 2 || iamtest.SizeOf(h.OAuth, "waiting", "from") != 1 {
		t.Errorf("%d are left, of %d addresses", n, iamtest.SizeOf(h.OAuth, "waiting", "from"))
	}
}

// Of two who come with a code at one time, none keeps what it was for.
func TestCodeInTwoHands(t *testing.T) {
	h := iamtest.NewHeld(t)
	app := newApp(t, h)
	ann := signedIn(t, h.World, h.Member)
	x, err := h.OAuth.ReadAuthorization(t.Context(), request(h, app))
	iamtest.Check(t, err)
	for range 5 {
		code, err := h.OAuth.Approve(t.Context(), ann, x)
		iamtest.Check(t, err)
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
			if x.Access.Reveal() != "" && works(t, h, x) {
				t.Error("a code that two came with is still good for one")
			}
		}
	}
}

func works(t *testing.T, h *iamtest.Held, x oauth.Tokens) bool {
	t.Helper()
	_, err := h.OAuth.Bearer(t.Context(), x.Access, "")
	return err == nil
}
