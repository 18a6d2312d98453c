package limits_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// rateOf returns how many messages a second somebody may send who connects so.
func rateOf(t *testing.T, h *iamtest.Held, c auth.Credentials) (int64, error) {
	t.Helper()
	g, err := h.Verifier.Verify(t.Context(), c)
	if err != nil {
		return 0, err
	}
	l := g.Limits(quota.Defaults())
	return l.Get(quota.ClientMessageRate), nil
}

// What is set for a kind of clients holds for those of it whose type has nothing, now
// and later, and only below their organisation's.
func TestKindLimits(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	h.NewType(t, h.Org, "gw", records.ClassGateway)
	gateway := h.NewDevice(t, records.Device{Org: h.Org, Type: "gw", ID: "g", Class: records.ClassGateway})
	device := h.NewDevice(t, records.Device{Org: h.Org, Type: "t", ID: "limited"})
	rate := func() (of [3]int64) {
		t.Helper()
		for i, c := range []func() (int64, error){
			func() (int64, error) { return rateOf(t, h, iamtest.DeviceLogin(h.Org, "t:limited", device)) },
			func() (int64, error) {
				c := iamtest.DeviceLogin(h.Org, "gw:g", gateway)
				c.ClientID = "g" + c.ClientID[1:]
				return rateOf(t, h, c)
			},
			func() (int64, error) { return rateOf(t, h, iamtest.ApplicationLogin(h.Key, h.Token)) },
		} {
			var err error
			of[i], err = c()
			iamtest.Check(t, err)
		}
		return of
	}
	set := func(typ string, value any) {
		t.Helper()
		iamtest.Check(t, iamtest.Second(h.Limits.SetTypeLimits(ctx, h.Admin, h.Org, typ, map[string]any{"client.message_rate": value})))
	}
	base := quota.Defaults()
	most := base.Get(quota.ClientMessageRate)
	set("(devices)", 10)
	if got := rate(); got != [3]int64{10, most, most} {
		t.Errorf("devices: %v", got)
	}
	set("(applications)", 20)
	set("(gateways)", most+1) // no more than everybody has
	if got := rate(); got != [3]int64{10, most, 20} {
		t.Errorf("applications: %v", got)
	}
	set("t", 15) // its own
	if got := rate(); got[0] != 15 {
		t.Errorf("the type has its own: %v", got)
	}
	set("t", nil)
	iamtest.Check(t, iamtest.Second(h.Limits.PresetLimits(ctx, h.Admin, h.Org, "watson-standard")))
	if got := rate(); got != [3]int64{10, 100, 20} {
		t.Errorf("preset: %v", got)
	}
	l, err := h.Limits.TypeLimits(ctx, h.Admin, h.Org, "t")
	iamtest.Check(t, err)
	holds := l.Effective(base)
	if l.Type != (quota.Limits{}) || holds.Get(quota.ClientMessageRate) != 10 || holds.Get(quota.ClientInflight) != 10 || holds.Get(quota.OrgMessageRate) != 6000 {
		t.Errorf("shown: %+v", l)
	}
	iamtest.WantCode(t, iamtest.Second(h.Limits.PresetLimits(ctx, h.Admin, h.Org, "x")), errs.NotFound)
	iamtest.WantCode(t, iamtest.Second(h.Limits.PresetLimits(ctx, h.Member, h.Org, "watson-standard")), errs.Denied)
	iamtest.WantCode(t, iamtest.Second(h.Limits.SetTypeLimits(ctx, h.Admin, h.Org, "(devices)", map[string]any{"org.queue": 1000})), errs.Invalid)
	iamtest.WantCode(t, iamtest.Second(h.Limits.SetTypeLimits(ctx, h.Admin, h.Org, "(others)", map[string]any{"client.queue": 1000})), errs.NotFound)
	iamtest.WantCode(t, iamtest.Second(limits.ParseKind("others")), errs.NotFound)
}

// A new organisation has the server's limits, like that of the first start. Watson's apply on request.
func TestLimitsOfNewOrganisations(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	base := quota.Defaults()
	check := func(org auth.OrgID, want [4]int64) {
		t.Helper()
		var got [4]int64
		for i, kind := range []string{limits.OfDevices, limits.OfGateways, limits.OfApplications} {
			l, err := w.Limits.TypeLimits(ctx, w.Admin, org, kind)
			iamtest.Check(t, err)
			holds := l.Effective(base)
			got[i], got[3] = holds.Get(quota.ClientMessageRate), holds.Get(quota.OrgMessageRate)
			if queue := holds.Get(quota.ClientQueue); kind == limits.OfDevices && queue != base.Get(quota.ClientQueue) {
				t.Errorf("the queue of a device has %d messages: one that is away would end the connections of applications", queue)
			}
		}
		if got != want {
			t.Errorf("%v messages a second, want %v", got, want)
		}
	}
	for _, profile := range []string{records.ProfileIoT2, records.ProfilePlain, records.ProfileHome} {
		check(w.NewOrg(t, profile), [4]int64{50_000, 50_000, 50_000, 500_000})
	}
	org, token := w.Simple(t)
	iamtest.Check(t, iamtest.Second(w.Limits.PresetLimits(ctx, w.Admin, org, quota.WatsonStandard)))
	check(org, [4]int64{10, 100, 20, 6000})
	g, err := w.Verifier.Verify(ctx, iamtest.DeviceLogin(org, "t:d", token))
	iamtest.Check(t, err)
	if l := g.Limits(base); l.Get(quota.ClientMessageRate) != 10 || l.Get(quota.ClientInflight) != 10 {
		t.Errorf("its first device: %v", l.Map())
	}
	iamtest.Check(t, iamtest.Second(w.Limits.PresetLimits(ctx, w.Admin, org, quota.Installation)))
	l, err := w.Limits.TypeLimits(ctx, w.Admin, org, "t")
	iamtest.Check(t, err)
	if l != nothingSet {
		t.Errorf("without them: %+v", l)
	}
	first, err := w.Bootstrap(ctx)
	iamtest.Check(t, err)
	if l, err := w.Limits.TypeLimits(ctx, w.Admin, first.Org.ID, first.Device.Type); err != nil || l != nothingSet {
		t.Errorf("the organisation of the first start: %+v, %v", l, err)
	}
}

// nothingSet is what a new organisation has if no limit is set in it.
var nothingSet = limits.Limits{Initial: quota.Limits{}.With(quota.ClientQueueFull, quota.DropOldest)}
