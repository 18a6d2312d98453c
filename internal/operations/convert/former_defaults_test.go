package convert

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestWatsonsLimitsStayOnlyIfChosen(t *testing.T) {
	type change struct {
		kind, name string
		value      any
	}
	for name, c := range map[string]struct {
		changes          []change
		applied, present bool // the preset was applied; the organisation is of this release
		stay             bool
	}{
		"untouched":           {},
		"another limit":       {changes: []change{{"", "org.groups", 7}, {limits.OfDevices, "client.queue", 9}}},
		"applied":             {applied: true, stay: true},
		"one changed":         {changes: []change{{limits.OfGateways, "client.message_rate", 200}}, stay: true},
		"changed back":        {changes: []change{{"", "org.message_rate", 7000}, {"", "org.message_rate", 6000}}, stay: true},
		"a kind changed back": {changes: []change{{limits.OfDevices, "client.inflight", 5}, {limits.OfDevices, "client.inflight", 10}}, stay: true},
		"not old":             {present: true, stay: true},
	} {
		t.Run(name, func(t *testing.T) {
			w, ctx := iamtest.NewWorld(t), t.Context()
			org := w.NewOrg(t, records.ProfileIoT2)
			require.OK(t, w.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
				if err := limits.PresetLimits(ctx, tx, org, quota.WatsonStandard, map[string]any{}); err != nil {
					return err
				}
				return store.Exec(ctx, tx, `UPDATE org SET check_defaults = $1`, !c.present)
			}))
			if c.applied {
				require.OK(t, iamtest.Second(w.Limits.PresetLimits(ctx, w.Admin, org, quota.WatsonStandard)))
			}
			for _, x := range c.changes {
				if x.kind == "" {
					require.OK(t, iamtest.Second(w.Limits.SetOrgLimits(ctx, w.Admin, org, map[string]any{x.name: x.value})))
				} else {
					require.OK(t, iamtest.Second(w.Limits.SetTypeLimits(ctx, w.Admin, org, x.kind, map[string]any{x.name: x.value})))
				}
			}
			require.OK(t, Run(ctx, State{DB: w.DB, Ring: w.Core().Ring}))
			l, err := w.Limits.TypeLimits(ctx, w.Admin, org, limits.OfDevices)
			require.OK(t, err)
			if (l.Type.Get(quota.ClientMessageRate) == 10) != c.stay || (l.Org.Get(quota.OrgMessageRate) == 6000) != c.stay {
				t.Errorf("the organisation has %v, and its devices %v", l.Org.Map(), l.Type.Map())
			}
			if name == "another limit" && (l.Org.Get(quota.OrgGroups) != 7 || l.Type.Get(quota.ClientQueue) != 9) {
				t.Errorf("chosen limits are gone: %v, %v", l.Org.Map(), l.Type.Map())
			}
		})
	}
}

func TestRegisterStaysOnlyIfChosen(t *testing.T) {
	w, ctx := iamtest.NewWorld(t), t.Context()
	org := w.NewOrg(t, records.ProfilePlain)
	set := func(typ string, register int) {
		m := &mapping.Mapping{Events: []string{typ + "/{device}"}, Register: register}
		require.OK(t, iamtest.Second(w.Devices.SetMapping(ctx, w.Admin, org, typ, m)))
	}
	histories := map[string][]int{"default": {1000, 1000}, "raised": {50, 1000}, "fifty": {50}, "none": {0}}
	for typ, history := range histories {
		require.OK(t, iamtest.Second(w.Devices.CreateDeviceType(ctx, w.Admin, records.DeviceType{Org: org, ID: typ})))
		for _, register := range history {
			set(typ, register)
		}
	}
	check := func(want map[string]int) {
		t.Helper()
		require.OK(t, Run(ctx, State{DB: w.DB, Ring: w.Core().Ring}))
		for typ, register := range want {
			got, err := w.Devices.DeviceType(ctx, w.Admin, org, typ)
			if err != nil || got.Mapping.Register != register {
				t.Errorf("%s: %+v, want %d: %v", typ, got.Mapping, register, err)
			}
		}
	}
	require.OK(t, w.Exec(t, `UPDATE org SET check_defaults = TRUE`))
	check(map[string]int{"default": mapping.DefaultRegister, "raised": 1000, "fifty": 50, "none": 0})
	m := &mapping.Mapping{Events: []string{"later/{device}"}, Register: 1000}
	require.OK(t, iamtest.Second(w.Devices.CreateDeviceType(ctx, w.Admin, records.DeviceType{Org: org, ID: "later", Mapping: m})))
	check(map[string]int{"later": 1000})
}
