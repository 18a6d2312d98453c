package orgs_test

import (
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Who is there is there also when disabled, and not as somebody of another kind or of
// another organisation.
func TestExists(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, _ := w.Simple(t)
	w.NewType(t, org, "g", records.ClassGateway)
	w.NewDevice(t, records.Device{Org: org, Type: "g", ID: "one"})
	for p, want := range map[auth.Principal]bool{
		{Org: org, Kind: auth.Gateway, ID: "g:one"}:      true,
		{Org: org, Kind: auth.Device, ID: "g:one"}:       false,
		{Org: org, Kind: auth.Gateway, ID: "g:two"}:      false,
		{Org: "zzzzzz", Kind: auth.Gateway, ID: "g:one"}: false,
	} {
		if got, err := w.Access.Exists(ctx, p); err != nil || got != want {
			t.Errorf("%v: %v, %v", p, got, err)
		}
	}
	if profile, err := w.Orgs.ProfileOf(ctx, org); err != nil || profile != records.ProfileIoT2 {
		t.Errorf("profile %q, %v", profile, err)
	}
	if _, err := w.Orgs.ProfileOf(ctx, "zzzzzz"); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("profile of nobody: %v", err)
	}
	for profile, want := range map[string]bool{records.ProfileIoT2: true, records.ProfileHome: false} {
		all, err := w.Orgs.OrgsWith(ctx, profile)
		if err != nil || slices.Contains(all, org) != want {
			t.Errorf("organisations with %s: %v, %v", profile, all, err)
		}
	}
}
