package orgs_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

// Who reads which part of the record is decided by MayReadAudit alone.
func TestMayReadAudit(t *testing.T) {
	h := iamtest.NewHeld(t)
	h.NewPerson(t, "auditor")
	h.NewPerson(t, "stranger")
	h.NewPerson(t, "limited")
	auditor := h.Join(t, h.Org, "auditor", "auditor")
	limited := h.Join(t, h.Org, "limited", "auditor")
	yes, hall := true, []string{"hall"}
	_, err := h.Members.SetMember(t.Context(), h.Admin, h.Org, "limited", members.MemberChange{Limited: &yes, Groups: &hall})
	iamtest.Check(t, err)
	key, _, err := h.Applications.CreateApplication(t.Context(), h.Admin, records.Application{Org: h.Org, Role: "auditor"})
	iamtest.Check(t, err)
	reader := iam.Actor{Principal: key.Principal()}
	other := h.NewOrg(t, records.ProfileIoT2)
	gone := h.NewOrg(t, records.ProfileIoT2)
	iamtest.Check(t, h.Orgs.DeleteOrg(t.Context(), h.Admin, gone))
	iamtest.Check(t, h.Exec(t, `INSERT INTO person (id, name, admin, created_at) VALUES ('operator', 'Olga', TRUE, 1), ('let in', 'Lea', TRUE, 1)`))
	operator := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "operator"}, Admin: true}
	letIn := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "let in"}, Admin: true}
	leave, err := h.Members.AskSupport(t.Context(), letIn, h.Org, "ticket 7", time.Hour, false)
	iamtest.Check(t, err)
	iamtest.Check(t, iamtest.Second(h.Members.GrantSupport(t.Context(), h.Admin, h.Org, leave.ID, false)))
	person := func(id string) iam.Actor { return iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: id}} }
	own := audit.Scope{Org: h.Org}
	for name, tc := range map[string]struct {
		a    iam.Actor
		org  auth.OrgID
		want audit.Scope // none: refused, as code says
		code errs.Code
	}{
		"the server itself, all":   {iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "x"}, Admin: true}, "", audit.Scope{All: true}, 0},
		"administrator, all":       {operator, "", audit.Scope{All: true, Operation: true}, 0},
		"administrator, one":       {operator, h.Org, audit.Scope{Org: h.Org, Operation: true}, 0},
		"administrator, by leave":  {letIn, h.Org, own, 0},
		"administrator, none":      {operator, "zzzzzz", audit.Scope{Org: "zzzzzz", Operation: true}, 0},
		"administrator, a deleted": {operator, gone, audit.Scope{Org: gone, Operation: true}, 0},
		"auditor":                  {auditor, h.Org, own, 0},
		"auditor, all":             {auditor, "", audit.Scope{}, errs.Denied},
		"auditor, another":         {auditor, other, audit.Scope{}, errs.NotFound},
		"auditor, a deleted":       {auditor, gone, audit.Scope{}, errs.NotFound},
		"auditor of some devices":  {limited, h.Org, audit.Scope{}, errs.Denied},
		"other member":             {h.Member, h.Org, audit.Scope{}, errs.Denied},
		"stranger":                 {person("stranger"), h.Org, audit.Scope{}, errs.NotFound},
		"stranger, all":            {person("stranger"), "", audit.Scope{}, errs.Denied},
		"key, all it may":          {reader, "", own, 0},
		"key, its own":             {reader, h.Org, own, 0},
		"key, another":             {reader, other, audit.Scope{}, errs.NotFound},
		"key that may not":         {h.Actor(), "", audit.Scope{}, errs.Denied},
		"device":                   {iam.Actor{Principal: auth.Principal{Org: h.Org, Kind: auth.Device, ID: "t:d"}}, "", audit.Scope{}, errs.NotFound},
		"nobody":                   {iam.Actor{}, "", audit.Scope{}, errs.Denied},
		"nobody, one":              {iam.Actor{}, h.Org, audit.Scope{}, errs.NotFound},
	} {
		got, err := h.Orgs.MayReadAudit(t.Context(), tc.a, tc.org)
		if got != tc.want || (err == nil) != (tc.want != audit.Scope{}) || err != nil && errs.CodeOf(err) != tc.code {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func TestAuditDays(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	get := func() string {
		days, err := h.Orgs.AuditDays(ctx, h.Admin)
		iamtest.Check(t, err)
		if days == nil {
			return "none"
		}
		return strconv.Itoa(*days)
	}
	set := func(days int) error { return h.Orgs.SetAuditDays(ctx, h.Admin, &days) }
	if got := get(); got != "none" {
		t.Errorf("at first %s", got)
	}
	iamtest.Check(t, set(90))
	if got := get(); got != "90" {
		t.Errorf("set 90, got %s", got)
	}
	for _, days := range []int{-1, 1, audit.MinDays - 1, audit.MaxDays + 1} {
		iamtest.WantCode(t, set(days), errs.Invalid)
	}
	iamtest.Check(t, set(0))
	if got := get(); got != "0" {
		t.Errorf("set 0, got %s", got)
	}
	iamtest.Check(t, h.Orgs.SetAuditDays(ctx, h.Admin, nil))
	if got := get(); got != "none" {
		t.Errorf("unset, got %s", got)
	}
	for _, a := range []iam.Actor{h.Member, h.Actor(), {}} {
		_, err := h.Orgs.AuditDays(ctx, a)
		iamtest.WantCode(t, err, errs.Denied)
		iamtest.WantCode(t, h.Orgs.SetAuditDays(ctx, a, nil), errs.Denied)
	}
}
