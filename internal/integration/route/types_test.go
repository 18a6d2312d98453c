package route

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
)

// A route is no way around the schema of a type.
func TestPublishedEventsAreValidated(t *testing.T) {
	f := start(t)
	setSchema := func(refuse bool) {
		schema := &eventschema.Definition{Text: `{"type": "number"}`, Refuse: refuse}
		require.OK(t, f.registry.Devices.SetEventSchema(t.Context(), root, ours, "meter", schema))
	}
	misspelt := &eventschema.Definition{Text: "{}", Events: []string{"data", "dta"}}
	f.refused(f.registry.Devices.SetEventSchema(t.Context(), root, ours, "meter", misspelt), errs.Invalid, `an event "dta"`)
	f.create("in", Spec{From: "raw", To: "topic:" + meter1})
	f.create("out", f.toReceiver("site/#"))

	setSchema(false)
	f.publish("raw", `"reported"`)
	f.await("in", idle)
	noted := f.registry.RefusalLog.List(string(ours))
	if len(noted) != 1 || !noted[0].Accepted || noted[0].Client != "route in" {
		t.Errorf("the owner is told %+v", noted)
	}

	setSchema(true)
	f.publish("raw", `"refused"`, "3")
	f.await("in", idle)
	f.await("out", idle)
	f.has(`"reported"`, "3")
	if failed := f.failures(f.owner, "in"); len(failed) != 1 || !strings.Contains(failed[0].Reason, "schema of type meter") {
		t.Errorf("failed: %+v", failed)
	}
	f.await("in", func(s delivery.Status) bool { return strings.Contains(s.Error, "list of failed messages") })
}

// Readings are those that the history has, also where a preset's decoder finds them.
func TestReadingsFollowTheType(t *testing.T) {
	f := start(t)
	for id, m := range map[string]*mapping.Mapping{
		"lamp":   {Preset: "zigbee2mqtt"},
		"scaled": {Events: []string{"scaled/{device}"}},
		"lora":   {Preset: "chirpstack"},
		"valve":  {Events: []string{"valves/{device}/data"}, Presence: []string{"valves/{device}/status"}},
	} {
		_, err := f.registry.Devices.CreateDeviceType(t.Context(), root, records.DeviceType{Org: ours, ID: id, Mapping: m})
		require.OK(t, err)
	}
	const uplink = `{"deviceInfo": {"devEui": "0101010101010101"}, "devAddr": "00189440", "object": {"moisture": 31}}`
	for _, c := range []struct {
		topic, payload  string
		verdict         delivery.Verdict
		device, reading string
	}{
		{"application/7/device/0101010101010101/event/up", uplink, delivery.Deliver, "0101010101010101", "moisture=31"},
		{"zigbee2mqtt/hall", `{"brightness": 80}`, delivery.Deliver, "hall", "brightness=80"},
		{"zigbee2mqtt/hall/set", `{"brightness": 10}`, delivery.Filter, "", ""},
		{"zigbee2mqtt/hall/availability", "online", delivery.Filter, "", ""},
		{"valves/v1/data", `{"flow": 2}`, delivery.Deliver, "v1", "flow=2"},
		{"valves/v1/status", "online", delivery.Filter, "", ""},
		{"scaled/s1", `{"celsius": 302}`, delivery.Deliver, "s1", "celsius=30.2"},
		{"elsewhere", `{"flow": 3}`, delivery.Deliver, "", "flow=3"},
	} {
		spec := Spec{From: "#", To: "influxdb://localhost/plant"}
		trials, err := f.Preview(t.Context(), f.owner, ours, spec, &Sample{Topic: c.topic, Payload: []byte(c.payload)})
		require.OK(t, err)
		got := trials[0]
		var readings []string
		for _, v := range got.Message.Readings {
			readings = append(readings, v.Channel+"="+v.String())
		}
		if got.Verdict != c.verdict || got.Message.Device != c.device || c.reading != "" && !slices.Contains(readings, c.reading) {
			t.Errorf("%s: %v %s, device %q, readings %v", c.topic, got.Verdict, got.Reason, got.Message.Device, readings)
		}
	}
}
