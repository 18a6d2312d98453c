package people_test

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestSpareInvitations(t *testing.T) {
	for name, test := range map[string]struct {
		address string // Bob's, when his membership ends
		leaves  bool
	}{
		"removed with another address": {address: "robert@example.com"},
		"removed without an address":   {},
		"leaves":                       {address: "bob@example.com", leaves: true},
		"leaves with another address":  {address: "robert@example.com", leaves: true},
	} {
		t.Run(name, func(t *testing.T) {
			h, ctx := iamtest.NewHeld(t), t.Context()
			for _, group := range []string{"north", "south"} {
				require.OK(t, iamtest.Second(h.Devices.CreateGroup(ctx, h.Admin, records.Group{Org: h.Org, ID: group})))
			}
			invite := func(by iam.Actor, email, group string) secret.String {
				_, code, err := h.People.Invite(ctx, by, people.Invitation{Org: h.Org, Email: email, Limited: true, Groups: []string{group}}, 0)
				require.OK(t, err)
				return code
			}
			enter := func(code secret.String) error {
				return iamtest.Third(h.People.Enter(ctx, code, "Other", people.ForCLI, "", ""))
			}
			h.NewPerson(t, "boss")
			otherCustomer := invite(h.Join(t, h.Org, "boss", rbac.Owner), "bob@example.com", "south")
			otherAddress := invite(h.Admin, "carl@example.com", "north")
			earlier := invite(h.Admin, "Bob@example.com", "north")

			_, bob, err := h.People.Enter(ctx, invite(h.Admin, "bob@example.com", "north"), "Bob", people.ForCLI, "", "")
			require.OK(t, err)
			iamtest.WantCode(t, enter(earlier), errs.Unauthenticated)

			later := invite(h.Admin, "BOB@example.com", "north")
			require.OK(t, iamtest.Second(h.People.SetMe(ctx, bob, people.PersonChange{Email: &test.address})))
			remover := h.Admin
			if test.leaves {
				remover = bob
			}
			require.OK(t, h.Members.RemoveMember(ctx, remover, h.Org, bob.Principal.ID))
			iamtest.WantCode(t, iamtest.Second(h.People.Accept(ctx, bob, later)), errs.Unauthenticated)
			iamtest.WantCode(t, enter(later), errs.Unauthenticated)

			if _, err := h.People.Invited(ctx, otherCustomer); (err == nil) != test.leaves {
				t.Errorf("another customer's invitation: %v", err)
			}
			require.OK(t, enter(otherAddress))
			require.OK(t, iamtest.Second(h.People.Accept(ctx, bob, invite(h.Admin, "bob@example.com", "north"))))
		})
	}
}

// changeWarned is change, and returns the warnings.
func (f *firm) changeWarned(person iam.Actor, c members.MemberChange) string {
	f.t.Helper()
	ctx, warnings := warning.Collect(f.t.Context())
	require.OK(f.t, iamtest.Second(f.Members.SetMember(ctx, f.Admin, f.org, person.Principal.ID, c)))
	return warnings.String()
}

func TestStoppedInvitationIsShown(t *testing.T) {
	t.Parallel()
	for cause, change := range map[string]members.MemberChange{
		"is suspended":    {Disabled: new(true)},
		"has expired":     {Expires: new(time.Unix(1, 0))},
		"lost the rights": {Limited: new(true), Groups: &[]string{"south"}},
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			f, ctx := newFirm(t), t.Context()
			code := f.invite(f.mia, people.Invitation{Org: f.org, Email: "pat@example.com", Limited: true, Groups: []string{"north"}})
			stopped := func() string {
				all, err := f.People.Invitations(ctx, f.Admin, f.org)
				require.OK(t, err)
				return all[0].Stopped
			}
			enough := members.MemberChange{Disabled: new(false), Expires: &time.Time{}, Limited: new(true), Groups: &[]string{"north"}}
			if warned := f.changeWarned(f.mia, enough); warned != "" {
				t.Errorf("after a harmless change: %s", warned)
			}

			if warned := f.changeWarned(f.mia, change); !strings.Contains(warned, `this stops: invitation "pat@example.com"`) {
				t.Errorf("warnings: %s", warned)
			}
			if got := stopped(); !strings.Contains(got, cause) {
				t.Errorf("the list says %q", got)
			}
			wantRefusal(t, iamtest.Second(f.People.Invited(ctx, code)), "has lost the rights")

			f.change(f.mia, enough)
			if got := stopped(); got != "" {
				t.Errorf("with the rights back, the list says %q", got)
			}
			require.OK(t, iamtest.Third(f.enter(code)))
		})
	}
}

func TestDefaultRoleSeesReadings(t *testing.T) {
	for _, customViewer := range []bool{false, true} {
		h, ctx := iamtest.NewHeld(t), t.Context()
		if customViewer {
			require.OK(t, iamtest.Second(h.Members.PutRole(ctx, h.Admin, records.Role{Org: h.Org, Name: rbac.Viewer, Set: rbac.All})))
		}
		_, code, err := h.People.Invite(ctx, h.Admin, people.Invitation{Org: h.Org, Email: "bob@example.com"}, 0)
		require.OK(t, err)
		_, bob, err := h.People.Enter(ctx, code, "Bob", people.ForCLI, "", "")
		require.OK(t, err)
		require.OK(t, h.Access.May(ctx, bob, h.Org, rbac.EventReceive, rbac.WholeOrg))
		for _, p := range []rbac.Permission{rbac.DeviceWrite, rbac.TypeWrite, rbac.AlertWrite, rbac.EventPublish, rbac.CommandPublish} {
			iamtest.WantCode(t, h.Access.May(ctx, bob, h.Org, p, rbac.WholeOrg), errs.Denied)
		}
	}
}
