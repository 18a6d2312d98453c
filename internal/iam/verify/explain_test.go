package verify_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// An explanation names the rule that decides at MQTT.
func TestExplain(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	iamtest.Check(t, s.Users.SetOrgRules(ctx, s.Admin, s.Plain, []records.Rule{{Action: "receive", Filter: "news/#"}, {Action: "publish", Filter: "all/%u"}}))
	iamtest.Check(t, s.Users.SetUserRules(ctx, s.Admin, s.Plain, "ann", []records.Rule{{Action: "receive", Filter: "news/secret", Deny: true}, {Action: "publish", Filter: "by/%c/x"}}))
	for _, tt := range []struct {
		org                 auth.OrgID
		who, client, action string
		topic               string
		allowed             bool
		says                string
	}{
		{s.IoT, "device:t:d", "", "publish", "iot-2/evt/e/fmt/json", true, "every device"},
		{s.IoT, "device:t:d", "", "publish", "iot-2/type/t/id/behind/evt/e/fmt/json", false, "no rule"},
		{s.IoT, "device:t:d", "", "receive", "iot-2/type/t/id/d/cmd/c/fmt/json", true, "every device"},
		{s.IoT, "device:t:d", "", "receive", "iot-2/type/t/id/behind/cmd/c/fmt/json", false, "no rule"},
		{s.IoT, "gateway:g:g", "", "publish", "iot-2/type/t/id/behind/evt/e/fmt/json", true, "t:behind attached to it"},
		{s.IoT, "gateway:g:g", "", "receive", "iot-2/type/g/id/g/notify", true, "for itself"},
		{s.IoT, "gateway:g:g", "", "publish", "iot-2/type/t/id/d/evt/e/fmt/json", false, "no rule"},
		{s.IoT, "application:" + s.Application.Key, "", "publish", "iot-2/type/t/id/d/cmd/c/fmt/json", true, "command:publish"},
		{s.IoT, "application:" + s.Application.Key, "", "subscribe", "iot-2/type/+/id/+/mon", true, "monitor:receive"},
		{s.IoT, "person:" + s.Person, "", "receive", "iot-2/type/t/id/d/evt/e/fmt/json", true, "event:receive"},
		{s.Plain, "user:ann", "", "receive", "news/today", true, "rule 1 for every user of the organisation: allow receive news/#"},
		{s.Plain, "user:ann", "", "receive", "news/secret", false, "rule 1 of the user: deny receive news/secret"},
		{s.Plain, "user:ann", "", "publish", "all/ann", true, "rule 2 for every user"},
		{s.Plain, "user:ann", "", "publish", "all/bob", false, "no rule"},
		{s.Plain, "user:ann", "", "publish", "by/ann/x", true, "rule 2 of the user"},
		{s.Plain, "user:ann", "stolen", "publish", "by/stolen/x", false, "no rule"},
	} {
		who, err := records.ParseWho(tt.who)
		iamtest.Check(t, err)
		action := map[string]auth.Action{"publish": auth.Publish, "subscribe": auth.Subscribe, "receive": auth.Receive}[tt.action]
		e, err := s.Verifier.Explain(ctx, s.Admin, verify.Question{Org: tt.org, Who: who, Client: tt.client, Action: action, Topic: tt.topic})
		iamtest.Check(t, err)
		if e.Allowed != tt.allowed || !strings.Contains(e.Reason, tt.says) || e.Topic == "" {
			t.Errorf("%s %s %q: %+v", tt.who, tt.action, tt.topic, e)
		}
	}
	iamtest.Check(t, s.Devices.SetDeviceDisabled(ctx, s.Admin, s.IoT, "t", "d", true))
	e, err := s.Verifier.Explain(ctx, s.Admin, verify.Question{Org: s.IoT, Who: auth.Principal{Kind: auth.Device, ID: "t:d"}, Topic: "iot-2/evt/e/fmt/json"})
	if iamtest.Check(t, err); e.Allowed || !strings.Contains(e.Reason, "disabled") {
		t.Errorf("%+v", e)
	}
}

// Nobody learns anything of another organisation, and no more than they may.
func TestExplainIsForWhoMay(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	device := auth.Principal{Kind: auth.Device, ID: "t:d"}
	ask := func(a iam.Actor, org auth.OrgID, who auth.Principal) error {
		_, err := s.Verifier.Explain(ctx, a, verify.Question{Org: org, Who: who, Topic: "a"})
		return err
	}
	s.NewPerson(t, "reader")
	reader := s.Join(t, s.IoT, "reader", rbac.Reader)
	other, _ := s.NewApplication(t, s.Twin)
	foreign := iam.Actor{Principal: other.Principal()}
	iamtest.WantCode(t, ask(reader, s.IoT, device), errs.Denied)
	iamtest.WantCode(t, ask(foreign, s.IoT, device), errs.NotFound)
	iamtest.WantCode(t, ask(s.Admin, s.IoT, auth.Principal{Kind: auth.Device, ID: "t:nobody"}), errs.NotFound)
	iamtest.WantCode(t, ask(s.Admin, s.IoT, auth.Principal{Kind: auth.Person, ID: "nobody"}), errs.NotFound)
	iamtest.WantCode(t, ask(s.Admin, s.IoT, other.Principal()), errs.NotFound) // the organisation of who is not believed
	for _, bad := range []string{"", "device", "device:", "system:x", "any:", "t:d"} {
		if _, err := records.ParseWho(bad); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%q: %v", bad, err)
		}
	}
	for _, bad := range []string{"", "a/#", "a\x00"} {
		_, err := s.Verifier.Explain(ctx, s.Admin, verify.Question{Org: s.IoT, Who: device, Topic: bad})
		iamtest.WantCode(t, err, errs.Invalid)
		iamtest.WantCode(t, iamtest.Third(s.Verifier.Readers(ctx, s.Admin, s.IoT, bad, iam.Page{})), errs.Invalid)
	}
	iamtest.WantCode(t, iamtest.Third(s.Verifier.Readers(ctx, reader, s.IoT, "a", iam.Page{})), errs.Denied)
	iamtest.WantCode(t, iamtest.Third(s.Verifier.Readers(ctx, foreign, s.IoT, "a", iam.Page{})), errs.NotFound)

	// The number of a refusal is of use to the organisation alone.
	_, err := s.Verifier.Verify(ctx, iamtest.DeviceLogin(s.IoT, "t:d", tokens.NewToken()))
	iamtest.WantCode(t, err, errs.Unauthenticated)
	msg := errs.Message(err)
	id := strings.TrimSuffix(msg[strings.LastIndex(msg, " ")+1:], ")")
	r, err := s.Verifier.Refused(ctx, s.Admin, s.IoT, id)
	if iamtest.Check(t, err); r.Reason != "wrong token" || r.Principal != "device:"+string(s.IoT)+":t:d" {
		t.Errorf("%+v", r)
	}
	iamtest.WantCode(t, iamtest.Second(s.Verifier.Refused(ctx, s.Admin, s.Twin, id)), errs.NotFound)
	iamtest.WantCode(t, iamtest.Second(s.Verifier.Refused(ctx, foreign, s.IoT, id)), errs.NotFound)
	iamtest.WantCode(t, iamtest.Second(s.Verifier.Refused(ctx, reader, s.IoT, id)), errs.Denied)
	iamtest.WantCode(t, iamtest.Second(s.Verifier.RefusedLately(ctx, reader, s.IoT, auth.Principal{})), errs.Denied)
	// It does not tell that the device is gone.
	iamtest.Check(t, s.Devices.DeleteDevice(ctx, s.Admin, s.IoT, "t", "d"))
	_, err = s.Verifier.Verify(ctx, iamtest.DeviceLogin(s.IoT, "t:d", tokens.NewToken()))
	if errs.Message(err) != msg {
		t.Errorf("%q, and before %q", errs.Message(err), msg)
	}
	if r, err := s.Verifier.Refused(ctx, s.Admin, s.IoT, id); err != nil || r.Reason != "no client has this name" || r.Count != 2 {
		t.Errorf("%+v %v", r, err)
	}
}

// All who may receive a topic are listed, on however many pages, and nobody else.
func TestReadersInBulk(t *testing.T) {
	testtier.Mark(t, testtier.NoRace, testtier.Slow)
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org := w.NewOrg(t, records.ProfilePlain)
	iamtest.Check(t, w.Users.SetOrgRules(ctx, w.Admin, org, []records.Rule{{Action: "receive", Filter: "u/%u"}}))
	const n = verify.ReadersPerPage + 50
	for i := range n {
		rules := []records.Rule{}
		if i%100 == 0 {
			rules = []records.Rule{{Action: "receive", Filter: "a"}}
		}
		_, _, err := w.Users.CreateUser(ctx, w.Admin, records.User{Org: org, Name: fmt.Sprintf("u%04d", i), Rules: rules})
		iamtest.Check(t, err)
	}
	found := map[string]bool{}
	var p iam.Page
	pages := 0
	for {
		all, next, err := w.Verifier.Readers(ctx, w.Admin, org, "a", p)
		iamtest.Check(t, err)
		for _, r := range all {
			if found[r.Who.String()] {
				t.Errorf("%v twice", r.Who)
			}
			found[r.Who.String()] = true
		}
		if pages++; next == "" {
			break
		}
		p.After = next
	}
	want := (n-1)/100 + 1 + 1 // and the owner
	if len(found) != want || pages < 2 {
		t.Errorf("%d readers on %d pages, want %d", len(found), pages, want)
	}
	all, _, err := w.Verifier.Readers(ctx, w.Admin, org, "u/u0007", iam.Page{})
	if iamtest.Check(t, err); len(all) != 1 || all[0].Who.ID != "u0007" || !strings.Contains(all[0].Source, "for every user") {
		t.Errorf("%+v", all)
	}
}
