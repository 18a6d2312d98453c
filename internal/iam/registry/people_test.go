package registry

import (
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func (w *world) bootstrapped(t testing.TB) BootstrapResult {
	t.Helper()
	b, err := w.Bootstrap(t.Context())
	check(t, err)
	return b
}

func (w *world) signIn(t testing.TB, code secret.String) (secret.String, iam.Actor) {
	t.Helper()
	token, a, err := w.People.SignIn(t.Context(), code, "192.0.2.7:1", "browser")
	check(t, err)
	return token, a
}

func TestSignIn(t *testing.T) {
	w := newWorld(t)
	ctx := t.Context()
	b := w.bootstrapped(t)
	token, a := w.signIn(t, b.ConsoleCode)
	if !a.Admin || a.Principal != (auth.Principal{Kind: auth.Person, ID: b.Administrator.ID}) || a.Address == "" {
		t.Errorf("%+v", a)
	}
	again, err := w.People.Session(ctx, token, "192.0.2.8:1")
	check(t, err)
	if again.Principal != a.Principal || !again.Admin || again.Session != a.Session || again.Address != "192.0.2.8:1" {
		t.Errorf("%+v", again)
	}
	if got := w.records(t); got[len(got)-1] != "signin" {
		t.Error(got)
	}
	p, err := w.People.Person(ctx, a, b.Administrator.ID)
	check(t, err)
	if p != b.Administrator {
		t.Errorf("%+v", p)
	}
	_, err = w.People.Person(ctx, iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "x"}}, b.Administrator.ID)
	wantCode(t, err, errs.NotFound)
}

// Every refused sign-in looks the same and is on the record, up to a budget.
func TestSignInRefusals(t *testing.T) {
	w := newWorld(t)
	ctx := t.Context()
	b := w.bootstrapped(t)
	w.signIn(t, b.ConsoleCode)
	old, err := w.People.NewSignInCode(ctx, systemActor("cli"))
	check(t, err)
	w.clock.move(people.CodeLife)
	var answers []string
	for _, code := range []secret.String{b.ConsoleCode, old, tokens.NewToken(), secret.New(""), {}} {
		before := len(w.records(t))
		token, a, err := w.People.SignIn(ctx, code, "192.0.2.7:1", "browser")
		wantCode(t, err, errs.Unauthenticated)
		if token != (secret.String{}) || a != (iam.Actor{}) {
			t.Fatal("a refusal gives something away")
		}
		answers = append(answers, err.Error())
		if got := w.records(t)[before:]; !slices.Equal(got, []string{"signin.refuse"}) {
			t.Fatalf("records %q", got)
		}
	}
	if len(slices.Compact(answers)) != 1 {
		t.Errorf("answers differ: %q", answers)
	}
	before := len(w.records(t))
	for range 2 * people.BudgetSize {
		_, _, err := w.People.SignIn(ctx, tokens.NewToken(), "192.0.2.7:1", "browser")
		wantCode(t, err, errs.Unauthenticated)
	}
	if got := len(w.records(t)) - before; got > 2*people.BudgetSize-5 {
		t.Errorf("guesses left %d records", got)
	}
}

func TestSignInCodeIsGoodOnce(t *testing.T) {
	w := newWorld(t)
	b := w.bootstrapped(t)
	var wg sync.WaitGroup
	good := make(chan string, 8)
	for range 8 {
		wg.Go(func() {
			if token, _, err := w.People.SignIn(t.Context(), b.ConsoleCode, "", ""); err == nil {
				good <- token.Reveal()
			}
		})
	}
	wg.Wait()
	if len(good) != 1 {
		t.Fatalf("%d sign-ins with one code", len(good))
	}
}

func TestSessionsEnd(t *testing.T) {
	w := newWorld(t)
	ctx := t.Context()
	b := w.bootstrapped(t)
	console, a := w.signIn(t, b.ConsoleCode)
	cli, _ := w.signIn(t, b.CLICode)
	list, err := w.People.Sessions(ctx, a)
	check(t, err)
	if len(list) != 2 || list[0].Purpose != people.ForConsole || list[1].Purpose != people.ForCLI || list[0].UserAgent != "browser" ||
		list[0].Expires.Sub(list[0].Created) != people.ConsoleLife || list[1].Expires.Sub(list[1].Created) != people.AccessLife {
		t.Fatalf("%+v", list)
	}
	w.clock.move(people.ConsoleLife)
	_, err = w.People.Session(ctx, console, "")
	wantCode(t, err, errs.Unauthenticated)
	_, err = w.People.Session(ctx, cli, "")
	check(t, err)

	check(t, w.People.SignOut(ctx, cli))
	_, err = w.People.Session(ctx, cli, "")
	wantCode(t, err, errs.Unauthenticated)
	wantCode(t, w.People.SignOut(ctx, cli), errs.Unauthenticated)

	code, err := w.People.NewAccessCode(ctx, a)
	check(t, err)
	cli, other := w.signIn(t, code)
	stranger := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "x"}}
	wantCode(t, w.People.RevokeSession(ctx, stranger, other.Session), errs.NotFound)
	wantCode(t, w.People.RevokeSession(ctx, systemActor("x"), other.Session), errs.Denied)
	check(t, w.People.RevokeSession(ctx, a, other.Session))
	_, err = w.People.Session(ctx, cli, "")
	wantCode(t, err, errs.Unauthenticated)
	w.clock.move(people.AccessLife)
	if list, err := w.People.Sessions(ctx, a); err != nil || len(list) != 0 {
		t.Errorf("%+v %v", list, err)
	}
}

func TestWhoGetsASignInCode(t *testing.T) {
	w := newWorld(t)
	ctx := t.Context()
	_, err := w.People.NewSignInCode(ctx, systemActor("cli"))
	wantCode(t, err, errs.NotFound)
	b := w.bootstrapped(t)
	for name, a := range map[string]iam.Actor{
		"nobody":      {},
		"person":      {Principal: auth.Principal{Kind: auth.Person, ID: b.Administrator.ID}},
		"application": {Principal: b.Application.Principal()},
		"odd one":     {Principal: b.Application.Principal(), Admin: true},
	} {
		if _, err := w.People.NewSignInCode(ctx, a); errs.CodeOf(err) != errs.Denied || err == nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	code, err := w.People.NewSignInCode(ctx, systemActor("cli"))
	check(t, err)
	if _, a := w.signIn(t, code); a.Principal.ID != b.Administrator.ID {
		t.Errorf("%+v", a)
	}
}

func TestStrangersTextsAreClipped(t *testing.T) {
	w := newWorld(t)
	b := w.bootstrapped(t)
	_, a, err := w.People.SignIn(t.Context(), b.ConsoleCode, "x", "\x1b[2J"+strings.Repeat("é", 5000)+"\xff")
	check(t, err)
	list, err := w.People.Sessions(t.Context(), a)
	check(t, err)
	if ua := list[0].UserAgent; strings.ContainsAny(ua, "\x1b") || len([]rune(ua)) != 200 {
		t.Errorf("%q", ua)
	}
}

func TestBootstrapOnce(t *testing.T) {
	w := newWorld(t)
	ctx := t.Context()
	w.db.fail(errDisk)
	_, err := w.Bootstrap(ctx)
	wantCode(t, err, errs.Unavailable)
	w.db.fail(nil)
	if orgs, _, err := w.Orgs.Orgs(ctx, w.admin, iam.Page{}); err != nil || len(orgs) != 0 {
		t.Fatalf("an interrupted first start left %+v %v", orgs, err)
	}

	var wg sync.WaitGroup
	results := make(chan BootstrapResult, 4)
	for range cap(results) {
		wg.Go(func() {
			b, err := w.Bootstrap(ctx)
			if err != nil {
				t.Error(err)
			}
			results <- b
		})
	}
	wg.Wait()
	close(results)
	var first []BootstrapResult
	for b := range results {
		if !b.Already {
			first = append(first, b)
		} else if !reflect.DeepEqual(b, BootstrapResult{Already: true, Org: records.Org{ID: b.Org.ID}}) || b.Org.ID == "" {
			t.Errorf("shown again: %+v", b)
		}
	}
	if len(first) != 1 {
		t.Fatalf("%d first starts", len(first))
	}
	b := first[0]
	g, err := w.Verifier.Verify(ctx, deviceLogin(b.Org.ID, b.Device.Type+":"+b.Device.ID, b.DeviceToken))
	check(t, err)
	if g.Principal() != b.Device.Principal() {
		t.Error(g.Principal())
	}
	_, err = w.Verifier.Verify(ctx, applicationLogin(b.Application, b.ApplicationToken))
	check(t, err)
	w.signIn(t, b.ConsoleCode)
	if b := w.bootstrapped(t); !b.Already || !b.SignedIn {
		t.Errorf("%+v", b)
	}
}

func TestReissueUntilSomebodySignedIn(t *testing.T) {
	w := newWorld(t)
	ctx := t.Context()
	_, err := w.Reissue(ctx)
	wantCode(t, err, errs.NotFound)
	first := w.bootstrapped(t)
	second, err := w.Reissue(ctx)
	check(t, err)
	if second.Org.ID != first.Org.ID || second.Administrator != first.Administrator {
		t.Errorf("%+v, first %+v", second, first)
	}
	_, _, err = w.People.SignIn(ctx, first.ConsoleCode, "", "")
	wantCode(t, err, errs.Unauthenticated)
	// What does not sign anybody in goes on.
	_, err = w.Verifier.Verify(ctx, deviceLogin(first.Org.ID, "sensor:sensor-1", first.DeviceToken))
	check(t, err)
	_, err = w.Verifier.Verify(ctx, applicationLogin(first.Application, first.ApplicationToken))
	check(t, err)
	if second.DeviceToken.Reveal()+second.ApplicationToken.Reveal() != "" {
		t.Error("tokens were shown again")
	}

	check(t, w.Orgs.DeleteOrg(ctx, w.admin, first.Org.ID)) // which a person outlives
	third, err := w.Reissue(ctx)
	check(t, err)
	w.signIn(t, third.CLICode)
	_, err = w.Reissue(ctx)
	wantCode(t, err, errs.Conflict)
}
