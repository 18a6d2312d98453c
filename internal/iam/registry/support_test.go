package registry

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// The operator looks in by the organisation's leave, for a while, changes nothing,
// and sees no messages unless the leave says so.
func TestSupport(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	check(t, h.exec(t, `INSERT INTO person (id, name, admin, created_at) VALUES ('operator', 'Olga', TRUE, 1)`))
	operator := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "operator"}, Admin: true}
	look := func() error {
		return third(h.Devices.Devices(ctx, operator, h.org, devices.DeviceFilter{}, iam.Page{}))
	}
	ask := func(messages bool) members.Support {
		t.Helper()
		s, err := h.Members.AskSupport(ctx, operator, h.org, "ticket 7", time.Hour, messages)
		check(t, err)
		return s
	}
	wantCode(t, look(), errs.Denied)
	s := ask(true)
	if s.Name != "Olga" || s.State(h.core.Now()) != "asked" {
		t.Errorf("%+v", s)
	}
	wantCode(t, look(), errs.Denied) // asking is not having
	wantCode(t, second(h.Members.GrantSupport(ctx, operator, h.org, s.ID, false)), errs.Denied)
	wantCode(t, second(h.Members.GrantSupport(ctx, h.member, h.org, s.ID, false)), errs.Denied)
	s, err := h.Members.GrantSupport(ctx, h.admin, h.org, s.ID, false) // less than was asked for
	if check(t, err); s.State(h.core.Now()) != "open" || s.Messages {
		t.Errorf("%+v", s)
	}
	check(t, look())
	wantCode(t, second(h.Access.Receivable(ctx, operator, h.org)), errs.Denied)
	for name, err := range map[string]error{
		"change":   h.Devices.SetDeviceDisabled(ctx, operator, h.org, "t", "d", true),
		"key":      second(h.CreateApplicationRights(ctx, operator, records.Application{Org: h.org, Role: rbac.Reader})),
		"invite":   third(h.People.Invite(ctx, operator, people.Invitation{Org: h.org, Email: "o@example.com"}, 0)),
		"lengthen": second(h.Members.GrantSupport(ctx, operator, h.org, ask(true).ID, true)),
	} {
		t.Run(name, func(t *testing.T) { wantCode(t, err, errs.Denied) })
	}
	open, err := h.Members.OpenSupport(ctx, h.member, h.org)
	if check(t, err); len(open) != 1 || open[0].ID != s.ID || open[0].Reason != "ticket 7" {
		t.Errorf("the organisation sees %+v", open)
	}
	check(t, h.Members.EndSupport(ctx, h.admin, h.org, s.ID))
	wantCode(t, look(), errs.Denied)
	wantCode(t, h.Members.EndSupport(ctx, h.admin, h.org, s.ID), errs.Conflict)
	wantCode(t, second(h.Members.GrantSupport(ctx, h.admin, h.org, s.ID, false)), errs.Conflict)

	s = ask(true)
	check(t, second(h.Members.GrantSupport(ctx, h.admin, h.org, s.ID, true)))
	check(t, second(h.Access.Receivable(ctx, operator, h.org)))
	h.clock.move(time.Hour)
	wantCode(t, look(), errs.Denied)
	s = ask(false)
	wantCode(t, second(h.Members.GrantSupport(ctx, h.admin, h.org, s.ID, true)), errs.Invalid) // more than was asked for
	check(t, second(h.Members.GrantSupport(ctx, h.admin, h.org, s.ID, false)))
	check(t, look())
	check(t, h.exec(t, `UPDATE person SET admin = FALSE WHERE id = 'operator'`))
	wantCode(t, third(h.Devices.Devices(ctx, iam.Actor{Principal: operator.Principal}, h.org, devices.DeviceFilter{}, iam.Page{})), errs.NotFound)
	check(t, h.exec(t, `UPDATE person SET admin = TRUE WHERE id = 'operator'`))
	check(t, h.Members.EndSupport(ctx, operator, h.org, s.ID)) // they may go by themselves
	all, err := h.Members.Supports(ctx, operator, h.org)
	if check(t, err); len(all) < 3 {
		t.Errorf("%+v", all)
	}
	acts := strings.Join(h.records(t), " ")
	for _, want := range []string{"support.ask", "support.grant", "support.end"} {
		if !strings.Contains(acts, want) {
			t.Errorf("%s is not on the record", want)
		}
	}
}

func TestSupportRefused(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	other := h.newOrg(t, records.ProfileIoT2)
	s, err := h.Members.AskSupport(ctx, h.admin, h.org, "x", time.Hour, false)
	check(t, err)
	ask := func(a iam.Actor, org auth.OrgID, reason string, life time.Duration) error {
		_, err := h.Members.AskSupport(ctx, a, org, reason, life, false)
		return err
	}
	for name, tc := range map[string]struct {
		err  error
		code errs.Code
	}{
		"not an administrator": {ask(h.member, h.org, "x", time.Hour), errs.Denied},
		"an API key":           {ask(h.actor(), h.org, "x", time.Hour), errs.Denied},
		"the system":           {ask(systemActor("x"), h.org, "x", time.Hour), errs.Denied},
		"no reason":            {ask(h.admin, h.org, " ", time.Hour), errs.Invalid},
		"too short":            {ask(h.admin, h.org, "x", time.Second), errs.Invalid},
		"too long":             {ask(h.admin, h.org, "x", 1000*time.Hour), errs.Invalid},
		"no organisation":      {ask(h.admin, "nope00", "x", time.Hour), errs.NotFound},
		"to oneself":           {second(h.Members.GrantSupport(ctx, h.admin, h.org, s.ID, false)), errs.Denied},
		"another's":            {second(h.Members.GrantSupport(ctx, h.admin, other, s.ID, false)), errs.NotFound},
		"unknown":              {h.Members.EndSupport(ctx, h.admin, h.org, "x"), errs.NotFound},
		"ended by a member":    {h.Members.EndSupport(ctx, h.member, h.org, s.ID), errs.Denied},
		"listed by a stranger": {second(h.Members.Supports(ctx, h.newPerson(t, "stranger"), h.org)), errs.NotFound},
	} {
		t.Run(name, func(t *testing.T) { wantCode(t, tc.err, tc.code) })
	}
}
