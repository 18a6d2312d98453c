package route

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
)

func TestDeviceInTopic(t *testing.T) {
	f := start(t)
	ctx := t.Context()
	lamps := &mapping.Mapping{Events: []string{"lamps/{device}"}, ConvertIDs: true}
	_, err := f.registry.Devices.CreateDeviceType(ctx, root, records.DeviceType{Org: ours, ID: "lamp", Mapping: lamps})
	require.OK(t, err)
	lamp := records.Device{Org: ours, Type: "lamp", ID: "Hall_lamp-8d4abcb8"}
	lamp.Info.Description = "Hall lamp"
	_, _, err = f.registry.Devices.CreateDevice(ctx, root, lamp)
	require.OK(t, err)
	rights, err := f.rightsOf(ctx, f.owner, ours)
	require.OK(t, err)
	const kafka = "kafka://kafka.example/commands"
	for _, c := range []struct{ from, key, to, want string }{
		{kafka, "A4:CF:12:0B:33:01", "{device}", "A4:CF:12:0B:33:01"},
		{kafka, "urn:dev:mac:1", "{device:name}", "urn:dev:mac:1"},
		{kafka, "meter:A4:CF", "{device}", "A4:CF"},
		{kafka, "pump/p1", "{type}/{device}", "pump/p1"},
		{kafka, "lamp:" + lamp.ID, "{device:name}", "Hall lamp"},
		{kafka, lamp.ID, "{device:name}", "Hall lamp"},
		{kafka, "m1", "{device:name}", "m1"},
		{"lamps/#", "", "{device}", lamp.ID},
		{"lamps/#", "", "{device:name}", "Hall lamp"},
	} {
		p, err := newPlan(Spec{From: c.from, To: "topic:cmd/" + c.to})
		require.OK(t, err)
		st := &stage{org: ours, id: "test", plan: p}
		require.OK(t, f.prepare(ctx, st, rights))
		if got := st.decide(&delivery.Input{Topic: "lamps/Hall lamp", Key: []byte(c.key)}); got.Message.Topic != "cmd/"+c.want {
			t.Errorf("%+v: got %q %s", c, got.Message.Topic, got.Reason)
		}
	}
}
