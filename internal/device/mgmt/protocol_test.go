package mgmt

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

func TestManage(t *testing.T) {
	w := newWorld(t)
	a := w.connect(t, w.one)
	for what, want := range map[string]int{"device/update/location": codeDenied, "add/diag/log": codeDenied, "mgmt/unmanage": codeDenied} {
		if code := a.ask(what, `{"longitude":1,"latitude":2,"message":"x"}`); code != want {
			t.Errorf("%s of a device that is not managed: code %d, want %d", what, code, want)
		}
	}
	for d, want := range map[string]int{
		`{"lifetime":60}`: codeInvalid, `{"lifetime":-1}`: codeInvalid, `{"lifetime":"long"}`: codeInvalid, `{"supports":{"a b":true}}`: codeInvalid,
		`{"deviceInfo":7}`: codeInvalid, `{}`: codeOK,
	} {
		if code := a.ask("mgmt/manage", d); code != want {
			t.Errorf("manage %s: code %d, want %d", d, code, want)
		}
	}
	a.manage()
	m, err := w.Managed(t.Context(), w.admin, w.one)
	must(t, err)
	if got := strings.Join(m.Supports, " "); got != "deviceActions firmwareActions lamp" || m.Dormant.Sub(m.Active) < time.Hour {
		t.Errorf("managed: %+v", m)
	}
	if n := w.recorded(t, "device.manage"); n != 2 {
		t.Errorf("%d audit records, want 2: it is managed, and it supports more", n)
	}
	a.manage()
	if n := w.recorded(t, "device.manage"); n != 2 {
		t.Errorf("%d audit records after it has said the same again", n)
	}
	if code := a.ask("mgmt/manage", `{"supports":{},"deviceInfo":{"serialNumber":"s1","fwVersion":"1.0"},"metadata":{"hall":3}}`); code != codeOK {
		t.Errorf("code %d", code)
	}
	d, err := w.Devices.Device(t.Context(), w.admin, w.org, "sensor", "one")
	must(t, err)
	if d.Info.SerialNumber != "s1" || d.Info.FirmwareVersion != "1.0" || d.Metadata != `{"hall":3}` {
		t.Errorf("details of the device are %+v", d.Details)
	}
	if code := a.ask("mgmt/unmanage", `{}`); code != codeOK {
		t.Errorf("unmanage: code %d", code)
	}
	_, err = w.Managed(t.Context(), w.admin, w.one)
	refused(t, "it is managed no more", err, errs.NotFound)
}

func TestReports(t *testing.T) {
	w := newWorld(t)
	a := w.connect(t, w.one)
	a.manage()
	for _, x := range []struct {
		about, d string
		want     int
	}{
		{"device/update/location", `{"longitude":-0.25,"latitude":51.5,"measuredDateTime":"2026-01-02T03:04:05.000Z"}`, codeOK},
		{"device/update/location", `{"longitude":1}`, codeInvalid},
		{"device/update/location", `{"longitude":1,"latitude":91}`, codeInvalid},
		{"add/diag/errorCodes", `{"errorCode":7}`, codeOK},
		{"add/diag/errorCodes", `{}`, codeInvalid},
		{"add/diag/log", `{"message":"hot","severity":1,"timestamp":"2026-01-02T03:04:05.000Z","data":"aGVsbG8="}`, codeOK},
		{"add/diag/log", `{"message":"hot","severity":5}`, codeInvalid},
		{"other", `{}`, codeInvalid},
	} {
		if code := a.ask(x.about, x.d); code != x.want {
			t.Errorf("%s %s: code %d, want %d", x.about, x.d, code, x.want)
		}
	}
	measured := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	l, err := w.Location(t.Context(), w.admin, w.one)
	if err != nil || l.Longitude != -0.25 || l.Latitude != 51.5 || !l.Measured.Equal(measured) {
		t.Errorf("location is %+v, %v", l, err)
	}
	codes, err := w.ErrorCodes(t.Context(), w.admin, w.one)
	if err != nil || len(codes) != 1 || codes[0].Code != 7 {
		t.Errorf("error codes are %+v, %v", codes, err)
	}
	log, err := w.Log(t.Context(), w.admin, w.one)
	if err != nil || len(log) != 1 || log[0].Message != "hot" || string(log[0].Data) != "hello" || !log[0].Logged.Equal(measured) {
		t.Errorf("log is %+v, %v", log, err)
	}
	for _, about := range []string{"clear/diag/errorCodes", "clear/diag/log"} {
		if code := a.ask(about, `{}`); code != codeOK {
			t.Errorf("%s: code %d", about, code)
		}
	}
	codes, _ = w.ErrorCodes(t.Context(), w.admin, w.one)
	log, _ = w.Log(t.Context(), w.admin, w.one)
	if len(codes)+len(log) != 0 {
		t.Errorf("%d codes and %d entries are left", len(codes), len(log))
	}
}

// Who is not asked is not answered: an answer that a device does not expect ends its
// program.
func TestNoAnswer(t *testing.T) {
	w := newWorld(t)
	a := w.connect(t, w.one)
	a.manage()
	for _, x := range [][2]string{
		{"mgmt/manage", `{"d":{}}`},
		{"mgmt/manage", `{"d":{},"reqId":""}`},
		{"mgmt/manage", `{"d":{},"reqId":7}`},
		{"mgmt/manage", `not JSON`},
		{"mgmt/manage", ``},
		{"mgmt/manage", "\xff\x00"},
		{"mgmt/manage", `{"reqId":"` + strings.Repeat("x", 300) + `"}`},
		{"device/update/location", `{"d":{"longitude":1,"latitude":1}}`},
		{"notify", `{"d":{"fields":[{"field":"mgmt.firmware","value":{"state":1}}]},"reqId":"x"}`},
		{"notify", `{"d":{"fields":7},"reqId":"x"}`},
		{"response", `{"rc":200,"reqId":"unknown"}`},
		{"response", `{"rc":"well","reqId":"unknown"}`},
	} {
		a.say(x[0], x[1])
	}
	a.silent()
	a.say("mgmt/manage", `{"d":7,"reqId":"wrong"}`)
	if h := a.expect("response"); h.Code != codeInvalid || h.ReqID != "wrong" {
		t.Errorf("told %+v of what is wrong", h)
	}
}

// What cannot be kept is not acknowledged.
func TestNotKept(t *testing.T) {
	w := newWorld(t)
	a := w.connect(t, w.one)
	w.db.broken.Store(true)
	if _, err := w.Admit(t.Context(), a.message("mgmt/manage", `{"d":{},"reqId":"x"}`)); errs.CodeOf(err) != errs.Unavailable || !errors.Is(err, errBroken) {
		t.Errorf("manage without a store: %v", err)
	}
	w.db.broken.Store(false)
	a.manage() // its answer is the first that the device gets
	w.db.broken.Store(true)
	if _, err := w.Admit(t.Context(), a.message("notify", `{"d":{"fields":[{"field":"mgmt.firmware","value":{"state":1}}]}}`)); errs.CodeOf(err) != errs.Unavailable {
		t.Errorf("notify without a store: %v", err)
	}
	w.db.broken.Store(false)
}

// A device that does not say in time that it is managed is not any more, and does not
// do what it was asked either.
func TestDormant(t *testing.T) {
	w := newWorld(t)
	a := w.connect(t, w.one)
	a.manage()
	r := a.initiate(Reboot)
	w.move(59 * time.Minute)
	must(t, w.end(t.Context()))
	if _, err := w.Managed(t.Context(), w.admin, w.one); err != nil {
		t.Fatalf("before its time: %v", err)
	}
	w.move(17 * time.Minute) // an hour, and a quarter of it
	_, err := w.Managed(t.Context(), w.admin, w.one)
	refused(t, "after its time", err, errs.NotFound)
	must(t, w.end(t.Context()))
	if n := w.recorded(t, "device.dormant"); n != 1 {
		t.Errorf("%d audit records", n)
	}
	if p := a.status(r); p.Status != Failed {
		t.Errorf("its request: %+v", p)
	}
	_, err = w.Initiate(t.Context(), w.admin, w.org, a.request(Reboot))
	refused(t, "another request", err, errs.Denied)
	a.manage()
}

var firmware = []Parameter{{"uri", "https://example.com/fw"}, {"version", "2.0"}}

// The trace of a device that gets new firmware, as the protocol's own clients go
// through it, with a restart of the server after every step.
func TestFirmware(t *testing.T) {
	w := newWorld(t)
	w.run()
	a := w.connect(t, w.one)
	a.manage()
	restart := func() {
		t.Helper()
		eventually(t, func() bool { return w.waiting(t) == 0 })
		w.close(t)
		w.open(t)
		a = w.connect(t, w.one)
		w.run()
	}
	r := a.initiate(FirmwareDownload, firmware...)
	h := a.expect("device/update")
	const whole = `{"version":"2.0","name":"","uri":"https://example.com/fw","verifier":"","state":0,"updateStatus":0,"updatedDateTime":""}`
	if v := string(h.D.Fields[0].Value); h.D.Fields[0].Field != "mgmt.firmware" || v != whole {
		t.Errorf("it is told of %s", v)
	}
	restart()
	a.answer(h, 204, "null")
	h = a.expect("observe")
	restart()
	a.answer(h, 200, `{"fields":[{"field":"mgmt.firmware","value":{"state":0,"updateStatus":0}}]}`)
	h = a.expect("mgmt/initiate/firmware/download")
	a.firmware(`{"state":1}`) // before it has answered
	restart()
	a.answer(h, 202, "null")
	if p := a.status(r); p.Status != Running {
		t.Errorf("while it downloads: %+v", p)
	}
	restart()
	a.firmware(`{"state":2}`)
	a.answer(a.expect("cancel"), 200, "null")
	if p := a.status(r); p.Status != Succeeded {
		t.Errorf("after the download: %+v", p)
	}
	r = a.initiate(FirmwareUpdate)
	a.answer(a.expect("observe"), 200, `{"fields":[{"field":"mgmt.firmware","value":{"state":2,"updateStatus":0}}]}`)
	a.answer(a.expect("mgmt/initiate/firmware/update"), 202, "null")
	a.firmware(`{"updateStatus":1}`)
	restart()
	a.firmware(`{"state":0}`)
	if p := a.status(r); p.Status != Running {
		t.Errorf("while it updates: %+v", p)
	}
	a.firmware(`{"updateStatus":0}`)
	a.answer(a.expect("cancel"), 200, "null")
	if p := a.status(r); p.Status != Succeeded {
		t.Errorf("after the update: %+v", p)
	}
	m, err := w.Managed(t.Context(), w.admin, w.one)
	must(t, err)
	if m.Firmware.state() != idle || m.Firmware.update() != updated {
		t.Errorf("its firmware is %+v", m.Firmware)
	}
	a.silent()
}

func TestDeviceActions(t *testing.T) {
	w := newWorld(t)
	w.run()
	a := w.connect(t, w.one)
	a.manage()
	for action, about := range map[string]string{Reboot: "mgmt/initiate/device/reboot", FactoryReset: "mgmt/initiate/device/factory_reset"} {
		r := a.initiate(action)
		a.answer(a.expect(about), 202, "null")
		if p := a.status(r); p.Status != Running {
			t.Errorf("%s: accepted: %+v", action, p)
		}
		a.manage() // it is back
		if p := a.status(r); p.Status != Succeeded {
			t.Errorf("%s: done: %+v", action, p)
		}
		r = a.initiate(action)
		a.answer(a.expect(about), 501, "null")
		if p := a.status(r); p.Status != Failed || !strings.Contains(p.Message, "501") {
			t.Errorf("%s: refused: %+v", action, p)
		}
	}
	// A device that was away when it was asked is asked again when it comes back, under
	// the same id, and not while it may still hear the first.
	a.leave()
	r := a.initiate(Reboot)
	eventually(t, func() bool { return w.sends(t, r) == 1 })
	a = w.connect(t, w.one)
	a.manage()
	a.silent()
	w.move(patience)
	w.kick()
	a.answer(a.expect("mgmt/initiate/device/reboot"), 202, "null")
	a.manage()
	if p := a.status(r); p.Status != Succeeded {
		t.Errorf("after it was away: %+v", p)
	}
}

func TestBundles(t *testing.T) {
	w := newWorld(t)
	w.run()
	a := w.connect(t, w.one)
	a.manage()
	lamp := Bundle{ID: "lamp", Actions: map[string]BundleAction{"blink": {Parameters: []BundleParameter{
		{Name: "times", Pattern: "[0-9]+", Required: true}, {Name: "colour", Default: "red"}, {Name: "why"}}}}}
	_, err := w.Initiate(t.Context(), w.admin, w.org, a.request("lamp/blink"))
	refused(t, "an action that there is not yet", err, errs.NotFound)
	_, err = w.PutBundle(t.Context(), w.admin, w.org, lamp, true)
	refused(t, "to replace what is not there", err, errs.NotFound)
	_, err = w.PutBundle(t.Context(), w.admin, w.org, lamp, false)
	must(t, err)
	_, err = w.PutBundle(t.Context(), w.admin, w.org, lamp, false)
	refused(t, "to make it twice", err, errs.Conflict)
	for name, b := range map[string]Bundle{"no action": {ID: "x"}, "a name of ours": {ID: "firmware", Actions: lamp.Actions}, "no id": {Actions: lamp.Actions},
		"no pattern": {ID: "x", Actions: map[string]BundleAction{"a": {Parameters: []BundleParameter{{Name: "p", Pattern: "("}}}}}} {
		_, err := w.PutBundle(t.Context(), w.admin, w.org, b, false)
		refused(t, name, err, errs.Invalid)
	}
	for name, p := range map[string][]Parameter{"one is missing": nil, "no number": {{"times", "3x"}}, "another": {{"times", "3"}, {"other", ""}}, "twice": {{"times", "3"}, {"times", "3"}}} {
		_, err := w.Initiate(t.Context(), w.admin, w.org, a.request("lamp/blink", p...))
		refused(t, name, err, errs.Invalid)
	}
	r := a.initiate("lamp/blink", Parameter{"times", "3"})
	h := a.expect("mgmt/custom/lamp/blink")
	if len(h.D.Fields) != 2 || string(h.D.Fields[0].Value) != `"3"` || string(h.D.Fields[1].Value) != `"red"` {
		t.Errorf("it is told %+v", h.D)
	}
	a.answer(h, 200, "null")
	if p := a.status(r); p.Status != Succeeded {
		t.Errorf("done: %+v", p)
	}
	must(t, w.DeleteBundle(t.Context(), w.admin, w.org, "lamp"))
	all, err := w.Bundles(t.Context(), w.admin, w.org)
	if err != nil || len(all) != 0 {
		t.Errorf("%d bundles are left, %v", len(all), err)
	}
}

func TestRequests(t *testing.T) {
	w := newWorld(t)
	a := w.connect(t, w.one)
	two := w.connect(t, w.device(t, "two"))
	a.manage()
	_, err := w.Initiate(t.Context(), w.admin, w.org, two.request(Reboot))
	refused(t, "a device that is not managed", err, errs.Denied)
	if code := two.ask("mgmt/manage", `{"supports":{"deviceActions":true}}`); code != codeOK {
		t.Fatal(code)
	}
	_, err = w.Initiate(t.Context(), w.admin, w.org, two.request(FirmwareUpdate))
	refused(t, "a device that does not support it", err, errs.Denied)
	both := a.request(Reboot)
	both.Devices = append(both.Devices, two.request(Reboot).Devices[0])
	none := both
	none.Devices = append(none.Devices, records.DeviceName{Type: "sensor", ID: "none"})
	_, err = w.Initiate(t.Context(), w.admin, w.org, none)
	refused(t, "a device that is not there", err, errs.NotFound)
	_, err = w.Initiate(t.Context(), w.admin, w.org, a.request(FirmwareDownload))
	refused(t, "firmware from nowhere", err, errs.Invalid)
	_, err = w.Initiate(t.Context(), w.admin, w.org, a.request(Reboot, Parameter{"x", "y"}))
	refused(t, "a parameter too many", err, errs.Invalid)
	limited := w.reader(t, "PD_STANDARD_APP", records.DeviceName{Type: "sensor", ID: "one"})
	_, err = w.Initiate(t.Context(), limited, w.org, both)
	refused(t, "a device outside its group", err, errs.NotFound)
	_, err = w.Initiate(t.Context(), w.reader(t, "PD_VISUALIZATION_APP"), w.org, both)
	refused(t, "who may only look", err, errs.Denied)

	r, err := w.Initiate(t.Context(), w.admin, w.org, both)
	must(t, err)
	_, err = w.Initiate(t.Context(), limited, w.org, a.request(FactoryReset))
	refused(t, "a device that is busy", err, errs.Conflict)
	over := a.request(FactoryReset)
	over.Override = true
	second, err := w.Initiate(t.Context(), limited, w.org, over)
	must(t, err)
	if p := a.status(r); p.Status != Cancelled {
		t.Errorf("what was overridden: %+v", p)
	}
	made, _, err := w.audit.Search(t.Context(), audit.Scope{Org: w.org}, audit.Filter{Action: "request.create"}, audit.Page{Limit: 1})
	if err != nil || len(made) != 1 || made[0].Detail["overrides"] != r.ID {
		t.Errorf("the record of what overrides it: %+v, %v", made, err)
	}
	if r, err = w.Request(t.Context(), w.admin, w.org, r.ID); err != nil || r.Devices != 2 || r.Running != 1 {
		t.Errorf("%+v, %v", r, err)
	}
	must(t, w.Cancel(t.Context(), w.admin, w.org, r.ID))
	if p := two.status(r); p.Status != Cancelled {
		t.Errorf("what was cancelled: %+v", p)
	}
	w.move(DefaultTimeout)
	must(t, w.end(t.Context()))
	if p := a.status(second); p.Status != TimedOut {
		t.Errorf("after its time: %+v", p)
	}
	if n, err := w.CountRequests(t.Context(), w.admin, w.org); err != nil || n != 2 {
		t.Errorf("%d requests, %v", n, err)
	}
	all, err := w.Requests(t.Context(), w.admin, w.org, "", 10)
	if err != nil || len(all) != 2 || all[0].ID != second.ID {
		t.Errorf("requests are %+v, %v", all, err)
	}
	progress, err := w.Progress(t.Context(), w.admin, w.org, r.ID, records.DeviceName{Type: "sensor", ID: "one"}, 10)
	if err != nil || len(progress) != 1 || progress[0].Device.ID != "two" {
		t.Errorf("progress after the first device is %+v, %v", progress, err)
	}
	elsewhere := w.newOrg(t)
	refused(t, "in another organisation", w.Cancel(t.Context(), w.admin, elsewhere, r.ID), errs.NotFound)
	refused(t, "in another organisation", w.Delete(t.Context(), w.admin, elsewhere, r.ID), errs.NotFound)
	must(t, w.Delete(t.Context(), w.admin, w.org, r.ID))
	_, err = w.Request(t.Context(), w.admin, w.org, r.ID)
	refused(t, "it is deleted", err, errs.NotFound)
	for action, want := range map[string]int{"request.create": 2, "request.cancel": 1, "request.timeout": 1, "request.delete": 1} {
		if n := w.recorded(t, action); n != want {
			t.Errorf("%s: %d audit records, want %d", action, n, want)
		}
	}
}

// What was sent when the server ended, before that was noted, is sent again under the
// same id.
func TestSentTwice(t *testing.T) {
	w := newWorld(t)
	a := w.connect(t, w.one)
	a.manage()
	r := a.initiate(Reboot)
	w.db.broken.Store(true)
	if _, err := w.sendDue(t.Context()); !errors.Is(err, errBroken) {
		t.Errorf("without a store: %v", err)
	}
	w.db.broken.Store(false)
	all, err := w.due(t.Context())
	must(t, err)
	must(t, w.sendAll(t.Context(), all))
	first := a.expect("mgmt/initiate/device/reboot")
	_, err = w.sendDue(t.Context())
	must(t, err)
	if again := a.expect("mgmt/initiate/device/reboot"); again.ReqID != first.ReqID {
		t.Errorf("asked under %q, then under %q", first.ReqID, again.ReqID)
	}
	a.answer(first, 202, "null")
	a.answer(first, 202, "null")
	a.manage()
	if p := a.status(r); p.Status != Succeeded {
		t.Errorf("%+v", p)
	}
}

// A device may answer before it is noted that it was asked. It must not be reset twice.
func TestAnsweredAtOnce(t *testing.T) {
	w := newWorld(t)
	a := w.connect(t, w.one)
	a.manage()
	for _, rc := range []int{202, 501} {
		a.initiate(FactoryReset)
		all, err := w.due(t.Context())
		must(t, err)
		must(t, w.sendAll(t.Context(), all))
		a.answer(a.expect("mgmt/initiate/device/factory_reset"), rc, "null")
		if n := w.waiting(t); n != 0 {
			t.Errorf("answered %d: %d devices are to be asked again if the server ends now", rc, n)
		}
		must(t, w.noteSent(t.Context(), all))
		if n := w.waiting(t); n != 0 {
			t.Errorf("answered %d: %d devices are to be asked again", rc, n)
		}
		a.manage()
	}
}
