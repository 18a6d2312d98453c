package users_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A password that somebody has chosen ends the one before, works with SCRAM, too, and
// is not one that is guessed at once.
func TestChosenPasswords(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org := w.NewOrg(t, records.ProfilePlain)
	first := newUser(t, w, records.User{Org: org, Name: "annabella"})
	g, err := w.Verifier.Verify(ctx, userLogin(org, "annabella", "c", first))
	iamtest.Check(t, err)
	for _, bad := range []string{"", "short", "with space", "ANNABELLA", "aaaaaaaaaa", "pässwörter", strings.Repeat("ab", 65)} {
		iamtest.WantCode(t, w.Users.SetUserPassword(ctx, w.Admin, org, "annabella", secret.New(bad)), errs.Invalid)
	}
	long := strings.Repeat("ab", 64)
	iamtest.Check(t, w.Users.SetUserPassword(ctx, w.Admin, org, "annabella", secret.New(long)))
	if _, err := w.Verifier.Renew(ctx, g.Ref()); err == nil {
		t.Error("a connection with the old password goes on")
	}
	if _, err := w.Verifier.Verify(ctx, userLogin(org, "annabella", "c", first)); err == nil {
		t.Error("the old password is accepted")
	}
	_, err = w.Verifier.Verify(ctx, userLogin(org, "annabella", "c", secret.New(long)))
	iamtest.Check(t, err)
	iamtest.Check(t, w.SCRAM(t, scramLogin(org, "annabella"), string(org)+"/annabella", long))
}

// Rules that are changed one by one at the same time are all there afterwards.
func TestRulesOneByOne(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org := w.NewOrg(t, records.ProfilePlain)
	newUser(t, w, records.User{Org: org, Name: "ann", Rules: []records.Rule{{Action: "publish", Filter: "first"}}})
	const many = 8
	add := func(i int) func([]records.Rule) ([]records.Rule, error) {
		return func(rules []records.Rule) ([]records.Rule, error) {
			return append(rules, records.Rule{Action: "publish", Filter: fmt.Sprint(i)}), nil
		}
	}
	var wg sync.WaitGroup
	failed := make(chan error, 2*many)
	for i := range many {
		wg.Go(func() { failed <- w.Users.ChangeUserRules(ctx, w.Admin, org, "ann", add(i)) })
		wg.Go(func() { failed <- w.Users.ChangeOrgRules(ctx, w.Admin, org, add(i)) })
	}
	wg.Wait()
	close(failed)
	for err := range failed {
		iamtest.Check(t, err)
	}
	u, err := w.Users.User(ctx, w.Admin, org, "ann")
	iamtest.Check(t, err)
	all, err := w.Users.OrgRules(ctx, w.Admin, org)
	iamtest.Check(t, err)
	if len(u.Rules) != many+1 || len(all) != many {
		t.Errorf("%d rules of the user and %d for all, want %d and %d", len(u.Rules), len(all), many+1, many)
	}
	no := errs.E(errs.Conflict, "no")
	iamtest.WantCode(t, w.Users.ChangeUserRules(ctx, w.Admin, org, "ann", func(rules []records.Rule) ([]records.Rule, error) { rules[0].Deny = true; return nil, no }), errs.Conflict)
	again, err := w.Users.User(ctx, w.Admin, org, "ann")
	iamtest.Check(t, err)
	if len(again.Rules) != many+1 || again.Rules[0].Deny {
		t.Errorf("a change that was given up has changed %v", again.Rules)
	}
}
