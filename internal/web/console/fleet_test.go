package console_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"html"
	"mime/multipart"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// sensors creates devices of the type sensor.
func (f *fixture) sensors(t *testing.T, ids ...string) (all []records.Device) {
	t.Helper()
	var wanted []devices.NewDevice
	for _, id := range ids {
		wanted = append(wanted, devices.NewDevice{Device: records.Device{Type: "sensor", ID: id}})
	}
	made, err := f.registry.Devices.CreateDevices(t.Context(), f.admin, f.first.Org.ID, wanted)
	require.OK(t, err)
	for _, d := range made {
		require.OK(t, d.Err)
		all = append(all, d.Device)
	}
	return all
}

// admits reports whether the verifier lets a device in with a token.
func (f *fixture) admits(t *testing.T, name, token string) bool {
	t.Helper()
	_, err := f.registry.Verifier.Verify(t.Context(), auth.Credentials{
		ClientID: "d:" + string(f.first.Org.ID) + ":" + name, Username: "use-token-auth", Password: secret.New(token), HasUsername: true, HasPassword: true,
	})
	return err == nil
}

// opens gets a page that must be there and well-formed.
func (f *fixture) opens(t *testing.T, path string) answer {
	t.Helper()
	a := f.do(t, "GET", path).is(t, http.StatusOK)
	checkPage(t, path, a.body)
	return a
}

func (a answer) omits(t *testing.T, text string) answer {
	t.Helper()
	if strings.Contains(a.body, text) {
		t.Errorf("the page says %q: %s", text, a.body)
	}
	return a
}

// matches returns the first group of each match of a pattern, as text.
func (a answer) matches(pattern string) (all []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(a.body, -1) {
		all = append(all, html.UnescapeString(m[1]))
	}
	return all
}

func (a answer) listsDevices(t *testing.T, want string) answer {
	t.Helper()
	if got := strings.Join(a.matches(`<th scope="row"><a href="/devices/one\?[^"]*">([^<]+)</a>`), " "); got != want {
		t.Errorf("the list has %q, want %q", got, want)
	}
	return a
}

// Each count leads to as many devices, and a member who is limited to a group counts only its own.
func TestOverviewCounts(t *testing.T) {
	f := start(t)
	f.signIn(t)
	for _, d := range f.sensors(t, "up-10", "up-2", "left", "barred")[:2] {
		f.connected(t, d, true)
	}
	f.admits(t, "sensor:barred", "not-its-token")
	a := f.opens(t, "/").says(t, "Refused: wrong token").omits(t, "Disk latency")
	if got := strings.Join(a.matches(`</span> <strong>(\d+)</strong>`), " "); got != "2 2 1 0" {
		t.Errorf("the counts are %s", got)
	}
	links := a.matches(`<a class="count"[^>]* href="([^"]+)"`)
	for i, want := range []string{"up-2 up-10", "left sensor-1", "barred", ""} {
		f.opens(t, links[i]).listsDevices(t, want)
	}

	f.sensors(t, strings.Fields("a b c d e f g h")...)
	a = f.opens(t, "/").says(t, "All 13 devices").says(t, "data-partial")
	if cards := a.matches(`data-source="sensor/([^"]+)"`); len(cards) != 12 || cards[0] != "up-2" {
		t.Errorf("the cards are %v", cards)
	}

	f.joinHall(t, "member")
	a = f.opens(t, "/").omits(t, "barred").omits(t, "up-2")
	if got := strings.Join(a.matches(`</span> <strong>(\d+)</strong>`), " "); got != "0 1 0 0" {
		t.Errorf("the counts within a group are %s", got)
	}
	f.opens(t, "/devices?search=up").listsDevices(t, "")
}

func TestOverviewWithoutDevices(t *testing.T) {
	f := start(t)
	f.signIn(t)
	_, err := f.registry.Orgs.CreateOrg(t.Context(), f.admin, records.Org{ID: "plain0", Profile: records.ProfilePlain})
	require.OK(t, err)
	f.opens(t, "/?org=plain0").says(t, "Connected</span> <strong>4,321<").says(t, "Manage MQTT users").omits(t, "Offline")
}

func TestDevicePageSaysWhatIsWrong(t *testing.T) {
	f := start(t)
	f.signIn(t)
	const page = "/devices/one?type=sensor&id=sensor-1"
	f.opens(t, page).says(t, "<h2>Never connected</h2>")
	f.connected(t, f.first.Device, true)
	f.opens(t, page).omits(t, `class="trouble"`)
	f.presence.Note(presence.Event{Who: f.first.Device.Principal(), Client: presence.ClientOf(f.first.Device), Cause: presence.ByNetwork})
	require.OK(t, f.presence.Write(t.Context()))
	f.opens(t, page).says(t, "Offline: the connection was lost").says(t, "Check its power")
	for range 5 {
		f.admits(t, "sensor:sensor-1", "not-its-token")
	}
	for _, part := range []string{"", "&show=diagnostics"} {
		f.opens(t, page+part).says(t, "<h2>Refused: wrong token</h2>").says(t, "Refused 5 times").says(t, "Create a new token")
	}
	f.joinHall(t, rbac.Viewer)
	f.opens(t, page).says(t, "<h2>Not connected</h2>").omits(t, "wrong token")
	f.joinAs(t, rbac.Viewer)
	f.opens(t, page).says(t, "<h2>Refused</h2>").omits(t, "wrong token").omits(t, "Create a new token").omits(t, "/devices/edit")
}

// reads stores the latest reading of a sensor's channel: a float64, or a string.
func (f *fixture) reads(t *testing.T, id, channel string, value any) {
	t.Helper()
	now := time.Now().UnixMilli()
	r := tsdb.Reading{Name: tsdb.Name{Source: "sensor:" + id, Channel: channel}, Time: now, Arrived: now}
	r.Value, _ = value.(float64)
	r.Text, _ = value.(string)
	_, err := f.alarms.History.Store.Append(t.Context(), f.first.Org.ID, []tsdb.Reading{r}, nil)
	require.OK(t, err)
}

func TestValueColumns(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.withReading(t)
	f.sensors(t, "cold", "mute", "warm", "odd")
	f.reads(t, "cold", "celsius", -18.0)
	f.reads(t, "warm", "celsius", 9.0)
	f.reads(t, "odd", "celsius", "<b>broken")
	displays := map[string]history.Display{"celsius": {Label: "Temperature", Decimals: new(1)}}
	require.OK(t, f.alarms.History.SetTypeDisplays(t.Context(), f.admin, f.first.Org.ID, "sensor", displays))

	f.opens(t, "/devices").says(t, "<small>Temperature</small> 9.0 °C").says(t, `name="column" value="celsius"`).omits(t, "<b>broken")
	f.opens(t, "/devices?columns=set&column=celsius&sort=-value:celsius").listsDevices(t, "sensor-1 warm cold odd mute")
	f.opens(t, "/devices?sort=value:celsius").listsDevices(t, "cold warm sensor-1 odd mute").says(t, `data-label="Temperature">-18.0 °C<`)
	f.opens(t, "/devices?columns=set").says(t, "Latest values")
	f.do(t, "GET", "/devices?columns=set"+strings.Repeat("&column=a", 7)).is(t, http.StatusBadRequest)

	var ids []string
	for i := range 1000 {
		ids = append(ids, fmt.Sprint("x", i))
	}
	f.sensors(t, ids[:50]...)
	next := f.opens(t, "/devices?sort=-value:celsius").matches(`href="([^"]+)" rel="next"`)
	f.opens(t, next[0]).listsDevices(t, "x45 x46 x47 x48 x49")
	f.sensors(t, ids[50:]...)
	f.reads(t, "x999", "celsius", 99.0) // the last of 1,005 by name
	f.opens(t, "/devices?sort=-value:celsius").listsDevices(t, "x999 sensor-1 warm cold odd mute "+strings.Join(ids[:44], " "))
}

// The text that a rule looks for is shown to those who may see the reading.
func TestAlarmOnAText(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.withReading(t)
	f.reads(t, "sensor-1", "door", "ajar")
	_, err := f.alarms.Create(t.Context(), f.admin, f.first.Org.ID, alarm.Rule{Name: "Door", Channel: "door", Equals: "ajar"})
	require.OK(t, err)
	pages := []string{"/", "/alarms", "/devices/one?type=sensor&id=sensor-1"}
	for _, page := range pages {
		f.opens(t, page).says(t, "door is &#34;ajar&#34;").omits(t, "matching the rule")
	}
	id := f.opens(t, pages[2]).matches(`Alarm: <a href="/alarms/(\w+)`)[0]
	form := url.Values{"org": {string(f.first.Org.ID)}, "id": {id}, "do": {"acknowledge"}, "device": {"yes"}}
	back := f.post(t, "/alarms", form).is(t, http.StatusSeeOther).header.Get("Location")
	f.opens(t, back).says(t, "<h1>sensor-1</h1>").says(t, "· acknowledged")

	f.post(t, "/roles/new", url.Values{
		"org": {string(f.first.Org.ID)}, "name": {"blind"}, "permission": {"org:read", "device:read", "alert:read"},
	}).is(t, http.StatusSeeOther)
	f.becomes(t, f.first.Org.ID, "blind")
	for _, page := range append(pages, "/devices") {
		f.opens(t, page).omits(t, "ajar").omits(t, "10.5")
	}
}

func TestEditDevice(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx, org := t.Context(), f.first.Org.ID
	a := f.opens(t, "/devices/edit?type=sensor&id=sensor-1")
	form := url.Values{}
	const field = `<input(?: type="hidden")? name=`
	values := a.matches(field + `"[^"]+"(?: type="text")? value="([^"]*)"`)
	for i, name := range a.matches(field + `"([^"]+)"`) {
		form.Set(name, values[i])
	}
	// The device reports its firmware while the form is open.
	_, err := f.registry.Devices.DescribeDevice(ctx, f.admin, org, "sensor", "sensor-1", records.DetailsChange{Info: []byte(`{"fwVersion":"2.4.0"}`)})
	require.OK(t, err)
	form.Set("description", "<b>Dairy")
	for field, wrong := range map[string]string{"position": "91, 8", "gateway": "hub:none", "model": strings.Repeat("東", 501)} {
		form.Set(field, wrong)
		f.post(t, "/devices/edit", form).is(t, http.StatusUnprocessableEntity).says(t, "&lt;b&gt;Dairy")
		form.Set(field, "")
	}
	f.opens(t, "/devices?search=dairy").listsDevices(t, "")
	form.Set("position", "53.0793, 8.8017")
	back := f.post(t, "/devices/edit", form).is(t, http.StatusSeeOther).header.Get("Location")
	f.opens(t, back).says(t, "&lt;b&gt;Dairy").says(t, "2.4.0").says(t, "53.07930, 8.80170")
	f.opens(t, "/devices?search=dairy").listsDevices(t, "<b>Dairy")

	f.joinHall(t, rbac.Viewer)
	f.post(t, "/devices/edit", form).is(t, http.StatusForbidden)
}

// importStep sends the import form, with a file unless that is empty.
func (f *fixture) importStep(t *testing.T, file string, fields ...string) answer {
	t.Helper()
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for i := 0; i < len(fields); i += 2 {
		require.OK(t, form.WriteField(fields[i], fields[i+1]))
	}
	if file != "" {
		part, err := form.CreateFormFile("file", "devices.csv")
		require.OK(t, err)
		_, err = part.Write([]byte(file))
		require.OK(t, err)
	}
	require.OK(t, form.Close())
	return f.send(t, "POST", "/devices/import?org="+string(f.first.Org.ID), &body, "Content-Type", form.FormDataContentType())
}

// download returns the file that a page offers.
func (a answer) download(t *testing.T) string {
	t.Helper()
	link, err := url.PathUnescape(a.matches(`href="data:text/csv;base64,([^"]+)"`)[0])
	require.OK(t, err)
	file, err := base64.StdEncoding.DecodeString(link)
	require.OK(t, err)
	return string(file)
}

func TestImportDevices(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.importStep(t, f.opens(t, "/devices/import").download(t)).is(t, http.StatusOK).says(t, "2 devices will be created")

	const file = "\ufeffSerial;ID;Owner;Type;Gateway;Token\r\n007;p1;Ann;;hub:h1;\r\n;h1;;hub;;\r\n;p2;;;;its-own-token\r\n1;sensor-1;;sensor;;\r\n"
	preview := f.importStep(t, file, "type", "pump").is(t, http.StatusOK)
	checkPage(t, "preview", preview.body)
	preview.says(t, "3 devices will be created").says(t, "1 already exists").says(t, "<strong>hub</strong> (gateways)").says(t, "<strong>Owner</strong>")
	f.opens(t, "/devices").listsDevices(t, "sensor-1").omits(t, "pump")

	previewed := preview.matches(`name="previewed" value="([^"]+)"`)[0]
	done := f.importStep(t, "", "previewed", previewed, "type", "pump").is(t, http.StatusOK).says(t, "3 devices created")
	lines := strings.Fields(done.download(t))
	if len(lines) != 3 || !f.admits(t, "pump:p1", strings.Split(lines[1], ",")[4]) || !f.admits(t, "pump:p2", "its-own-token") {
		t.Errorf("the tokens are %q", lines)
	}
	if !f.admits(t, "sensor:sensor-1", f.first.DeviceToken.Reveal()) {
		t.Error("an existing device has lost its token")
	}
	f.opens(t, "/devices?search=007&gateway=hub:h1").listsDevices(t, "p1")
	f.importStep(t, "", "previewed", previewed, "type", "pump").says(t, "0 devices created").says(t, "4 already exist")
	f.opens(t, "/devices?search=SN77").listsDevices(t, "")
	details := f.importStep(t, "type,id,serial,place\npump,p1,,Bremen\nsensor,sensor-1,SN77,\n").matches(`name="previewed" value="([^"]+)"`)[0]
	f.importStep(t, "", "previewed", details, "update", "yes").says(t, "2 updated")
	f.opens(t, "/devices?search=007+bremen").listsDevices(t, "p1")
	f.opens(t, "/devices?search=SN77").listsDevices(t, "sensor-1")

	for file, want := range map[string]string{
		"":                                     "Choose a file",
		"type,id\npump,a b\npump,c\npump,c\n":  "Line 4: pump:c is already in line 3",
		"type,id,gateway\npump,c,pump:p1\n":    "Line 2: pump:p1 is not a gateway",
		"type,id,gateway\npump,c,hub:none\n":   "there is no gateway hub:none",
		"id\nc\n":                              "no column",
		strings.Repeat("pump,c\n", 2<<20/7+10): "more than 2 MiB",
	} {
		f.importStep(t, file).is(t, http.StatusUnprocessableEntity).says(t, want)
	}
	f.joinHall(t, rbac.Manager)
	f.importStep(t, "", "previewed", previewed).is(t, http.StatusForbidden)
}

// While the inventory reads a large fleet, pages say so instead of waiting.
func TestPagesWhileDevicesAreRead(t *testing.T) {
	f := start(t)
	f.signIn(t)
	require.OK(t, f.db.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		_, err := tx.ExecContext(t.Context(), `INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at)
			WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 10000)
			SELECT $1, 'sensor', 'd' || i, 'u' || i, 'Device', `+dbtest.Blob("00")+`, 1, 1 FROM c`, f.first.Org.ID)
		return err
	}))
	for page, waiting := range map[string]string{"/": "Counting the devices", "/devices": "Reading the devices"} {
		f.registry.Restored(f.first.Org.ID)
		f.opens(t, page).says(t, waiting).says(t, `hx-trigger="every 1s"`).omits(t, "No devices yet")
		f.opens(t, page).says(t, "10,001")
	}
}

func TestAcknowledgeAllAlarmsOfARule(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.withReading(t)
	f.sensors(t, "a", "b", "c")
	for _, id := range []string{"a", "b", "c"} {
		f.reads(t, id, "door", "ajar")
	}
	_, err := f.alarms.Create(t.Context(), f.admin, f.first.Org.ID, alarm.Rule{Name: "Door", Channel: "door", Equals: "ajar"})
	require.OK(t, err)
	form := url.Values{"org": {string(f.first.Org.ID)}, "do": {"acknowledge-all"}, "rule": {"Door"}, "only_where": {`id =`}}
	f.post(t, "/alarms", form).omits(t, "Alarms acknowledged")
	form.Set("only_where", `metadata.regoin != "north"`)
	f.post(t, "/alarms", form).says(t, "No device has metadata")
	f.opens(t, "/alarms?of=Door").says(t, `value="acknowledge"`)
	f.opens(t, "/alarms?of=Other").omits(t, `value="acknowledge"`)
	form.Set("only_where", `id = "a"`)
	f.post(t, "/alarms", form).is(t, http.StatusOK).says(t, "Alarms acknowledged: 1.")
	form.Del("only_where")
	f.post(t, "/alarms", form).is(t, http.StatusOK).says(t, "Alarms acknowledged: 2.").omits(t, "no time for the rest")
}

func TestSortingConvertsUnits(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx, org := t.Context(), f.first.Org.ID
	f.sensors(t, "heater", "kettle")
	f.reads(t, "sensor-1", "power", 900.0)
	f.reads(t, "heater", "power", 10.0)
	f.reads(t, "kettle", "power", 2000.0)
	require.OK(t, f.alarms.History.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		const named = `INSERT INTO channel_unit (org, source, channel, unit)
			VALUES ($1, 'sensor:sensor-1', 'power', 'W'), ($1, 'sensor:heater', 'power', 'kW'), ($1, 'sensor:kettle', 'power', 'W')`
		return store.Exec(ctx, tx, named, org)
	}))
	f.opens(t, "/devices?sort=-value:power").listsDevices(t, "heater kettle sensor-1")
}
