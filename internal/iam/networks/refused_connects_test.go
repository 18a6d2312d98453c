package networks_test

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
)

// Who proves who they are and is refused by a rule is counted, by hour and type.
func TestRefusedConnects(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	token := h.NewDevice(t, records.Device{Org: h.Org, Type: "t", ID: "counted"})
	connect := func(token secret.String) {
		t.Helper()
		c := iamtest.DeviceLogin(h.Org, "t:counted", token)
		c.Remote = netip.MustParseAddrPort("192.0.2.9:1")
		if _, err := h.Verifier.Verify(ctx, c); err == nil {
			t.Error("it is let in")
		}
	}
	report := func(ago, until time.Duration) string {
		t.Helper()
		now := h.Core().Now()
		all, err := h.Networks.RefusedConnects(ctx, h.Admin, h.Org, now.Add(-ago), now.Add(-until))
		iamtest.Check(t, err)
		return fmt.Sprint(all)
	}
	iamtest.Check(t, iamtest.Second(h.Networks.SetPolicies(ctx, h.Admin, h.Org, networks.Policies{Default: networks.PolicyCertificate})))
	connect(token)
	connect(token)
	connect(secret.New("wrong")) // whoever this is, the policy did not refuse it
	h.DB.Fail(errors.New("disk"))
	_, err := h.Networks.RefusedConnects(ctx, h.Admin, h.Org, h.Core().Now().Add(-time.Hour), h.Core().Now())
	iamtest.WantCode(t, err, errs.Unavailable)
	h.DB.Fail(nil)
	if got := report(time.Hour, 0); got != "[{t 2 0}]" {
		t.Errorf("at first %s", got)
	}
	h.Clock.Move(3 * time.Hour)
	iamtest.Check(t, iamtest.Second(h.Networks.SetNetwork(ctx, h.Admin, h.Org, networks.Network{Mode: networks.NetworkDeny, Ranges: []string{"192.0.2.0/24"}})))
	connect(token)
	login := iamtest.ApplicationLogin(h.Key, h.Token)
	login.Remote = netip.MustParseAddrPort("192.0.2.9:1")
	if _, err := h.Verifier.Verify(ctx, login); err == nil {
		t.Error("the application is let in")
	}
	if got := report(time.Hour, 0); got != "[{ 0 1} {t 0 1}]" {
		t.Errorf("later %s", got)
	}
	if got := report(5*time.Hour, 0); got != "[{ 0 1} {t 2 1}]" {
		t.Errorf("all %s", got)
	}
	if got := report(5*time.Hour, 2*time.Hour); got != "[{t 2 0}]" {
		t.Errorf("before %s", got)
	}
	h.Clock.Move(refusals.RefusedConnectsKept + time.Hour)
	connect(token)
	if got := report(refusals.RefusedConnectsKept+10*time.Hour, 0); got != "[{t 0 1}]" {
		t.Errorf("after 90 days %s", got)
	}
	now := h.Core().Now()
	_, err = h.Networks.RefusedConnects(ctx, h.Member, h.Org, now, now.Add(time.Hour))
	iamtest.WantCode(t, err, errs.Denied)
	_, err = h.Networks.RefusedConnects(ctx, h.Admin, h.Org, now, now)
	iamtest.WantCode(t, err, errs.Invalid)
}
