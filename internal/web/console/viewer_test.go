package console_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestViewerSeesAndChangesNothing(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := f.first.Org.ID
	f.becomes(t, org, rbac.Viewer)
	for _, path := range []string{"/", "/devices", "/dashboards", "/alarms", "/live"} {
		f.do(t, "GET", path+"?org="+string(org)).is(t, http.StatusOK)
	}
	for _, path := range []string{"/members", "/keys", "/audit"} {
		f.do(t, "GET", path+"?org="+string(org)).is(t, http.StatusForbidden)
	}
	viewer, _ := rbac.Builtin(rbac.Viewer)
	for _, name := range viewer.Set.Names() {
		if !strings.HasSuffix(name, ":read") && name != "event:receive" && name != "monitor:receive" {
			t.Errorf("a viewer has %s", name)
		}
	}
}

// Organisations made roles called viewer before there was a built-in one.
func TestCustomViewerKeepsItsMeaning(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx, org, members := t.Context(), f.first.Org.ID, f.registry.Members
	custom := records.Role{Org: org, Name: rbac.Viewer, Set: rbac.Of(rbac.OrgRead, rbac.DeviceRead)}

	ann := f.joined(t, "Ann", rbac.Viewer)
	_, err := members.PutRole(ctx, f.admin, custom)
	if errs.CodeOf(err) != errs.Conflict {
		t.Fatalf("replacing the role that Ann has: %v", err)
	}
	require.OK(t, members.RemoveMember(ctx, f.admin, org, ann))
	_, err = members.PutRole(ctx, f.admin, custom)
	require.OK(t, err)

	all, err := members.Roles(ctx, f.admin, org)
	require.OK(t, err)
	for _, role := range all {
		if role.Name == rbac.Viewer && role.Builtin {
			t.Error("the built-in role is still offered")
		}
	}
	f.becomes(t, org, rbac.Viewer)
	f.do(t, "GET", "/devices?org="+string(org)).is(t, http.StatusOK)
	f.do(t, "GET", "/live?org="+string(org)).is(t, http.StatusForbidden)
}

func TestInvitationNamesTheRolePlainly(t *testing.T) {
	f := start(t)
	f.signIn(t)
	invitation := people.Invitation{Org: f.first.Org.ID, Email: "ann@example.com", Role: "PD_ANALYST_USER"}
	_, code, err := f.registry.People.Invite(t.Context(), f.admin, invitation, 0)
	require.OK(t, err)
	f.do(t, "GET", "/join/"+code.Reveal()).is(t, http.StatusOK).says(t, "with the role Watson analyst.")
}
