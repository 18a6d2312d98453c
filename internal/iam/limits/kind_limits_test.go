package limits_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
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
	withoutLimits(t, h.World, h.Org)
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

// withoutLimits unsets the limits that a new organisation has.
func withoutLimits(t *testing.T, w *iamtest.World, org auth.OrgID) {
	t.Helper()
	iamtest.Check(t, iamtest.Second(w.Limits.PresetLimits(t.Context(), w.Admin, org, quota.Installation)))
}

// A new organisation has the limits that its clients had on the Watson IoT Platform, if
// they speak its topics, from the first connection on and on the record; that of the
// first start has none.
func TestLimitsOfNewOrganisations(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	base := quota.Defaults()
	for profile, want := range map[string][4]int64{
		records.ProfileIoT2:  {10, 100, 20, 6000},
		records.ProfilePlain: {50_000, 50_000, 50_000, 500_000},
		records.ProfileHome:  {50_000, 50_000, 50_000, 500_000},
	} {
		org := w.NewOrg(t, profile)
		var got [4]int64
		for i, kind := range []string{limits.OfDevices, limits.OfGateways, limits.OfApplications} {
			l, err := w.Limits.TypeLimits(ctx, w.Admin, org, kind)
			iamtest.Check(t, err)
			holds := l.Effective(base)
			got[i], got[3] = holds.Get(quota.ClientMessageRate), holds.Get(quota.OrgMessageRate)
			if queue := holds.Get(quota.ClientQueue); kind == limits.OfDevices && queue != base.Get(quota.ClientQueue) {
				t.Errorf("%s: the queue of a device has %d messages: one that is away would end the connections of applications", profile, queue)
			}
		}
		if got != want {
			t.Errorf("%s: %v messages a second, want %v", profile, got, want)
		}
	}
	org, token := w.Simple(t)
	g, err := w.Verifier.Verify(ctx, iamtest.DeviceLogin(org, "t:d", token))
	iamtest.Check(t, err)
	if l := g.Limits(base); l.Get(quota.ClientMessageRate) != 10 || l.Get(quota.ClientInflight) != 10 {
		t.Errorf("its first device: %v", l.Map())
	}
	if err := sealed.Unseal(t.Context(), w.DB); err != nil {
		t.Fatal(err)
	}
	iamtest.Check(t, w.DB.View(store.ForAll(ctx), func(tx *store.Tx) error {
		var n int
		err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM audit_event WHERE record LIKE '%org.create%' AND record LIKE '%watson-standard%'`).Scan(&n)
		if n != 2 { // and the one above
			t.Errorf("%d organisations with it are on the record", n)
		}
		return err
	}))
	withoutLimits(t, w, org)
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
