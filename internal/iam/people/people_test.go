package people_test

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func TestSignIn(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	b := w.Bootstrapped(t)
	token, a := w.SignIn(t, b.ConsoleCode)
	if !a.Admin || a.Principal != (auth.Principal{Kind: auth.Person, ID: b.Administrator.ID}) || a.Address == "" {
		t.Errorf("%+v", a)
	}
	again, err := w.People.Session(ctx, token, "192.0.2.8:1")
	iamtest.Check(t, err)
	if again.Principal != a.Principal || !again.Admin || again.Session != a.Session || again.Address != "192.0.2.8:1" {
		t.Errorf("%+v", again)
	}
	if got := w.Records(t); got[len(got)-1] != "signin" {
		t.Error(got)
	}
	p, err := w.People.Person(ctx, a, b.Administrator.ID)
	iamtest.Check(t, err)
	if p != b.Administrator {
		t.Errorf("%+v", p)
	}
	_, err = w.People.Person(ctx, iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "x"}}, b.Administrator.ID)
	iamtest.WantCode(t, err, errs.NotFound)
}

// Every refused sign-in looks the same and is on the record, up to a budget.
func TestSignInRefusals(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	b := w.Bootstrapped(t)
	w.SignIn(t, b.ConsoleCode)
	old, err := w.People.NewSignInCode(ctx, iamtest.SystemActor("cli"))
	iamtest.Check(t, err)
	w.Clock.Move(people.CodeLife)
	var answers []string
	for _, code := range []secret.String{b.ConsoleCode, old, tokens.NewToken(), secret.New(""), {}} {
		before := len(w.Records(t))
		token, a, err := w.People.SignIn(ctx, code, "192.0.2.7:1", "browser")
		iamtest.WantCode(t, err, errs.Unauthenticated)
		if token != (secret.String{}) || a != (iam.Actor{}) {
			t.Fatal("a refusal gives something away")
		}
		answers = append(answers, err.Error())
		if got := w.Records(t)[before:]; !slices.Equal(got, []string{"signin.refuse"}) {
			t.Fatalf("records %q", got)
		}
	}
	if len(slices.Compact(answers)) != 1 {
		t.Errorf("answers differ: %q", answers)
	}
	before := len(w.Records(t))
	for range 2 * people.BudgetSize {
		_, _, err := w.People.SignIn(ctx, tokens.NewToken(), "192.0.2.7:1", "browser")
		iamtest.WantCode(t, err, errs.Unauthenticated)
	}
	if got := len(w.Records(t)) - before; got > 2*people.BudgetSize-5 {
		t.Errorf("guesses left %d records", got)
	}
}

func TestSignInCodeIsGoodOnce(t *testing.T) {
	w := iamtest.NewWorld(t)
	b := w.Bootstrapped(t)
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
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	b := w.Bootstrapped(t)
	console, a := w.SignIn(t, b.ConsoleCode)
	cli, _ := w.SignIn(t, b.CLICode)
	list, err := w.People.Sessions(ctx, a)
	iamtest.Check(t, err)
	if len(list) != 2 || list[0].Purpose != people.ForConsole || list[1].Purpose != people.ForCLI || list[0].UserAgent != "browser" ||
		list[0].Expires.Sub(list[0].Created) != people.ConsoleLife || list[1].Expires.Sub(list[1].Created) != people.AccessLife {
		t.Fatalf("%+v", list)
	}
	w.Clock.Move(people.ConsoleLife)
	_, err = w.People.Session(ctx, console, "")
	iamtest.WantCode(t, err, errs.Unauthenticated)
	_, err = w.People.Session(ctx, cli, "")
	iamtest.Check(t, err)

	iamtest.Check(t, w.People.SignOut(ctx, cli))
	_, err = w.People.Session(ctx, cli, "")
	iamtest.WantCode(t, err, errs.Unauthenticated)
	iamtest.WantCode(t, w.People.SignOut(ctx, cli), errs.Unauthenticated)

	code, err := w.People.NewAccessCode(ctx, a)
	iamtest.Check(t, err)
	cli, other := w.SignIn(t, code)
	stranger := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "x"}}
	iamtest.WantCode(t, w.People.RevokeSession(ctx, stranger, other.Session), errs.NotFound)
	iamtest.WantCode(t, w.People.RevokeSession(ctx, iamtest.SystemActor("x"), other.Session), errs.Denied)
	iamtest.Check(t, w.People.RevokeSession(ctx, a, other.Session))
	_, err = w.People.Session(ctx, cli, "")
	iamtest.WantCode(t, err, errs.Unauthenticated)
	w.Clock.Move(people.AccessLife)
	if list, err := w.People.Sessions(ctx, a); err != nil || len(list) != 0 {
		t.Errorf("%+v %v", list, err)
	}
}

func TestWhoGetsASignInCode(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	_, err := w.People.NewSignInCode(ctx, iamtest.SystemActor("cli"))
	iamtest.WantCode(t, err, errs.NotFound)
	b := w.Bootstrapped(t)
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
	code, err := w.People.NewSignInCode(ctx, iamtest.SystemActor("cli"))
	iamtest.Check(t, err)
	if _, a := w.SignIn(t, code); a.Principal.ID != b.Administrator.ID {
		t.Errorf("%+v", a)
	}
}

func TestStrangersTextsAreClipped(t *testing.T) {
	w := iamtest.NewWorld(t)
	b := w.Bootstrapped(t)
	_, a, err := w.People.SignIn(t.Context(), b.ConsoleCode, "x", "\x1b[2J"+strings.Repeat("é", 5000)+"\xff")
	iamtest.Check(t, err)
	list, err := w.People.Sessions(t.Context(), a)
	iamtest.Check(t, err)
	if ua := list[0].UserAgent; strings.ContainsAny(ua, "\x1b") || len([]rune(ua)) != 200 {
		t.Errorf("%q", ua)
	}
}
