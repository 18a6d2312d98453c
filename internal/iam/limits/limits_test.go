package limits_test

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestLimitsAreLaidOverEachOther(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, token := w.Simple(t)
	base := quota.Defaults().With(quota.ClientQueue, 100)
	queue := func() int64 {
		g, err := w.Verifier.Verify(ctx, iamtest.DeviceLogin(org, "t:d", token))
		iamtest.Check(t, err)
		l := g.Limits(base)
		return l.Get(quota.ClientQueue)
	}
	for _, s := range []struct {
		typ   string
		value any
		want  int64
	}{
		{"", nil, 100},
		{"", 500, 500},    // an administrator may raise
		{"t", 600, 500},   // a type may not
		{"t", 50, 50},     // but lower
		{"", 20, 20},      // what is set for the type is above now
		{"", nil, 50},     // and below again
		{"t", "50", 50},   // no number: nothing changes
		{"t", 0, 50},      // out of range
		{"t", nil, 100},   // unset
		{"t", 100.0, 100}, // as JSON has it
	} {
		change := map[string]any{"client.queue": s.value}
		var l limits.Limits
		var err error
		if s.typ == "" {
			l, err = w.Limits.SetOrgLimits(ctx, w.Admin, org, change)
		} else {
			l, err = w.Limits.SetTypeLimits(ctx, w.Admin, org, s.typ, change)
		}
		if s.value == "50" || s.value == 0 {
			iamtest.WantCode(t, err, errs.Invalid)
			if m := errs.Message(err); !strings.Contains(m, "client.queue") {
				t.Errorf("%q does not name the limit", m)
			}
		} else {
			iamtest.Check(t, err)
			e := l.Effective(base)
			if got := e.Get(quota.ClientQueue); s.typ != "" && got != s.want {
				t.Errorf("%q set to %v: said to be %d, want %d", s.typ, s.value, got, s.want)
			}
		}
		if got := queue(); got != s.want {
			t.Errorf("%q set to %v: %d, want %d", s.typ, s.value, got, s.want)
		}
		again, err := w.Limits.TypeLimits(ctx, w.Admin, org, "t")
		iamtest.Check(t, err)
		e := again.Effective(base)
		if got := e.Get(quota.ClientQueue); got != s.want {
			t.Errorf("%q set to %v: shown as %d, want %d", s.typ, s.value, got, s.want)
		}
	}
}

func TestLimitsRefused(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, _ := w.Simple(t)
	p, _ := w.NewApplication(t, org)
	own := iam.Actor{Principal: p.Principal()}
	for name, tc := range map[string]struct {
		err  error
		code errs.Code
		says string
	}{
		"of an organisation, for a type": {iamtest.Second(w.Limits.SetTypeLimits(ctx, own, org, "t", map[string]any{"org.connections": 5})), errs.Invalid, "org.connections"},
		"unset of an organisation":       {iamtest.Second(w.Limits.SetTypeLimits(ctx, own, org, "t", map[string]any{"org.connections": nil})), errs.Invalid, "org.connections"},
		"by the organisation itself":     {iamtest.Second(w.Limits.SetOrgLimits(ctx, own, org, map[string]any{"client.queue": 5})), errs.Denied, "administrator"},
		"unknown":                        {iamtest.Second(w.Limits.SetOrgLimits(ctx, w.Admin, org, map[string]any{"client.hats": 5})), errs.Invalid, "client.hats"},
		"unknown unset":                  {iamtest.Second(w.Limits.SetOrgLimits(ctx, w.Admin, org, map[string]any{"client.hats": nil})), errs.Invalid, "client.hats"},
		"range":                          {iamtest.Second(w.Limits.SetOrgLimits(ctx, w.Admin, org, map[string]any{"client.queue": 99_000_000})), errs.Invalid, "1 and 10000000"},
		"type unknown":                   {iamtest.Second(w.Limits.SetTypeLimits(ctx, own, org, "nope", map[string]any{"client.queue": 5})), errs.NotFound, "nope"},
		"type without a name":            {iamtest.Second(w.Limits.SetTypeLimits(ctx, own, org, "", map[string]any{"client.queue": 5})), errs.NotFound, ""},
		"org unknown":                    {iamtest.Second(w.Limits.SetOrgLimits(ctx, w.Admin, "nope00", map[string]any{"client.queue": 5})), errs.NotFound, "nope00"},
		"show type unknown":              {iamtest.Second(w.Limits.TypeLimits(ctx, own, org, "nope")), errs.NotFound, "nope"},
		"show org unknown":               {iamtest.Second(w.Limits.OrgLimits(ctx, w.Admin, "nope00")), errs.NotFound, "nope00"},
	} {
		t.Run(name, func(t *testing.T) {
			iamtest.WantCode(t, tc.err, tc.code)
			if m := errs.Message(tc.err); !strings.Contains(m, tc.says) {
				t.Errorf("%q does not say %q", m, tc.says)
			}
		})
	}
	l, err := w.Limits.OrgLimits(ctx, own, org)
	iamtest.Check(t, err)
	if l != nothingSet {
		t.Errorf("a refusal has set %v", l)
	}
}

// What a newer version has set is not taken for nothing.
func TestUnknownLimitsInTheStore(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, token := w.Simple(t)
	_, err := w.Verifier.Verify(ctx, iamtest.DeviceLogin(org, "t:d", token))
	iamtest.Check(t, err)
	for _, q := range []string{`UPDATE org SET limits = $1 WHERE id = $2`, `UPDATE device_type SET limits = $1 WHERE org = $2`} {
		set := func(text string) {
			iamtest.Check(t, w.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
				_, err := tx.ExecContext(ctx, q, text, org)
				return err
			}))
			w.Core().Forget(iam.Effect{Everyone: true})
		}
		for _, text := range []string{`{"client.hats":3}`, `{"client.queue":0}`, `{`} {
			set(text)
			_, err := w.Verifier.Verify(ctx, iamtest.DeviceLogin(org, "t:d", token))
			iamtest.WantCode(t, err, errs.Unavailable)
			_, err = w.Limits.TypeLimits(ctx, w.Admin, org, "t")
			iamtest.WantCode(t, err, errs.Unavailable)
		}
		set("")
		_, err := w.Verifier.Verify(ctx, iamtest.DeviceLogin(org, "t:d", token))
		iamtest.Check(t, err)
	}
}

// A device type that is made again has nothing of the one before.
func TestLimitsGoWithTheirType(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org := w.NewOrg(t, records.ProfileIoT2)
	for range 2 {
		w.NewType(t, org, "t", records.ClassDevice)
		l, err := w.Limits.Limits(ctx, org, "t")
		iamtest.Check(t, err)
		if l != (quota.Limits{}) {
			t.Fatalf("a new type has %v", l.Map())
		}
		_, err = w.Limits.SetTypeLimits(ctx, w.Admin, org, "t", map[string]any{"client.queue": 5, "client.queue_full": "end_session"})
		iamtest.Check(t, err)
		l, err = w.Limits.Limits(ctx, org, "t")
		iamtest.Check(t, err)
		if l.Get(quota.ClientQueue) != 5 || l.Get(quota.ClientQueueFull) != quota.EndSession {
			t.Fatalf("set %v", l.Map())
		}
		iamtest.Check(t, w.Devices.DeleteDeviceType(ctx, w.Admin, org, "t"))
	}
}
