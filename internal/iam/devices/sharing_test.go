package devices_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
)

func TestIDIsInOneOfTheSharingTypes(t *testing.T) {
	w, ctx := iamtest.NewWorld(t), t.Context()
	org := w.NewOrg(t, records.ProfilePlain)
	share := func(typ, where string) error {
		return iamtest.Second(w.Devices.SetMapping(ctx, w.Admin, org, typ, &mapping.Mapping{Preset: "tasmota", Where: where}))
	}
	for _, typ := range []string{"plug", "bulb", "other"} {
		w.NewType(t, org, typ, records.ClassDevice)
	}
	require.OK(t, share("plug", ""))
	require.OK(t, share("bulb", `id like "b*"`))
	w.NewDevice(t, records.Device{Org: org, Type: "bulb", ID: "b1"})
	w.NewDevice(t, records.Device{Org: org, Type: "other", ID: "b1"})
	iamtest.WantCode(t, iamtest.Third(w.Devices.CreateDevice(ctx, w.Admin, records.Device{Org: org, Type: "plug", ID: "b1"})), errs.Invalid)
	iamtest.WantCode(t, share("other", `id like "o*"`), errs.Conflict)

	table, err := w.Access.Topics(ctx, org)
	require.OK(t, err)
	for id, want := range map[string]string{"b1": "bulb", "b2": "plug"} {
		typ, found, err := records.FindType(ctx, w.DB, org, table, "plug", id)
		if err != nil || typ != want || found != (id == "b1") {
			t.Errorf("%s is of %s, found: %v: %v", id, typ, found, err)
		}
	}
}
