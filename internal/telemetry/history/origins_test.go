package history

import (
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
)

// The second place speaks first after the restart, and must not take the plain name.
func TestPlacesStayApartAcrossARestart(t *testing.T) {
	t.Parallel()
	h, ctx := newRecording(t, false), t.Context()
	meter := records.DeviceType{Org: recordedOrg, ID: "meter", Mapping: &mapping.Mapping{Events: []string{"site/+/{device}/data"}, Register: 10}}
	require.Value(h.Devices.CreateDeviceType(ctx, administrator, meter))
	h.TypeChanged(ctx, devices.TypeChange{Org: recordedOrg})
	h.publish("site/hall/m1/data", 1, `{"celsius":21}`)
	h.publish("site/yard/m1/data", 1, `{"celsius":-5}`)
	h.finish()

	h.Service = New(h.Config)
	t.Cleanup(h.stop)
	require.Value(h.Configure(ctx, administrator, recordedOrg, Change{Enabled: new(true)}))
	h.publish("site/yard/m1/data", 1, `{"celsius":-6}`)
	h.publish("site/hall/m1/data", 1, `{"celsius":22}`)
	h.finish()

	if got := h.values("meter:m1"); !slices.Equal(got, []string{"21", "22", "-5", "-6"}) {
		t.Errorf("the values are %q", got)
	}
	yard := require.Value(h.readerOfAll().Channel(ctx, "m1", "celsius[topic=yard]"))
	if unit := require.Value(h.readerOfAll().Displays(ctx, yard))[yard.Name].Unit; unit != "°C" {
		t.Errorf("the unit is %q", unit)
	}
}
