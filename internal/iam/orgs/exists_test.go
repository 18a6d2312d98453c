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
	if settings, err := w.Orgs.TopicsOf(ctx, org); err != nil || settings != (records.TopicSettings{Watson: true}) {
		t.Errorf("settings %+v, %v", settings, err)
	}
	if _, err := w.Orgs.TopicsOf(ctx, "zzzzzz"); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("settings of nobody: %v", err)
	}
	if all, err := w.Orgs.WatsonOrgs(ctx); err != nil || !slices.Contains(all, org) {
		t.Errorf("organisations with Watson's conventions: %v, %v", all, err)
	}
	if all, err := w.Orgs.Homes(ctx); err != nil || slices.Contains(all, org) {
		t.Errorf("homes: %v, %v", all, err)
	}
}
