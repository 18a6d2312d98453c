package incident

import (
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/people"
)

// Containment ends the thief's open reset link, and follows a used one to the account that it opened.
func TestContainResetLinks(t *testing.T) {
	w := start(t)
	thief := w.invite(w.admin, w.org, "owner")
	issue := func(a iam.Actor) people.ResetLink {
		return require.Value(w.r.People.IssueMemberReset(w.ctx, thief, w.org, a.Principal.ID, people.ResetScope{Password: true}))
	}
	taken := w.invite(w.admin, w.org, "viewer")
	require.OK(t, w.r.People.ResetPassword(w.ctx, people.Reset{Link: issue(taken).Code, Password: secret.New("seven lamps under water")}, "192.0.2.9", "test"))
	open := issue(w.invite(w.admin, w.org, "viewer"))

	x := require.Value(w.Open(w.ctx, w.admin, w.org, NewIncident{Title: "Stolen session", Credential: "person:" + thief.Principal.ID}))
	var stopped []string
	for _, step := range require.Value(w.Contain(w.ctx, w.admin, w.org, x.ID, Measures{})).Steps {
		stopped = append(stopped, step.Credential)
	}
	for _, want := range []string{"reset-link:" + open.ID, "person:" + taken.Principal.ID} {
		if !slices.Contains(stopped, want) {
			t.Errorf("no step for %s among %q", want, stopped)
		}
	}
	if _, err := w.r.People.CheckReset(w.ctx, open.Code); errs.CodeOf(err) != errs.Unauthenticated {
		t.Errorf("the open link: %v", err)
	}
}
