package console_test

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// connected has a device connect, or end its connection, as the broker tells of it.
func (f *fixture) connected(t testing.TB, d records.Device, is bool) {
	t.Helper()
	f.presence.Note(presence.Event{Who: d.Principal(), Client: presence.ClientOf(d), Connected: is, Protocol: "5.0", Address: "192.0.2.7", Cause: presence.ByClient})
	must(t, f.presence.Write(context.Background()))
}

// Devices are found by words, type, group and state.
func TestFindDevices(t *testing.T) {
	f := start(t)
	org := f.first.Org.ID
	path := "/devices?org=" + string(org)
	f.do(t, "GET", path).is(t, http.StatusUnauthorized)
	f.signIn(t)
	ctx := context.Background()
	_, err := f.registry.Devices.CreateDeviceType(ctx, f.admin, records.DeviceType{Org: org, ID: "gw", Class: records.ClassGateway})
	must(t, err)
	made := map[string]records.Device{}
	for _, d := range []records.Device{{Type: "gw", ID: "cellar"}, {Type: "sensor", ID: "kitchen-1"}, {Type: "sensor", ID: "kitchen-2"}, {Type: "sensor", ID: "hall"}} {
		d.Org = org
		made[d.ID], _, err = f.registry.Devices.CreateDevice(ctx, f.admin, d)
		must(t, err)
	}
	_, err = f.registry.Devices.CreateGroup(ctx, f.admin, records.Group{Org: org, ID: "g1", Name: "<b>Ground floor"})
	must(t, err)
	must(t, f.registry.Devices.ChangeGroupDevices(ctx, f.admin, org, "g1", []records.DeviceName{{Type: "sensor", ID: "hall"}, {Type: "gw", ID: "cellar"}}, nil))
	f.connected(t, made["cellar"], true)
	f.connected(t, made["hall"], true)
	f.connected(t, made["hall"], false)
	must(t, f.registry.Devices.SetDeviceDisabled(ctx, f.admin, org, "sensor", "kitchen-2", true))

	row := regexp.MustCompile(`<th scope="row"><a href="/devices/one\?[^"]*">([^<]+)</a>`)
	for query, want := range map[string]string{
		"":                           "cellar hall kitchen-1 kitchen-2 sensor-1",
		"&name=kit":                  "kitchen-1 kitchen-2",
		"&name=+kitchen-1+":          "kitchen-1",
		"&type=gw":                   "cellar",
		"&state=connected":           "cellar",
		"&state=connected&type=gw":   "cellar",
		"&state=connected&type=a":    "",
		"&state=offline":             "hall kitchen-1 sensor-1",
		"&search=KITCHEN&sort=-name": "kitchen-2 kitchen-1",
		"&search=%3Cscript%3E":       "",
		"&sort=state":                "hall kitchen-1 sensor-1 kitchen-2 cellar",
		"&state=away&name=h":         "hall",
		"&state=away&name=x":         "",
		"&state=disabled":            "kitchen-2",
		"&group=g1":                  "cellar hall",
		"&group=g1&name=h&state=":    "hall",
		"&group=g1&state=connected":  "cellar",
		"&gateway=gw:cellar":         "",
		"&name=%3Cscript%3E":         "",
		"&type=sensor&name=kitchen-": "kitchen-1 kitchen-2",
	} {
		a := f.do(t, "GET", path+query).is(t, http.StatusOK)
		checkPage(t, query, a.body)
		if strings.Contains(a.body, "<b>Ground") || !strings.Contains(query, "gateway") && !strings.Contains(a.body, "&lt;b&gt;Ground floor") {
			t.Errorf("%s: the group is not there, or is markup", query)
		}
		var got []string
		for _, m := range row.FindAllStringSubmatch(a.body, -1) {
			got = append(got, m[1])
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: found %q, want %q", query, got, want)
		}
		if want == "" && !strings.Contains(a.body, "No matching devices") {
			t.Errorf("%s: the page does not say that there is none", query)
		}
	}
	for _, wrong := range []string{"&state=x", "&sort=x", "&after=x", "&state=away&after=x", "&group=g1&after=x"} {
		f.do(t, "GET", path+wrong).is(t, http.StatusBadRequest)
	}
	f.do(t, "GET", path+"&group=none").is(t, http.StatusNotFound)
	f.do(t, "GET", "/devices?org=zzzzzz").is(t, http.StatusNotFound)
}

// One page leads to the next, and each device is on one of them.
func TestPagesOfDevices(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := f.first.Org.ID
	var all []devices.NewDevice
	for i := range 119 {
		all = append(all, devices.NewDevice{Device: records.Device{Type: "sensor", ID: fmt.Sprintf("d%03d", i)}})
	}
	made, err := f.registry.Devices.CreateDevices(context.Background(), f.admin, org, all)
	must(t, err)
	for _, d := range made {
		must(t, d.Err)
		f.presence.Note(presence.Event{Who: d.Principal(), Client: presence.ClientOf(d.Device), Connected: true})
	}
	must(t, f.presence.Write(context.Background()))
	next := regexp.MustCompile(`href="([^"]+)" rel="next"`)
	for query, want := range map[string]int{"": 120, "&name=d": 119, "&state=connected": 119} {
		seen := map[string]bool{}
		path := "/devices?org=" + string(org) + query
		for range 4 {
			a := f.do(t, "GET", path).is(t, http.StatusOK)
			for _, m := range regexp.MustCompile(`&amp;id=([^"]+)"`).FindAllStringSubmatch(a.body, -1) {
				if seen[m[1]] {
					t.Errorf("%s: %s appears twice", query, m[1])
				}
				seen[m[1]] = true
			}
			m := next.FindStringSubmatch(a.body)
			if m == nil {
				break
			}
			path = strings.ReplaceAll(m[1], "&amp;", "&")
		}
		if len(seen) != want {
			t.Errorf("%q: %d devices, want %d", query, len(seen), want)
		}
	}
}

// A device is made with its type, and its token is on that page only.
func TestMakeADevice(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	a := f.do(t, "GET", "/devices/new?org="+org).is(t, http.StatusOK).says(t, `value="sensor"`)
	checkPage(t, "/devices/new", a.body)
	form := url.Values{"org": {org}, "class": {"Gateway"}, "type": {"hub"}, "id": {"cellar"}}
	a = f.post(t, "/devices/new", form).is(t, http.StatusOK).says(t, "cellar is ready").says(t, "g:"+org+":hub:cellar").says(t, "use-token-auth")
	checkPage(t, "/devices/new", a.body)
	token := regexp.MustCompile(`<code>([A-Za-z0-9]{32})</code>`).FindStringSubmatch(a.body)
	if token == nil {
		t.Fatalf("no token on the page: %s", a.body)
	}
	if a := f.do(t, "GET", "/devices/one?org="+org+"&type=hub&id=cellar").is(t, http.StatusOK); strings.Contains(a.body, token[1]) {
		t.Error("the token is shown again")
	}
	f.post(t, "/devices/new", form).is(t, http.StatusUnprocessableEntity).says(t, "exists").says(t, `value="cellar"`)
	for wrong, want := range map[string][2]string{
		"class":   {"Device", "is one of gateways"},
		"id":      {"a b", "may contain letters"},
		"type":    {"sensor", "is one of devices"},
		"gateway": {"cellar", "is a gateway itself"},
	} {
		other := url.Values{"org": {org}, "class": {"Gateway"}, "type": {"hub"}, "id": {"other"}}
		other.Set(wrong, want[0])
		f.post(t, "/devices/new", other).is(t, http.StatusUnprocessableEntity).says(t, want[1])
	}
	f.post(t, "/devices/new", url.Values{"org": {org}, "type": {"sensor"}, "id": {"oven"}, "gateway": {"cellar"}}).is(t, http.StatusOK)
	f.do(t, "GET", "/devices?org="+org+"&gateway=hub:cellar").is(t, http.StatusOK).says(t, ">oven</a>")
}

func TestDeviceTypes(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	f.post(t, "/devices/types/make", url.Values{"org": {org}, "type": {"meter"}, "description": {"<i>of water"}}).is(t, http.StatusSeeOther)
	a := f.do(t, "GET", "/devices/types?org="+org).is(t, http.StatusOK).says(t, ">meter</a>").says(t, "&lt;i&gt;of water")
	checkPage(t, "/devices/types", a.body)
	f.post(t, "/devices/types/make", url.Values{"org": {org}, "type": {"meter"}}).is(t, http.StatusUnprocessableEntity).says(t, "exists")
	f.post(t, "/devices/types/delete", url.Values{"org": {org}, "type": {"sensor"}}).is(t, http.StatusUnprocessableEntity).says(t, "has devices")
	f.post(t, "/devices/types/delete", url.Values{"org": {org}, "type": {"meter"}}).is(t, http.StatusSeeOther)
	f.post(t, "/devices/types/other", url.Values{"org": {org}}).is(t, http.StatusNotFound)
	if _, err := f.registry.Devices.DeviceType(context.Background(), f.admin, auth.OrgID(org), "meter"); err == nil {
		t.Error("the type is there still")
	}
}

// Who may only read is shown no way to change devices, and cannot.
func TestReaderOfDevices(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := f.first.Org.ID
	f.becomes(t, org, "PD_READER_USER")
	for _, path := range []string{"/devices", "/devices/types"} {
		a := f.do(t, "GET", path+"?org="+string(org)).is(t, http.StatusOK)
		if strings.Contains(a.body, `method="post" action="/devices`) || strings.Contains(a.body, "/devices/new") {
			t.Errorf("%s offers a reader to change something", path)
		}
	}
	f.do(t, "GET", "/devices/new?org="+string(org)).is(t, http.StatusForbidden)
	f.post(t, "/devices/new", url.Values{"org": {string(org)}, "type": {"sensor"}, "id": {"x"}}).is(t, http.StatusForbidden)
	f.post(t, "/devices/types/make", url.Values{"org": {string(org)}, "type": {"x"}}).is(t, http.StatusUnprocessableEntity).says(t, "requires the permission")
	if _, err := f.registry.Devices.Device(context.Background(), f.admin, org, "sensor", "x"); err == nil {
		t.Error("a reader made a device")
	}
}

// becomes signs out, and somebody else in who has a role in org.
func (f *fixture) becomes(t testing.TB, org auth.OrgID, role string) {
	t.Helper()
	invitation := people.Invitation{Org: org, Email: "ann." + role + "." + string(org) + "@example.com", Role: role}
	_, code, err := f.registry.People.Invite(context.Background(), f.admin, invitation, 0)
	must(t, err)
	f.do(t, "POST", "/sign-out").is(t, http.StatusSeeOther)
	f.post(t, "/join/"+code.Reveal(), url.Values{"new": {"yes"}, "name": {"Ann"}}).is(t, http.StatusSeeOther)
}
