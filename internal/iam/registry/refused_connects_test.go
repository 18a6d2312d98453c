package registry

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
)

// Who proves who they are and is refused by a rule is counted, by hour and type.
func TestRefusedConnects(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	token := h.newDevice(t, records.Device{Org: h.org, Type: "t", ID: "counted"})
	connect := func(token secret.String) {
		t.Helper()
		c := deviceLogin(h.org, "t:counted", token)
		c.Remote = netip.MustParseAddrPort("192.0.2.9:1")
		if _, err := h.Verifier.Verify(ctx, c); err == nil {
			t.Error("it is let in")
		}
	}
	report := func(ago, until time.Duration) string {
		t.Helper()
		now := h.core.Now()
		all, err := h.Networks.RefusedConnects(ctx, h.admin, h.org, now.Add(-ago), now.Add(-until))
		check(t, err)
		return fmt.Sprint(all)
	}
	check(t, second(h.Networks.SetPolicies(ctx, h.admin, h.org, networks.Policies{Default: networks.PolicyCertificate})))
	connect(token)
	connect(token)
	connect(secret.New("wrong")) // whoever this is, the policy did not refuse it
	h.db.fail(errors.New("disk"))
	_, err := h.Networks.RefusedConnects(ctx, h.admin, h.org, h.core.Now().Add(-time.Hour), h.core.Now())
	wantCode(t, err, errs.Unavailable)
	h.db.fail(nil)
	if got := report(time.Hour, 0); got != "[{t 2 0}]" {
		t.Errorf("at first %s", got)
	}
	h.clock.move(3 * time.Hour)
	check(t, second(h.Networks.SetNetwork(ctx, h.admin, h.org, networks.Network{Mode: networks.NetworkDeny, Ranges: []string{"192.0.2.0/24"}})))
	connect(token)
	login := applicationLogin(h.key, h.token)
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
	h.clock.move(refusals.RefusedConnectsKept + time.Hour)
	connect(token)
	if got := report(refusals.RefusedConnectsKept+10*time.Hour, 0); got != "[{t 0 1}]" {
		t.Errorf("after 90 days %s", got)
	}
	now := h.core.Now()
	_, err = h.Networks.RefusedConnects(ctx, h.member, h.org, now, now.Add(time.Hour))
	wantCode(t, err, errs.Denied)
	_, err = h.Networks.RefusedConnects(ctx, h.admin, h.org, now, now)
	wantCode(t, err, errs.Invalid)
}
