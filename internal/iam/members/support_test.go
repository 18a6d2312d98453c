package members_test

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// The operator looks in by the organisation's leave, for a while, changes nothing,
// and sees no messages unless the leave says so.
func TestSupport(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	iamtest.Check(t, h.Exec(t, `INSERT INTO person (id, name, admin, created_at) VALUES ('operator', 'Olga', TRUE, 1)`))
	operator := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "operator"}, Admin: true}
	look := func() error {
		return iamtest.Third(h.Devices.Devices(ctx, operator, h.Org, devices.DeviceFilter{}, iam.Page{}))
	}
	ask := func(messages bool) members.Support {
		t.Helper()
		s, err := h.Members.AskSupport(ctx, operator, h.Org, "ticket 7", time.Hour, messages)
		iamtest.Check(t, err)
		return s
	}
	iamtest.WantCode(t, look(), errs.Denied)
	s := ask(true)
	if s.Name != "Olga" || s.State(h.Core().Now()) != "asked" {
		t.Errorf("%+v", s)
	}
	iamtest.WantCode(t, look(), errs.Denied) // asking is not having
	iamtest.WantCode(t, iamtest.Second(h.Members.GrantSupport(ctx, operator, h.Org, s.ID, false)), errs.Denied)
	iamtest.WantCode(t, iamtest.Second(h.Members.GrantSupport(ctx, h.Member, h.Org, s.ID, false)), errs.Denied)
	s, err := h.Members.GrantSupport(ctx, h.Admin, h.Org, s.ID, false) // less than was asked for
	if iamtest.Check(t, err); s.State(h.Core().Now()) != "open" || s.Messages {
		t.Errorf("%+v", s)
	}
	iamtest.Check(t, look())
	iamtest.WantCode(t, iamtest.Second(h.Access.Receivable(ctx, operator, h.Org)), errs.Denied)
	for name, err := range map[string]error{
		"change":   h.Devices.SetDeviceDisabled(ctx, operator, h.Org, "t", "d", true),
		"key":      iamtest.Second(h.CreateApplicationRights(ctx, operator, records.Application{Org: h.Org, Role: rbac.Reader})),
		"invite":   iamtest.Third(h.People.Invite(ctx, operator, people.Invitation{Org: h.Org, Email: "o@example.com"}, 0)),
		"lengthen": iamtest.Second(h.Members.GrantSupport(ctx, operator, h.Org, ask(true).ID, true)),
	} {
		t.Run(name, func(t *testing.T) { iamtest.WantCode(t, err, errs.Denied) })
	}
	open, err := h.Members.OpenSupport(ctx, h.Member, h.Org)
	if iamtest.Check(t, err); len(open) != 1 || open[0].ID != s.ID || open[0].Reason != "ticket 7" {
		t.Errorf("the organisation sees %+v", open)
	}
	iamtest.Check(t, h.Members.EndSupport(ctx, h.Admin, h.Org, s.ID))
	iamtest.WantCode(t, look(), errs.Denied)
	iamtest.WantCode(t, h.Members.EndSupport(ctx, h.Admin, h.Org, s.ID), errs.Conflict)
	iamtest.WantCode(t, iamtest.Second(h.Members.GrantSupport(ctx, h.Admin, h.Org, s.ID, false)), errs.Conflict)

	s = ask(true)
	iamtest.Check(t, iamtest.Second(h.Members.GrantSupport(ctx, h.Admin, h.Org, s.ID, true)))
	iamtest.Check(t, iamtest.Second(h.Access.Receivable(ctx, operator, h.Org)))
	h.Clock.Move(time.Hour)
	iamtest.WantCode(t, look(), errs.Denied)
	s = ask(false)
	iamtest.WantCode(t, iamtest.Second(h.Members.GrantSupport(ctx, h.Admin, h.Org, s.ID, true)), errs.Invalid) // more than was asked for
	iamtest.Check(t, iamtest.Second(h.Members.GrantSupport(ctx, h.Admin, h.Org, s.ID, false)))
	iamtest.Check(t, look())
	iamtest.Check(t, h.Exec(t, `UPDATE person SET admin = FALSE WHERE id = 'operator'`))
	iamtest.WantCode(t, iamtest.Third(h.Devices.Devices(ctx, iam.Actor{Principal: operator.Principal}, h.Org, devices.DeviceFilter{}, iam.Page{})), errs.NotFound)
	iamtest.Check(t, h.Exec(t, `UPDATE person SET admin = TRUE WHERE id = 'operator'`))
	iamtest.Check(t, h.Members.EndSupport(ctx, operator, h.Org, s.ID)) // they may go by themselves
	all, err := h.Members.Supports(ctx, operator, h.Org)
	if iamtest.Check(t, err); len(all) < 3 {
		t.Errorf("%+v", all)
	}
	acts := strings.Join(h.Records(t), " ")
	for _, want := range []string{"support.ask", "support.grant", "support.end"} {
		if !strings.Contains(acts, want) {
			t.Errorf("%s is not on the record", want)
		}
	}
}

func TestSupportRefused(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	other := h.NewOrg(t, records.ProfileIoT2)
	s, err := h.Members.AskSupport(ctx, h.Admin, h.Org, "x", time.Hour, false)
	iamtest.Check(t, err)
	ask := func(a iam.Actor, org auth.OrgID, reason string, life time.Duration) error {
		_, err := h.Members.AskSupport(ctx, a, org, reason, life, false)
		return err
	}
	for name, tc := range map[string]struct {
		err  error
		code errs.Code
	}{
		"not an administrator": {ask(h.Member, h.Org, "x", time.Hour), errs.Denied},
		"an API key":           {ask(h.Actor(), h.Org, "x", time.Hour), errs.Denied},
		"the system":           {ask(iamtest.SystemActor("x"), h.Org, "x", time.Hour), errs.Denied},
		"no reason":            {ask(h.Admin, h.Org, " ", time.Hour), errs.Invalid},
		"too short":            {ask(h.Admin, h.Org, "x", time.Second), errs.Invalid},
		"too long":             {ask(h.Admin, h.Org, "x", 1000*time.Hour), errs.Invalid},
		"no organisation":      {ask(h.Admin, "nope00", "x", time.Hour), errs.NotFound},
		"to oneself":           {iamtest.Second(h.Members.GrantSupport(ctx, h.Admin, h.Org, s.ID, false)), errs.Denied},
		"another's":            {iamtest.Second(h.Members.GrantSupport(ctx, h.Admin, other, s.ID, false)), errs.NotFound},
		"unknown":              {h.Members.EndSupport(ctx, h.Admin, h.Org, "x"), errs.NotFound},
		"ended by a member":    {h.Members.EndSupport(ctx, h.Member, h.Org, s.ID), errs.Denied},
		"listed by a stranger": {iamtest.Second(h.Members.Supports(ctx, h.NewPerson(t, "stranger"), h.Org)), errs.NotFound},
	} {
		t.Run(name, func(t *testing.T) { iamtest.WantCode(t, tc.err, tc.code) })
	}
}
