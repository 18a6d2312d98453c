package console_test

import (
	"context"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/device/lastevent"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// The page of a device shows what is known about it, and nothing of any other. What
// clients say is text on it.
func TestPageOfOneDevice(t *testing.T) {
	f := start(t)
	org := string(f.first.Org.ID)
	path := "/devices/one?org=" + org + "&type=sensor&id=sensor-1"
	f.do(t, "GET", path).is(t, 401)
	f.signIn(t)
	a := f.do(t, "GET", path).is(t, 200).says(t, "<h1>sensor-1</h1>").says(t, "d:"+org+":sensor:sensor-1").says(t, "Never connected")
	checkPage(t, path, a.body)
	a = f.do(t, "GET", path+"&show=limits").is(t, 200).says(t, `<td class="number">4,242</td><td class="number">100,000</td>`).says(t, "None since")
	if strings.Contains(a.body, "org.connections") {
		t.Error("limits of the organisation are shown as the device's")
	}
	f.do(t, "GET", path+"&show=activity").is(t, 200).says(t, "None since")
	for _, id := range []string{"sensor-1", "sensor-2"} {
		who := "device:" + org + ":sensor:" + id
		f.events.Add(quota.Event{Org: org, Principal: who, Client: id + "<script>alert(1)</script>", Limit: quota.ClientSubscriptions, Outcome: quota.Refused})
		f.registry.RefusalLog.Note(refusal.Refusal{Org: org, Principal: who, Action: "publish", Topic: id + `"><img src=x>`, Reason: "no rule allows it"})
	}
	f.connected(t, f.first.Device, true)
	must(t, f.registry.Devices.SetDeviceDisabled(context.Background(), f.admin, f.first.Org.ID, "sensor", "sensor-1", true))
	for part, want := range map[string][]string{
		"":             {"192.0.2.7", "<h2>Disabled</h2>"},
		"limits":       {"sensor-1&lt;script&gt;"},
		"activity":     {"sensor-1&#34;&gt;&lt;img", "No rule allows it.", "Connected from 192.0.2.7", "device.disable", "<td data-label=\"Who\">Administrator (person)</td>"},
		"certificates": {"It has none"},
		"rights":       {"It cannot connect"},
		"diagnostics":  {"not registered for device management", "logged nothing in the last week"},
	} {
		a = f.do(t, "GET", path+"&show="+part).is(t, 200)
		checkPage(t, part, a.body)
		for _, w := range want {
			a.says(t, w)
		}
		if strings.Contains(a.body, "sensor-2") {
			t.Errorf("%s: what happened to another device is shown", part)
		}
	}
	f.do(t, "GET", "/?org="+org).is(t, 200).says(t, `href="/devices/one?org=`+org+`&amp;type=sensor&amp;id=sensor-1"`)
	for _, none := range []string{"/devices/one", "/devices/one?org=" + org, path + "x", path + "&show=x", "/devices/one?org=zzzzzz&type=sensor&id=sensor-1", "/devices/one?org=" + org + "&type=..&id=x"} {
		f.do(t, "GET", none).is(t, 404)
	}
	if a := f.do(t, "GET", "/devices/one?org="+org+"&type=..&id=%00"); a.status != 404 && a.status != 400 {
		t.Errorf("an id that no store can have: status %d", a.status)
	}

	// Dots are letters of a name like others.
	_, _, err := f.registry.Devices.CreateDevice(context.Background(), f.admin, records.Device{Org: auth.OrgID(org), Type: "sensor", ID: "..."})
	must(t, err)
	f.do(t, "GET", "/devices/one?org="+org+"&type=sensor&id=...").is(t, 200).says(t, "<h1>...</h1>")
}

// What a device may do is asked on its page, and answered with the rule.
func TestRightsOfADevice(t *testing.T) {
	f := start(t)
	f.signIn(t)
	path := "/devices/one?org=" + string(f.first.Org.ID) + "&type=sensor&id=sensor-1&show=rights"
	a := f.do(t, "GET", path).is(t, 200)
	if yes, no := strings.Count(a.body, ">yes</span>"), strings.Count(a.body, ">no</span>"); yes != 2 || no != 2 {
		t.Errorf("%d times yes and %d times no: %s", yes, no, a.body)
	}
	f.do(t, "GET", path+"&action=publish&topic=iot-2/evt/x/fmt/json").is(t, 200).says(t, "<strong>publish</strong>").says(t, "iot-2/type/sensor/id/sensor-1/evt/x/fmt/json")
	f.do(t, "GET", path+"&action=publish&topic=a/%23").is(t, 200).says(t, `class="wrong"`)
	f.do(t, "GET", path+"&action=eat&topic=a").is(t, 400)
}

// Each change asks first, and does what it says.
func TestChangeADevice(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx, org := context.Background(), f.first.Org.ID
	of := func(more ...string) url.Values {
		q := url.Values{"org": {string(org)}, "type": {"sensor"}, "id": {"sensor-1"}}
		for i := 0; i < len(more); i += 2 {
			q.Set(more[i], more[i+1])
		}
		return q
	}
	// follow does one thing, and returns the page that it leads to.
	follow := func(what string, q url.Values) answer {
		t.Helper()
		a := f.post(t, "/devices/one/"+what, q).is(t, http.StatusSeeOther)
		return f.do(t, "GET", a.header.Get("Location")).is(t, 200)
	}
	device := func() records.Device {
		d, err := f.registry.Devices.Device(ctx, f.admin, org, "sensor", "sensor-1")
		must(t, err)
		return d
	}
	if follow("disable", of()).says(t, "It is disabled").says(t, "Enable it"); !device().Disabled {
		t.Error("it is not disabled")
	}
	if follow("enable", of()); device().Disabled {
		t.Error("it is not enabled")
	}
	f.post(t, "/devices/one/lock", of("hours", "24")).is(t, http.StatusUnprocessableEntity).says(t, "Reason must explain")
	f.post(t, "/devices/one/lock", of("hours", "x", "reason", "y")).is(t, http.StatusUnprocessableEntity)
	follow("lock", of("hours", "24", "reason", "<i>lost")).says(t, "&lt;i&gt;lost").says(t, "Unlock it")
	if locks, err := f.registry.Locks.Locks(ctx, f.admin, org); err != nil || len(locks) != 1 || locks[0].Target != "device:sensor:sensor-1" || locks[0].Expires.IsZero() {
		t.Errorf("locks %+v, %v", locks, err)
	}
	follow("unlock", of())
	if locks, _ := f.registry.Locks.Locks(ctx, f.admin, org); len(locks) != 0 {
		t.Errorf("locks %+v", locks)
	}

	secret := regexp.MustCompile(`<code>([A-Za-z0-9]{32})</code>`)
	if m := secret.FindStringSubmatch(f.post(t, "/devices/one/rotate", of("hours", "1")).is(t, 200).body); m == nil || m[1] == f.first.DeviceToken.Reveal() || device().TokenVersion != 2 {
		t.Errorf("a new token: %v, version %d", m, device().TokenVersion)
	}
	if m := secret.FindStringSubmatch(f.post(t, "/devices/one/enrol", of()).is(t, 200).body); m == nil {
		t.Error("no token to enrol with")
	}
	f.post(t, "/devices/one/revoke", of("serial", "00")).is(t, http.StatusUnprocessableEntity).says(t, "not found")
	f.post(t, "/devices/one/restart", of()).is(t, http.StatusUnprocessableEntity).says(t, "managed")
	f.post(t, "/devices/one/eat", of()).is(t, 404)

	f.becomes(t, org, "PD_READER_USER")
	a := f.do(t, "GET", "/devices/one?"+of().Encode()).is(t, 200)
	if strings.Contains(a.body, `action="/devices`) {
		t.Error("a reader is offered a change")
	}
	f.post(t, "/devices/one/delete", of()).is(t, http.StatusUnprocessableEntity).says(t, "requires the permission")
	must(t, f.registry.Devices.DeleteDevice(ctx, f.admin, org, "sensor", "sensor-1"))
	f.post(t, "/devices/one/disable", of()).is(t, 404)
}

func TestDeleteADevice(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	a := f.post(t, "/devices/one/delete", url.Values{"org": {org}, "type": {"sensor"}, "id": {"sensor-1"}}).is(t, http.StatusSeeOther)
	f.do(t, "GET", a.header.Get("Location")).is(t, 200).says(t, "Deleted").says(t, "No devices yet")
}

func TestReplaceAndEraseADevice(t *testing.T) {
	f := start(t)
	f.signIn(t)
	form := url.Values{"org": {string(f.first.Org.ID)}, "type": {"sensor"}, "id": {"sensor-1"}, "device": {"sensor:sensor-1"}, "history": {"keep"}}
	f.do(t, "GET", "/devices/one?"+form.Encode()).is(t, 200).says(t, "Erase sensor-1")
	f.post(t, "/devices/one/delete", form).is(t, http.StatusSeeOther)
	f.post(t, "/devices/new", form).is(t, 200)
	f.do(t, "GET", "/devices/erase?"+form.Encode()).is(t, 200).says(t, "Erase for good")
	form.Set("deleted", "yes")
	f.post(t, "/devices/erase", form).is(t, http.StatusUnprocessableEntity).says(t, "has this id now")
	form.Del("deleted")
	f.post(t, "/devices/erase", form).is(t, 200).says(t, "sensor:sensor-1 is erased").says(t, "Backups")
	f.post(t, "/devices/new", form).is(t, http.StatusUnprocessableEntity).says(t, "no deleted device")
	form.Set("device", "sensor:never")
	f.post(t, "/devices/erase", form).is(t, http.StatusUnprocessableEntity).says(t, "not found")
}

// The latest events are on the page at once, if they are kept.
func TestLatestEventsOfADevice(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	org := f.first.Org.ID
	q := url.Values{"org": {string(org)}, "type": {"sensor"}, "id": {"sensor-1"}}
	path := "/devices/one?" + q.Encode()
	f.do(t, "GET", path).is(t, 200).says(t, "Keep the latest events")
	f.post(t, "/devices/one/keep", q).is(t, http.StatusSeeOther)
	if c, err := f.latest.Choice(ctx, f.admin, org); err != nil || c != (lastevent.Choice{Kept: true, Days: lastevent.DefaultDays}) {
		t.Fatalf("%+v, %v", c, err)
	}
	keep, stop := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() { defer close(ended); f.latest.Run(keep) }()
	defer func() { stop(); <-ended }()
	for { // until it has its session, and has written what came
		f.publish(t, org, "iot-2/type/sensor/id/sensor-1/evt/status/fmt/json", `{"<b>celsius": 21.5}`)
		if all, err := f.latest.Events(ctx, f.admin, org, "sensor", "sensor-1", ""); err == nil && len(all) > 0 {
			break
		}
		must(t, ctx.Err())
		time.Sleep(50 * time.Millisecond)
	}
	a := f.do(t, "GET", path).is(t, 200).says(t, "<h3>status</h3>").says(t, "&lt;b&gt;celsius</dt><dd>21.5</dd>")
	checkPage(t, path, a.body)
}

// A sink takes what a session is sent, and forgets it.
type sink struct{}

func (sink) Deliver(*engine.Message, engine.Delivery) {}
func (sink) Wake()                                    {}
func (sink) Lost(error)                               {}

// The page tells of the session that waits for a device, and of nobody else's.
func TestSessionOfADevice(t *testing.T) {
	f := start(t)
	f.signIn(t)
	path := "/devices/one?org=" + string(f.first.Org.ID) + "&type=sensor&id=sensor-1"
	if a := f.do(t, "GET", path).is(t, 200); strings.Contains(a.body, "<dt>Session") {
		t.Error("there is a session before the first connection")
	}
	c, err := f.engine.Claim(t.Context(), engine.Claim{ID: engine.SessionID{Owner: f.first.Device.Principal(), Client: "one"}, Expiry: time.Hour, Sink: sink{}})
	must(t, err)
	const commands = "iot-2/type/sensor/id/sensor-1/cmd/"
	filter, err := topic.ParseFilter(commands + "#")
	must(t, err)
	_, err = c.Session.Subscribe(t.Context(), []engine.Subscription{{Filter: filter, QoS: 1}})
	must(t, err)
	must(t, c.Session.Close(t.Context(), engine.Close{Expiry: time.Hour}))
	name, err := topic.ParseName(commands + "light/fmt/json")
	must(t, err)
	kept := make(chan error, 1)
	f.engine.Publish(t.Context(), &engine.Message{Org: f.first.Org.ID, Topic: name, QoS: 1, From: auth.Principal{Org: f.first.Org.ID, Kind: auth.Application, ID: "x"}}, func(err error) { kept <- err })
	must(t, <-kept)
	page := f.do(t, "GET", path).is(t, 200).says(t, "1 subscribed, 1 waiting for it")
	_, rest, _ := strings.Cut(page.body, `persists while it is offline; <a href="`)
	link, _, _ := strings.Cut(rest, `"`)
	f.do(t, "GET", strings.ReplaceAll(link, "&amp;", "&")).is(t, 200).says(t, commands+"#")
}

func TestHandOverADevice(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := f.first.Org.ID
	form := url.Values{"org": {string(org)}, "type": {"sensor"}, "id": {"sensor-1"}, "to": {"okafor"}, "credentials": {"replace"}, "do": {"check"}}
	f.do(t, "GET", "/devices/one?"+form.Encode()).is(t, 200).says(t, "/devices/handover?")
	page := f.do(t, "GET", "/devices/handover?"+form.Encode()).is(t, 200).omits(t, "Hand it over")
	checkPage(t, "/devices/handover", page.body)
	f.post(t, "/devices/handover", form).says(t, "not found")
	f.post(t, "/groups", url.Values{"org": {string(org)}, "group": {"okafor"}}).is(t, http.StatusSeeOther)
	form.Set("date", "2099-01-01T00:00")
	f.post(t, "/devices/handover", form).is(t, http.StatusUnprocessableEntity).says(t, "in the future")
	form.Set("date", "2025-03-01T00:00")
	f.post(t, "/devices/handover", form).is(t, 200).says(t, "what would happen</h2>").omits(t, "Its hand-overs").omits(t, "data-copy")
	form.Set("do", "hand-over")
	page = f.post(t, "/devices/handover", form).is(t, 200).says(t, "It is handed over").says(t, "Its hand-overs").says(t, "data-copy")
	checkPage(t, "/devices/handover", page.body)
}
