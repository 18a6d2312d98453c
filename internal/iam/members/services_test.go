package members_test

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/leavers"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// The API keys of a service account outlive whoever made them, and end with it.
func TestServiceKeysOutliveTheirMaker(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	h.NewPerson(t, "eve")
	eve := h.Join(t, h.Org, "eve", "manager")
	s, err := h.Members.PutService(ctx, eve, records.Service{Org: h.Org, ID: "ci", Role: "PD_DEVELOPER_USER", Description: "deploys"})
	iamtest.Check(t, err)
	make := func(p records.Application) (records.Application, secret.String) {
		t.Helper()
		p.Org, p.Maker = h.Org, auth.Principal{Kind: auth.Service, ID: "ci"}
		made, token, err := h.Applications.CreateApplication(ctx, eve, p)
		iamtest.Check(t, err)
		return made, token
	}
	first, token := make(records.Application{Name: "runner"})
	other, otherToken := make(records.Application{Role: "PD_STANDARD_APP", Permissions: []string{"device:read"}, Expires: h.Core().Now().Add(time.Hour)})
	if first.Role != s.Role || first.Maker != s.Principal() || other.Role != "PD_STANDARD_APP" {
		t.Fatalf("%+v %+v", first, other)
	}
	below, belowToken, err := h.Applications.CreateApplication(ctx, iam.Actor{Principal: first.Principal()}, records.Application{Org: h.Org})
	iamtest.Check(t, err)
	good := func(what string, p records.Application, token secret.String, want bool) {
		t.Helper()
		_, api := h.Verifier.ApplicationActor(ctx, p.Key, token, "192.0.2.1:1")
		if (api == nil) != want {
			t.Errorf("%s: %s at the API: %v, want it in: %v", what, p.Key, api, want)
		}
		if len(p.Permissions) > 0 {
			return
		}
		if _, err := h.Verifier.Verify(ctx, iamtest.ApplicationLogin(p, token)); (err == nil) != want {
			t.Errorf("%s: %s: %v, want it in: %v", what, p.Key, err, want)
		}
	}
	all := func(what string, want bool) {
		t.Helper()
		good(what, first, token, want)
		good(what, other, otherToken, want)
		good(what, below, belowToken, want)
	}
	all("made", true)
	g, err := h.Verifier.Verify(ctx, iamtest.ApplicationLogin(first, token))
	iamtest.Check(t, err)
	keepAll := leavers.Choices{Default: leavers.Choice{Action: leavers.HandOver, KeepToken: true}}
	iamtest.Check(t, iamtest.Second(h.Leavers.Remove(ctx, h.Admin, h.Org, "eve", keepAll)))
	all("its maker left", true)
	_, err = h.Verifier.Renew(ctx, g.Ref())
	iamtest.Check(t, err)
	iamtest.Check(t, h.Members.SetServiceDisabled(ctx, h.Admin, h.Org, "ci", true))
	all("disabled", false)
	iamtest.WantCode(t, iamtest.Second(h.Verifier.Renew(ctx, g.Ref())), errs.Unauthenticated)
	iamtest.Check(t, h.Members.SetServiceDisabled(ctx, h.Admin, h.Org, "ci", false))
	all("enabled", true)
	reader := h.Core().Feed.Subscribe()
	defer h.Core().Feed.Unsubscribe(reader)
	lock, err := h.Locks.CreateLock(ctx, h.Admin, records.Lock{Org: h.Org, Kind: records.LockPrincipal, Target: "service:ci", Reason: "its runner was broken into"})
	iamtest.Check(t, err)
	all("locked", false)
	heard := map[string]bool{}
	for len(reader.C) > 0 {
		heard[(<-reader.C).ID] = true
	}
	if !heard[first.Key] || !heard[other.Key] || !heard[below.Key] {
		t.Errorf("a lock is told of %v", heard)
	}
	iamtest.Check(t, h.Locks.DeleteLock(ctx, h.Admin, h.Org, lock.ID))
	all("unlocked", true)
	// What it may do is what it was given, now.
	manage := func() error {
		return iamtest.Second(h.Devices.CreateDeviceType(ctx, iam.Actor{Principal: first.Principal()}, records.DeviceType{Org: h.Org, ID: "by-ci"}))
	}
	_, err = h.Members.PutService(ctx, h.Admin, records.Service{Org: h.Org, ID: "ci", Role: "PD_ANALYST_USER"})
	iamtest.Check(t, err)
	iamtest.WantCode(t, manage(), errs.Denied)
	_, err = h.Members.PutService(ctx, h.Admin, records.Service{Org: h.Org, ID: "ci", Role: "PD_DEVELOPER_USER"})
	iamtest.Check(t, err)
	iamtest.Check(t, manage())
	// Rights of one of its keys change; it stays one of the account's.
	iamtest.Check(t, h.Applications.SetApplicationRights(ctx, h.Admin, records.Application{Org: h.Org, Key: first.Key, Role: rbac.Owner}))
	p, err := h.Applications.Application(ctx, h.Admin, h.Org, first.Key)
	iamtest.Check(t, err)
	if p.Maker != s.Principal() {
		t.Errorf("%v stands behind it", p.Maker)
	}
	iamtest.WantCode(t, iamtest.Third(h.Members.Members(ctx, iam.Actor{Principal: first.Principal()}, h.Org, iam.Page{})), errs.Denied) // an owner within what the account has
	h.Clock.Move(time.Hour + time.Second)
	good("its end", other, otherToken, false)
	good("its end", first, token, true)
	e, err := h.Verifier.Explain(ctx, h.Admin, verify.Question{Org: h.Org, Who: first.Principal(), Action: auth.Publish, Topic: iamtest.EventOfD})
	iamtest.Check(t, err)
	if !e.Allowed || !strings.Contains(e.Source, `the service account "ci"`) {
		t.Errorf("%+v", e)
	}
	iamtest.WantCode(t, h.Members.DeleteService(ctx, h.Admin, h.Org, "ci"), errs.Conflict)
	for _, key := range []string{below.Key, first.Key, other.Key} {
		iamtest.Check(t, h.Applications.DeleteApplication(ctx, h.Admin, h.Org, key))
	}
	iamtest.Check(t, h.Members.DeleteService(ctx, h.Admin, h.Org, "ci"))
}

// Nobody gets by way of a service account what they do not have, and nobody who
// steals an API key leaves something behind.
func TestNobodyClimbsByAServiceAccount(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	h.NewPerson(t, "eve")
	eve := h.Join(t, h.Org, "eve", "manager")
	_, err := h.Members.PutService(ctx, eve, records.Service{Org: h.Org, ID: "king", Role: rbac.Owner})
	iamtest.WantCode(t, err, errs.Denied)
	_, err = h.Members.PutService(ctx, h.Admin, records.Service{Org: h.Org, ID: "king", Role: rbac.Owner})
	iamtest.Check(t, err)
	of := func(a iam.Actor, name string, p records.Application) error {
		p.Org, p.Maker = h.Org, auth.Principal{Kind: auth.Service, ID: name}
		return iamtest.Third(h.Applications.CreateApplication(ctx, a, p))
	}
	iamtest.WantCode(t, of(eve, "king", records.Application{}), errs.Denied)
	iamtest.WantCode(t, of(h.Member, "king", records.Application{Role: rbac.Owner}), errs.Denied)
	iamtest.Check(t, of(eve, "king", records.Application{Role: "member"})) // no more than Eve has
	iamtest.WantCode(t, iamtest.Second(h.Members.PutService(ctx, eve, records.Service{Org: h.Org, ID: "king", Role: "member"})), errs.Denied)
	iamtest.Check(t, h.Members.SetServiceDisabled(ctx, eve, h.Org, "king", true)) // in an emergency nothing is in the way
	iamtest.WantCode(t, h.Members.SetServiceDisabled(ctx, eve, h.Org, "king", false), errs.Denied)
	lock, err := h.Locks.CreateLock(ctx, eve, records.Lock{Org: h.Org, Kind: records.LockPrincipal, Target: "service:king", Reason: "x"})
	iamtest.Check(t, err)
	iamtest.WantCode(t, h.Locks.DeleteLock(ctx, eve, h.Org, lock.ID), errs.Denied)
	owner, _, err := h.Applications.CreateApplication(ctx, h.Admin, records.Application{Org: h.Org, Role: rbac.Owner})
	iamtest.Check(t, err)
	key := iam.Actor{Principal: owner.Principal()}
	iamtest.WantCode(t, iamtest.Second(h.Members.PutService(ctx, key, records.Service{Org: h.Org, ID: "left-behind", Role: "member"})), errs.Denied)
	iamtest.WantCode(t, of(key, "king", records.Application{Role: "member"}), errs.Denied)
	for name, x := range map[string]struct {
		err  error
		code errs.Code
	}{
		"unknown":   {of(h.Admin, "nope", records.Application{}), errs.NotFound},
		"groups":    {of(h.Admin, "king", records.Application{Limited: true}), errs.Invalid},
		"end":       {of(h.Admin, "king", records.Application{Expires: h.Core().Now()}), errs.Invalid},
		"name":      {iamtest.Second(h.Members.PutService(ctx, h.Admin, records.Service{Org: h.Org, ID: "a b", Role: "member"})), errs.Invalid},
		"role":      {iamtest.Second(h.Members.PutService(ctx, h.Admin, records.Service{Org: h.Org, ID: "x", Role: "nope"})), errs.NotFound},
		"disable":   {h.Members.SetServiceDisabled(ctx, h.Admin, h.Org, "nope", true), errs.NotFound},
		"delete":    {h.Members.DeleteService(ctx, h.Admin, h.Org, "nope"), errs.NotFound},
		"stranger":  {iamtest.Second(h.Members.Services(ctx, iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "x"}}, h.Org)), errs.NotFound},
		"developer": {iamtest.Second(h.Members.Services(ctx, h.Member, h.Org)), errs.Denied},
	} {
		if x.err == nil || errs.CodeOf(x.err) != x.code {
			t.Errorf("%s: %v", name, x.err)
		}
	}
	// It is nobody who connects, or asks for anything.
	if _, err := h.Verifier.Verify(ctx, auth.Credentials{ClientID: "service:" + string(h.Org) + ":king"}); err == nil {
		t.Error("a service account is let in")
	}
	if _, err := h.Devices.Device(ctx, iam.Actor{Principal: auth.Principal{Org: h.Org, Kind: auth.Service, ID: "king"}}, h.Org, "t", "d"); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("%v", err)
	}
}
