package people_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A passkey counts as a second factor and signs in by itself; it is its person's,
// and nobody else's.
func TestPasskeys(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	b := w.Bootstrapped(t)
	_, a := w.SignIn(t, b.CLICode)
	codes, err := w.People.AddPasskey(ctx, a, "blue", []byte("credential-1"), `{"n":1}`)
	if iamtest.Check(t, err); len(codes) != people.Recoveries {
		t.Errorf("%d recovery codes", len(codes))
	}
	w.NewPerson(t, "other")
	other := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "other"}}
	for name, tc := range map[string]struct {
		err  error
		code errs.Code
	}{
		"the same again":        {iamtest.Second(w.People.AddPasskey(ctx, other, "x", []byte("credential-1"), `{}`)), errs.Conflict},
		"no credential":         {iamtest.Second(w.People.AddPasskey(ctx, other, "x", nil, `{}`)), errs.Invalid},
		"long":                  {iamtest.Second(w.People.AddPasskey(ctx, other, "x", make([]byte, 1024), `{}`)), errs.Invalid},
		"a name to be seen":     {iamtest.Second(w.People.AddPasskey(ctx, other, "a\x1b", []byte("2"), `{}`)), errs.Invalid},
		"an API key":            {iamtest.Second(w.People.AddPasskey(ctx, iam.Actor{Principal: auth.Principal{Kind: auth.Application, ID: "k"}}, "x", []byte("2"), `{}`)), errs.Denied},
		"a session without one": {iamtest.Second(w.People.AddPasskey(ctx, a, "second", []byte("credential-2"), `{}`)), errs.Denied}, // a is from before
		"may not begin":         {w.People.MayAddPasskey(ctx, a), errs.Denied},
		"unknown":               {iamtest.Second(w.People.FindPasskey(ctx, []byte("credential-9"))), errs.NotFound},
	} {
		if tc.err == nil || errs.CodeOf(tc.err) != tc.code {
			t.Errorf("%s: %v", name, tc.err)
		}
	}
	find := func() people.Passkey {
		t.Helper()
		k, err := w.People.FindPasskey(ctx, []byte("credential-1"))
		iamtest.Check(t, err)
		return k
	}
	k := find()
	in := func(k people.Passkey, record string, cloned bool) (secret.String, iam.Actor, error) {
		return w.People.SignInPasskey(ctx, k, record, cloned, "198.51.100.7", "Test")
	}
	token, _, err := in(k, `{"n":2}`, false)
	iamtest.Check(t, err)
	now, err := w.People.Session(ctx, token, "198.51.100.7")
	if iamtest.Check(t, err); !now.Verified || now.Principal.ID != k.Person {
		t.Errorf("%+v", now)
	}
	_, _, err = in(k, `{"n":2}`, false) // checked against what is not there any more
	iamtest.WantCode(t, err, errs.NotFound)
	_, _, err = in(find(), `{"n":2}`, true)
	iamtest.WantCode(t, err, errs.Denied)
	if !slices.Contains(w.Records(t), "signin.refused") {
		t.Error("a copy is not on the record")
	}
	factors, _, err := w.People.Factors(ctx, now)
	if iamtest.Check(t, err); len(factors) != 1 || factors[0].Kind != people.FactorPasskey || factors[0].Name != "blue" || factors[0].Used.IsZero() {
		t.Errorf("%+v", factors)
	}
	for range people.MaxPasskeys - 1 {
		iamtest.Check(t, iamtest.Second(w.People.AddPasskey(ctx, now, "more", []byte("more-"+tokens.Random(tokens.Letters, 8)), `{}`)))
	}
	iamtest.WantCode(t, iamtest.Second(w.People.AddPasskey(ctx, now, "one too many", []byte("more"), `{}`)), errs.Exhausted)

	lock, err := w.Locks.CreateLock(ctx, w.Admin, records.Lock{Kind: records.LockPrincipal, Target: "person:" + k.Person, Reason: "x"})
	iamtest.Check(t, err)
	_, _, err = in(find(), `{"n":3}`, false)
	iamtest.WantCode(t, err, errs.Denied)
	iamtest.Check(t, w.Locks.DeleteLock(ctx, w.Admin, "", lock.ID))
	iamtest.WantCode(t, w.People.DeleteFactor(ctx, iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "other"}, Verified: true}, factors[0].ID), errs.NotFound)
	iamtest.Check(t, w.People.DeleteFactor(ctx, now, factors[0].ID))
	_, _, err = in(k, `{"n":3}`, false)
	iamtest.WantCode(t, err, errs.NotFound)
	if strings.Contains(w.Log.String(), "credential-1") {
		t.Error("a credential is in the log")
	}
}
