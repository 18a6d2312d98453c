package devices_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The fleet is larger than a batch of the filter, and is searched before and after its details are sealed.
func TestListsFilterByDetails(t *testing.T) {
	const size = 2100
	w, ctx := iamtest.NewWorld(t), t.Context()
	org, _ := w.Simple(t)
	id := func(i int) string { return fmt.Sprint("n", 10000+i) }
	require.OK(t, w.File.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		const q = `INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at, info, metadata)
			WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i + 1 < $2)
			SELECT $1, 't', 'n' || (10000 + i), 'u' || i, 'Device', $3, 1, 1,
				'{"serialNumber":"' || i || '","model":"m' || (i % 3) || '"}', '{"site":{"floor":' || (i % 7) || '}}' FROM n`
		return store.Exec(ctx, tx, q, org, size, []byte{0})
	}))
	cases := []struct {
		filter  devices.DeviceFilter
		matches func(i int) bool
	}{
		{devices.DeviceFilter{Info: records.DeviceInfo{Model: "m1"}}, func(i int) bool { return i%3 == 1 }},
		{devices.DeviceFilter{Info: records.DeviceInfo{SerialNumber: "209"}}, func(i int) bool { return i == 209 }},
		{devices.DeviceFilter{Info: records.DeviceInfo{SerialNumber: "2099"}}, func(i int) bool { return i == 2099 }},
		{devices.DeviceFilter{Info: records.DeviceInfo{Description: "m1"}}, func(int) bool { return false }},
		{devices.DeviceFilter{Info: records.DeviceInfo{Model: "m2"}, Metadata: devices.MetadataFilter{"site.floor": "4"}, Descending: true},
			func(i int) bool { return i%3 == 2 && i%7 == 4 }},
	}
	check := func() {
		for _, c := range cases {
			var got, want []string
			for i := range size {
				if c.matches(i) {
					want = append(want, id(i))
				}
			}
			if c.filter.Descending {
				slices.Reverse(want)
			}
			for page, more := (iam.Page{Limit: 400}), true; more; {
				found, next, err := w.Devices.Devices(ctx, w.Admin, org, c.filter, page)
				require.OK(t, err)
				for _, d := range found {
					got = append(got, d.ID)
				}
				page.After, more = next, next != ""
			}
			count := require.Value(w.Devices.CountDevices(ctx, w.Admin, org, c.filter))
			if !slices.Equal(got, want) || int(count) != len(want) {
				t.Errorf("%+v: lists %d and counts %d, want %d", c.filter, len(got), count, len(want))
			}
		}
	}
	check()
	require.OK(t, sealed.UpgradeDevices(ctx, w.File, func(context.Context) error { return nil }))
	check()
}

func TestTypesFilterByDetails(t *testing.T) {
	w, ctx := iamtest.NewWorld(t), t.Context()
	org, _ := w.Simple(t)
	details := records.Details{Info: records.DeviceInfo{Model: "m1"}, Metadata: `{"maker":"north"}`}
	require.Value(w.Devices.CreateDeviceType(ctx, w.Admin, records.DeviceType{Org: org, ID: "pump", Details: details}))
	for _, f := range []devices.TypeFilter{{Info: details.Info}, {Metadata: devices.MetadataFilter{"maker": "north"}}} {
		found, _, err := w.Devices.DeviceTypes(ctx, w.Admin, org, f, iam.Page{})
		require.OK(t, err)
		count := require.Value(w.Devices.CountDeviceTypes(ctx, w.Admin, org, f))
		if len(found) != 1 || found[0].Details != details || count != 1 {
			t.Errorf("%+v: lists %+v and counts %d", f, found, count)
		}
	}
}
