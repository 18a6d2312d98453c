package mgmt

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func (w *world) describe(t *testing.T, d Name, c records.DetailsChange) {
	t.Helper()
	_, err := w.Devices.DescribeDevice(t.Context(), w.admin, d.Org, d.Type, d.ID, c)
	require.OK(t, err)
}

func (w *world) setMetadata(t *testing.T, metadata string) {
	t.Helper()
	w.describe(t, w.one, records.DetailsChange{Metadata: json.RawMessage(metadata)})
}

// flush sends the updates that are due, as Run does.
func (w *world) flush(t *testing.T) {
	t.Helper()
	_, err := w.sendUpdates(t.Context())
	require.OK(t, err)
}

// told waits for an update of one field whose value begins with want.
func (a *agent) told(field, want string) heard {
	a.t.Helper()
	h := a.expect("device/update")
	if len(h.D.Fields) != 1 || h.D.Fields[0].Field != field || !strings.HasPrefix(string(h.D.Fields[0].Value), want) {
		a.t.Fatalf("the device is told %s, want %s: %s", h.D.Fields, field, want)
	}
	return h
}

func TestChangesReachAManagedDevice(t *testing.T) {
	w := newWorld(t)
	a := w.connect(t, w.one)
	w.setMetadata(t, `{"interval":5}`)
	w.flush(t)
	a.silent() // it is not managed

	w.run()
	a.manage()
	w.setMetadata(t, `{"interval":30}`)
	if h := a.told("metadata", `{"interval":30}`); h.ReqID != "" {
		t.Error("the Python SDK ignores metadata with a reqId")
	}
}

func TestEachAttributeIsSent(t *testing.T) {
	w := newWorld(t)
	a, neighbour := w.connect(t, w.one), w.connect(t, w.device(t, "two"))
	a.manage()
	neighbour.manage()
	w.describe(t, w.one, records.DetailsChange{MetadataPatch: `{"a":1}`})
	w.flush(t)
	a.told("metadata", `{"a":1}`)
	w.setMetadata(t, `{}`)
	w.flush(t)
	a.told("metadata", `{}`)
	w.describe(t, w.one, records.DetailsChange{Info: json.RawMessage(`{"model":"M2"}`)})
	w.flush(t)
	a.told("deviceInfo", `{"model":"M2"}`)
	_, err := w.SetLocation(t.Context(), w.admin, w.one, Location{Place: Place{Longitude: 13, Latitude: 55.5}})
	require.OK(t, err)
	w.flush(t)
	a.told("location", `{"longitude":13,"latitude":55.5,"measuredDateTime":"`)

	a.ask("device/update/location", `{"longitude":1,"latitude":2}`)
	w.describe(t, w.one, records.DetailsChange{Alert: new(true)})
	w.flush(t)
	a.silent()
	neighbour.silent()
}

func TestUpdateSurvivesARestart(t *testing.T) {
	w := newWorld(t)
	w.connect(t, w.one).manage()
	w.setMetadata(t, `{"a":1}`)
	w.close(t)
	w.open(t)
	a := w.connect(t, w.one)
	w.run()
	a.told("metadata", `{"a":1}`)
}

func TestDeviceThatWasAwayIsToldAgain(t *testing.T) {
	for name, tt := range map[string]struct{ reports, want string }{
		"nothing":       {`{}`, `{"a":3}`},
		"the first":     {`{"b": 0, "a": 1.0}`, `{"a":3}`},
		"a later one":   {`{"a":2}`, `{"a":3}`},
		"something new": {`{"a":9}`, `{"a":9}`},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			a := w.connect(t, w.one)
			a.ask("mgmt/manage", `{"metadata":{"a":1,"b":0}}`)
			a.leave()
			w.setMetadata(t, `{"a":2}`)
			w.setMetadata(t, `{"a":3}`)
			w.flush(t)

			a = w.connect(t, w.one)
			a.ask("mgmt/manage", `{"metadata":`+tt.reports+`}`)
			w.move(subscribeTime)
			w.flush(t)
			a.told("metadata", tt.want)

			a.ask("mgmt/manage", `{}`)
			w.move(subscribeTime)
			w.flush(t)
			a.silent()
		})
	}
}

func TestReportOfADeviceThatWantsNoAnswerStands(t *testing.T) {
	w := newWorld(t)
	a := w.connect(t, w.one)
	a.say("mgmt/manage", `{"d":{"metadata":{"a":1}}}`)
	w.setMetadata(t, `{"a":2}`)
	a.say("mgmt/manage", `{"d":{"metadata":{"a":1}}}`)
	d, err := w.Devices.Device(t.Context(), w.admin, w.org, w.one.Type, w.one.ID)
	require.OK(t, err)
	if d.Metadata != `{"a":1}` {
		t.Errorf("the metadata is %s", d.Metadata)
	}
}

// firmwareIn returns the firmware of a device/update with its keys in order.
func firmwareIn(t *testing.T, h heard) string {
	t.Helper()
	var value map[string]any
	require.OK(t, json.Unmarshal(h.D.Fields[0].Value, &value))
	return fmt.Sprint(value)
}

func TestFirmwareHasEveryField(t *testing.T) {
	w := newWorld(t)
	w.run()
	a := w.connect(t, w.one)
	a.manage()
	download := a.initiate(FirmwareDownload, Parameter{"uri", "https://x/fw"})
	h := a.expect("device/update")
	if got := firmwareIn(t, h); got != "map[name: state:0 updateStatus:0 updatedDateTime: uri:https://x/fw verifier: version:]" {
		t.Errorf("the download describes %s", got)
	}
	a.answer(h, 204, `{}`)
	a.answer(a.expect("observe"), 200, `{"fields":[{"field":"mgmt.firmware","value":{"state":0,"updatedDateTime":""}}]}`) // Node's SDK echoes that time
	a.answer(a.expect("mgmt/initiate/firmware/download"), 202, `{}`)
	a.firmware(`{"state":2}`)
	a.expect("cancel")
	if got := a.status(download).Status; got != Succeeded {
		t.Fatalf("the download is %v", got)
	}

	a.initiate(FirmwareUpdate, Parameter{"verifier", "00ff"})
	h = a.expect("device/update")
	if got := firmwareIn(t, h); got != "map[name: state:2 updateStatus:0 updatedDateTime: uri:https://x/fw verifier:00ff version:]" {
		t.Errorf("the update describes %s", got)
	}
	a.answer(h, 204, `{}`)
	a.answer(a.expect("observe"), 200, `{}`)
	a.expect("mgmt/initiate/firmware/update")
}

// The C SDK writes numbers for booleans, leaves a reqId unquoted in some answers, and crashes on a message without one.
func TestCSDK(t *testing.T) {
	w := newWorld(t)
	w.run()
	a := w.connect(t, w.one)
	a.ask("mgmt/manage", `{"metadata":{} ,"lifetime":0,"supports":{"deviceActions":1,"firmwareActions":0},"deviceInfo":{}}`)
	_, err := w.Initiate(t.Context(), w.admin, w.org, a.request(FirmwareUpdate))
	if err == nil {
		t.Error("0 counts as support")
	}
	r := a.initiate(Reboot)
	a.say("response", `{"rc":501,"reqId":`+a.expect("mgmt/initiate/device/reboot").ReqID+`}`)
	if got := a.status(r).Status; got != Failed {
		t.Errorf("after the device's refusal, the request is %v", got)
	}
	w.setMetadata(t, `{"a":1}`)
	if a.told("metadata", `{"a":1}`).ReqID == "" {
		t.Error("the update has no reqId")
	}
}
