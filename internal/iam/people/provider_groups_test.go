package people_test

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// newHost returns a company whose provider has a group for each of the customers hall and yard.
func newHost(t *testing.T) *company {
	t.Parallel()
	f := newCompany(t)
	require.Value(f.Devices.CreateGroup(t.Context(), f.Admin, records.Group{Org: f.IoT, ID: "yard"}))
	f.mapTo("admins=manager", "a=viewer@hall", "b=viewer@yard", "staff=viewer")
	return f
}

func (f *company) mapTo(lines ...string) {
	f.t.Helper()
	f.edit(func(p *people.SignInProvider) {
		p.Roles = nil
		for _, line := range lines {
			g, ok := people.ParseGroupRole(line)
			if !ok {
				f.t.Fatalf("%q is refused", line)
			}
			p.Roles = append(p.Roles, g)
		}
	})
}

// wantDevices checks the groups that a may read; "all" is every device.
func (f *company) wantDevices(a iam.Actor, want string) {
	f.t.Helper()
	limited, groups := require.Value(f.Guard().Holder(f.t.Context(), a, f.IoT)).Rights.Reach(rbac.DeviceRead)
	got := strings.Join(groups, " ")
	if !limited {
		got = "all"
	}
	if got != want {
		f.t.Errorf("the member reads %q, want %q", got, want)
	}
}

func TestProvidersGroupGivesGroupsOfDevices(t *testing.T) {
	f := newHost(t)
	for _, x := range []struct{ groups, want string }{
		{"a", "hall"}, {"b", "yard"}, {"b a", "hall yard"}, {"a staff", "hall"}, {"a admins", "all"}, {"a", "hall"},
	} {
		f.wantDevices(f.arrive(colleague("ann", strings.Fields(x.groups)...)), x.want)
	}
	for _, line := range []string{"a", "a=viewer@", "a=viewer@,"} {
		if _, ok := people.ParseGroupRole(line); ok {
			t.Errorf("%q is accepted", line)
		}
	}
	p := f.provider
	for want, g := range map[errs.Code]people.GroupRole{
		errs.NotFound: {Group: "a", Role: rbac.Viewer, Groups: []string{"nowhere"}},
		errs.Invalid:  {Group: "a", Role: rbac.Viewer, Groups: []string{"hall"}, AllDevices: true},
	} {
		p.Roles = []people.GroupRole{g}
		iamtest.WantCode(t, iamtest.Second(f.People.PutSignInProvider(t.Context(), f.Admin, p, secret.String{})), want)
	}
	iamtest.WantCode(t, f.Devices.DeleteGroup(t.Context(), f.Admin, f.IoT, "hall"), errs.Conflict)
}

func TestChangedMappingNarrowsAtOnceAndWidensOnlyByChoice(t *testing.T) {
	f := newHost(t)
	ann, bob := f.arrive(colleague("ann", "a", "b")), f.arrive(colleague("bob", "staff"))
	f.mapTo("a=member", "b=member") // a new role keeps the limits
	f.wantDevices(f.arrive(colleague("ann", "a", "b")), "hall yard")

	f.mapTo("a=member", "staff=viewer")
	f.wantDevices(ann, "hall")
	f.arrive(colleague("bob", "staff"))
	f.mapTo("a=member@*", "staff=viewer@yard")
	f.wantDevices(bob, "yard")
	f.wantDevices(ann, "hall")
	f.wantDevices(f.arrive(colleague("ann", "a")), "all")
}

func TestAdministratorsLimitOutlastsTheProviders(t *testing.T) {
	f := newHost(t)
	ann := f.arrive(colleague("ann", "a"))
	iamtest.WantCode(t, f.set(ann, members.MemberChange{Limited: new(false)}), errs.Conflict)
	iamtest.WantCode(t, f.set(ann, members.MemberChange{Groups: &[]string{"hall", "yard"}}), errs.Conflict)

	f.arrive(colleague("ann", "a", "b"))
	require.OK(t, f.set(ann, members.MemberChange{Groups: &[]string{"hall"}}))
	f.wantDevices(f.arrive(colleague("ann", "a", "b")), "hall")
	f.wantDevices(f.arrive(colleague("ann", "admins")), "hall")
	f.wantDevices(f.arrive(colleague("ann", "b")), "")
	require.OK(t, f.set(ann, members.MemberChange{Groups: &[]string{"yard"}})) // all that the provider gives, so it decides again
	f.wantDevices(f.arrive(colleague("ann", "staff")), "all")
}
