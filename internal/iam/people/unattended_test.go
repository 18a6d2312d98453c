package people_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// watchAlerts returns a function that checks the alerts since its last call: one with the rule and the text, or none if rule is "".
func (f *company) watchAlerts() func(rule, text string) {
	var raised []access.OwnerAlert
	f.Access.OnOwnerAlert(func(_ context.Context, tx *store.Tx, a access.OwnerAlert) error {
		tx.OnCommit(func() { raised = append(raised, a) })
		return nil
	})
	return func(rule, text string) {
		f.t.Helper()
		isWanted := len(raised) == 1 && raised[0].Rule == rule && strings.Contains(raised[0].Summary, text)
		if rule == "" && len(raised) > 0 || rule != "" && !isWanted {
			f.t.Errorf("want the alert %q with %q: %+v", rule, text, raised)
		}
		raised = nil
	}
}

// putInTeam adds a member to the team helpers, which has all devices.
func (f *company) putInTeam(a iam.Actor) {
	require.Value(f.Members.PutTeam(f.t.Context(), f.Admin, records.Team{Org: f.IoT, ID: "helpers", Role: rbac.Viewer}))
	require.OK(f.t, f.Members.ChangeTeamMembers(f.t.Context(), f.Admin, f.IoT, "helpers", []string{a.Principal.ID}, nil))
}

func TestMappingThatLimitsSomebodyInATeamNeedsConsent(t *testing.T) {
	f, ctx := newHost(t), t.Context()
	tom := f.arrive(colleague("tom", "staff"))
	f.putInTeam(tom)
	p := f.provider
	p.Roles = []people.GroupRole{{Group: "staff", Role: rbac.Viewer, Groups: []string{"hall"}}}
	losses := require.Value(f.People.PreviewSignInProvider(ctx, f.Admin, p))
	if len(losses) != 1 || !strings.Contains(losses[0].String(), "still reaches all devices through the team helpers") {
		t.Errorf("the preview: %v", losses)
	}
	_, err := f.People.PutSignInProvider(ctx, f.Admin, p, secret.String{})
	if errs.ReasonOf(err) != errs.BeyondGroups || f.member(tom).Limited {
		t.Fatalf("without consent: %v", err)
	}
	require.Value(f.People.PutSignInProvider(access.AllowBeyondGroups(ctx, true), f.Admin, p, secret.String{}))
	if !f.member(tom).Limited {
		t.Error("with consent, he is not limited")
	}
}

func TestProviderThatLimitsSomebodyInATeamAlertsTheOwners(t *testing.T) {
	f := newChecked(t)
	wantAlert := f.watchAlerts()
	f.putInTeam(f.visit("tom").Actor)
	f.there.Change("tom", claims{"groups": []string{"customers"}})
	f.check("")
	wantAlert(access.RuleBeyond, "keepmq team remove helpers")
	f.check("")
	f.arrive(f.identity("tom", "admins"))
	wantAlert("", "")
	f.arrive(f.identity("tom", "customers"))
	wantAlert(access.RuleBeyond, "all devices")
}

func TestDoubtfulRefusalOfAJoinedMemberAlertsTheOwners(t *testing.T) {
	for reason, cause := range map[string]func(checked, iam.Actor){
		"lost their group": func(f checked, _ iam.Actor) { f.there.Change("ann", claims{"groups": []string{"sales"}}) },
		"no owner": func(f checked, ann iam.Actor) {
			require.OK(f.t, f.set(f.Admin, members.MemberChange{Role: new(rbac.Manager)}))
			iamtest.WantCode(f.t, f.Members.RemoveMember(f.t.Context(), ann, f.IoT, ann.Principal.ID), errs.Conflict)
			f.there.Change("ann", nil)
		},
	} {
		t.Run(reason, func(t *testing.T) {
			f := newChecked(t)
			own := f.withPassword("ann@example.com", rbac.Owner)
			require.OK(t, iamtest.Third(f.People.JoinExternal(t.Context(), f.provider, f.identity("ann", "engineers"), loginOf("ann@example.com"), "", "")))
			cause(f, own)
			wantAlert := f.watchAlerts()
			f.check("")
			wantAlert(access.RuleRefused, reason)
			if m := f.member(own); !f.manages(own) || !slices.Equal(m.Joined, []string{"corp"}) {
				t.Errorf("she is %+v", m)
			}
		})
	}
}

func TestDeletedProviderAlertsTheOwnersOfKnownTokens(t *testing.T) {
	f := newHost(t)
	wantAlert := f.watchAlerts()
	f.NewType(t, f.IoT, "valve", "")
	require.OK(t, iamtest.Third(f.Devices.CreateDevice(t.Context(), f.arrive(colleague("ann", "admins")), records.Device{Org: f.IoT, Type: "valve", ID: "n1"})))
	require.OK(t, f.People.DeleteSignInProvider(t.Context(), f.Admin, f.IoT, "corp"))
	wantAlert(access.RuleLeft, "valve:n1")
}

func TestOpenInvitationLimitsTheFirstSignIn(t *testing.T) {
	f := newHost(t)
	invite := func(by iam.Actor, name string) secret.String {
		return f.code(by, people.Invitation{Email: name + "@example.com", Role: rbac.Viewer, Limited: true, Groups: []string{"hall"}})
	}
	invite(f.Admin, "Ann")
	ann := colleague("ann", "staff")
	ann.EmailVerified = false
	f.wantDevices(f.arrive(ann), "hall")
	f.wantDevices(f.arrive(ann), "hall")
	f.wantDevices(f.arrive(colleague("bob", "staff")), "all")

	invite(f.Admin, "cy") // an address never gives more than the provider
	f.wantDevices(f.arrive(colleague("cy", "b")), "")

	customer := f.invite("lead@example.com", rbac.Owner)
	require.OK(t, f.set(customer, members.MemberChange{Limited: new(true), Groups: &[]string{"hall"}}))
	invite(customer, "dee") // a customer cannot bring somebody into their own groups without that person
	f.wantDevices(f.arrive(colleague("dee", "staff")), "")

	invite(f.Admin, "eve")
	f.Clock.Move(people.DefaultInvitation + time.Minute)
	f.wantDevices(f.arrive(colleague("eve", "staff")), "all")
}

func TestWrongPasswordIsInTheOrganisationsLog(t *testing.T) {
	f := newHost(t)
	f.Clock.Stop()
	f.withPassword("ann@example.com", rbac.Viewer)
	guess := func(email string) {
		_, _, err := f.People.LogIn(t.Context(), people.Login{Email: email, Password: secret.New("a guess")}, home1, "")
		iamtest.WantCode(t, err, errs.Unauthenticated)
	}
	log := &firm{World: f.World, t: t}
	guess("nobody@example.com")
	guess("ann@example.com")
	log.wantRecords("signin.refused", f.IoT, 1)
	log.wantRecords("signin.refused", f.Twin, 0)

	for range people.BudgetSize {
		iamtest.WantCode(t, iamtest.Third(f.People.SignIn(t.Context(), secret.New("a guess"), home1, "")), errs.Unauthenticated)
	}
	guess("ann@example.com")
	log.wantRecords("signin.refused", f.IoT, 1)
}

func TestRemovedPersonFromAProviderIsFoundByAddress(t *testing.T) {
	f := newHost(t)
	ann := f.arrive(colleague("ann", "staff")).Principal.ID
	require.OK(t, f.Members.RemoveMember(t.Context(), f.Admin, f.IoT, ann))
	wantRefusal(t, iamtest.Second(f.People.Managed(t.Context(), f.Admin, "ann@example.com")), ann)
	manager := f.invite("max@example.com", rbac.Manager)
	wantRefusal(t, iamtest.Second(f.People.Managed(t.Context(), manager, "ann@example.com")), "keepmq member removed")
}
