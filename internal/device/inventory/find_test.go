package inventory

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestSearch(t *testing.T) {
	w := newWorld(t)
	w.create(
		described("cold-1", records.DeviceInfo{SerialNumber: "SN55013", Description: "Dairy room", DescriptiveLocation: "Bremen, Hall 3"}),
		described("cold-10", records.DeviceInfo{SerialNumber: "SN30001", Description: "100% Käse", DescriptiveLocation: "München,  Hall 1"}),
		described("cold-2", records.DeviceInfo{Model: "Frigo X", DescriptiveLocation: "Hauptstraße"}),
		described("Sensor_over_table", records.DeviceInfo{DescriptiveLocation: "Москва 東京"}),
	)
	for search, want := range map[string]string{
		"":                  "cold-1 cold-2 cold-10 Sensor_over_table",
		"COLD-1":            "cold-1 cold-10",
		"t:cold-2":          "cold-2",
		"sn55013":           "cold-1",
		"5501":              "cold-1",
		" \u200bSN55013\t":  "cold-1",
		"table":             "Sensor_over_table",
		"bremen dairy":      "cold-1",
		"bremen käse":       "",
		"hall 3":            "cold-1 cold-10",
		`"hall 3"`:          "cold-1",
		"„hall 3“":          "cold-1",
		`"münchen, hall`:    "cold-10",
		`"room bremen"`:     "",
		"MUNCHEN":           "cold-10",
		"Ka\u0308se":        "cold-10",
		"hauptstrasse":      "cold-2",
		"frigo":             "cold-2",
		"МОСКВА 京":          "Sensor_over_table",
		"%":                 "cold-10",
		"_":                 "Sensor_over_table",
		"' OR 1=1 --\x00\\": "",
	} {
		w.expect(Query{Filter: Filter{Search: search}}, want)
	}
}

func TestSearchIgnoresNotation(t *testing.T) {
	w := newWorld(t)
	w.create(
		described("a", records.DeviceInfo{SerialNumber: "A4:CF:12:0B:33:9E", Description: "Ørsted Næstved"}),
		described("b", records.DeviceInfo{SerialNumber: "70B3D57ED0001234", Description: "Łódź"}),
	)
	for search, want := range map[string]string{
		"orsted naestved": "a", "ØRSTED": "a", "lodz": "b",
		"a4cf120b339e": "a", "0B339E": "a", "0b:33": "a", "a4-cf-12-0b-33-9e": "a", "a4cf.120b.339e": "a",
		"70:b3:d5:7e:d0:00:12:34": "b", "12-34": "",
	} {
		w.expect(Query{Filter: Filter{Search: search}}, want)
	}
}

func TestBadQueries(t *testing.T) {
	w := newWorld(t)
	w.create(named("a b")...)
	first, err := w.Find(t.Context(), root, ours, Query{Page: iam.Page{Limit: 1}})
	require.OK(t, err)
	for field, q := range map[string]Query{
		"200 characters": {Filter: Filter{Search: strings.Repeat("a", 201)}},
		"10 words":       {Filter: Filter{Search: strings.Repeat("a ", 11)}},
		"state must":     {Filter: Filter{State: "gone"}},
		"sort must":      {Sort: "colour"},
		"limit must":     {Page: iam.Page{Limit: 1001}},
		"after is not":   {Sort: ByState, Page: iam.Page{After: first.Next}},
	} {
		_, err := w.Find(t.Context(), root, ours, q)
		if errs.CodeOf(err) != errs.Invalid || !strings.Contains(errs.Message(err), field) {
			t.Errorf("%s: %v", field, err)
		}
	}
}

// fleet makes a device in each state.
func (w *world) fleet() {
	w.t.Helper()
	ctx := w.t.Context()
	w.create(records.Device{Type: "gw", ID: "hub"})
	w.create(named("up left never barred off recovered")...)
	w.create(records.Device{Type: "u", ID: "behind", Gateway: "gw:hub"})
	w.connect(auth.Device, "t:left", true)
	w.connect(auth.Device, "t:left", false)
	w.connect(auth.Device, "t:up", true)
	w.connect(auth.Gateway, "gw:hub", true)
	require.OK(w.t, w.Devices.SetDeviceDisabled(ctx, root, ours, "t", "off", true))
	for _, id := range []string{"barred", "recovered", "up", "unknown"} {
		wrong := auth.Credentials{ClientID: "d:ours00:t:" + id, Username: "use-token-auth", Password: secret.New("wrong-token")}
		wrong.HasUsername, wrong.HasPassword = true, true
		if _, err := w.registry.Verifier.Verify(ctx, wrong); err == nil {
			w.t.Fatal("a wrong token was accepted")
		}
	}
	w.Refusals.Note(refusal.Refusal{Org: string(ours), Principal: "device:ours00:t:left", Action: "publish"})
	w.now = time.Now().Add(time.Minute)
	w.connect(auth.Device, "t:recovered", true)
	w.connect(auth.Device, "t:recovered", false)
	w.alarms = nameset.Of("t:up warm", "t:left warm", "t:left open", "t:deleted warm", "a/topic warm")
}

// Each count is the length of the list that it stands for, and each row has the state that selected it.
func TestStates(t *testing.T) {
	w := newWorld(t)
	w.fleet()
	for state, want := range map[string]string{
		Online: "behind hub up", Offline: "left never recovered", Refused: "barred", Disabled: "off", InAlarm: "left up",
	} {
		q := Query{Filter: Filter{State: state}}
		w.expect(q, want)
		found, err := w.Find(t.Context(), root, ours, q)
		require.OK(t, err)
		if found.Counts.Of(state) != len(found.Rows) || found.Counts.Total != 8 {
			t.Errorf("%s: %d rows, but %+v", state, len(found.Rows), found.Counts)
		}
		for _, row := range found.Rows {
			if state != InAlarm && row.State != state || row.ViaGateway != (row.ID == "behind") {
				t.Errorf("%s lists %+v", state, row)
			}
		}
	}
	counts, err := w.Count(t.Context(), root, ours, Filter{Search: "t:", Prefix: "l"})
	if err != nil || counts != (Counts{Total: 1, Offline: 1, InAlarm: 1}) {
		t.Errorf("the counts of a search are %+v, %v", counts, err)
	}
	w.expect(Query{Filter: Filter{Gateway: "gw:hub"}}, "behind")
	w.expect(Query{Filter: Filter{Type: "u"}}, "behind")
	w.expect(Query{Filter: Filter{Disabled: new(true)}}, "off")
	w.connect(auth.Gateway, "gw:hub", false)
	w.expect(Query{Filter: Filter{State: Online}}, "up")
}

func TestForgottenRefusalsAreAdmitted(t *testing.T) {
	w := newWorld(t)
	w.create(named("first last")...)
	for i := range 1000 {
		w.Refusals.Note(refusal.Refusal{Org: string(ours), Principal: fmt.Sprint("device:ours00:t:", i), Action: "connect"})
	}
	w.Refusals.Note(refusal.Refusal{Org: string(ours), Principal: "device:ours00:t:last", Action: "connect"})
	counts, err := w.Count(t.Context(), root, ours, Filter{})
	if err != nil || counts.Refused != 1 || !counts.MoreRefused {
		t.Errorf("%+v, %v", counts, err)
	}
}

// An order holds across pages.
func TestOrders(t *testing.T) {
	w := newWorld(t)
	w.fleet()
	for id, version := range map[string]string{"up": "2.10.0", "left": "2.9.0"} {
		_, err := w.Devices.DescribeDevice(t.Context(), root, ours, "t", id, records.DetailsChange{Info: []byte(`{"fwVersion":"` + version + `"}`)})
		require.OK(t, err)
	}
	for sort, want := range map[string]string{
		"-name":      "up recovered off never left hub behind barred",
		"type":       "hub barred left never off recovered up behind",
		"state":      "barred left never recovered off behind hub up",
		"-state":     "behind hub up off left never recovered barred",
		"-last_seen": "behind hub up recovered left barred never off",
		"-firmware":  "up left barred behind hub never off recovered",
		"-alarms":    "left up barred behind hub never off recovered",
	} {
		for _, limit := range []int{1, 3, 100} {
			w.expect(Query{Sort: sort, Page: iam.Page{Limit: limit}}, want)
		}
	}
}

// A job that deletes what it finds must not skip the device after each page.
func TestPagingWhileDeleting(t *testing.T) {
	w := newWorld(t)
	for _, sort := range []string{"name", "-name", "state", "-state"} {
		w.create(named("a b c d e")...)
		q := Query{Sort: sort, Page: iam.Page{Limit: 2}}
		for range 3 {
			found, err := w.Find(t.Context(), root, ours, q)
			require.OK(t, err)
			for _, row := range found.Rows {
				require.OK(t, w.Devices.DeleteDevice(t.Context(), root, ours, row.Type, row.ID))
			}
			q.Page.After = found.Next
		}
		w.expect(Query{}, "")
	}
}

func TestFollowsChanges(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	w.batch = 2
	w.create(named("b d f h")...)
	if ready, err := w.Ready(ctx, root, ours); ready || err != nil {
		t.Fatalf("ready after one batch: %v, %v", ready, err)
	}
	w.create(named("a")...) // before what has been read
	require.OK(t, w.Devices.DeleteDevice(ctx, root, ours, "t", "b"))
	w.expect(Query{}, "a d f h")

	w.create(records.Device{Type: "gw", ID: "hub"})
	require.OK(t, w.Devices.SetDeviceGateway(ctx, root, ours, "t", "d", "gw:hub"))
	w.expect(Query{Filter: Filter{Gateway: "gw:hub"}}, "d")
	require.OK(t, w.Devices.DeleteDevice(ctx, root, ours, "gw", "hub"))
	w.expect(Query{Filter: Filter{Gateway: "gw:hub"}}, "")

	require.OK(t, w.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error { // as a device reports it
		return w.Devices.Describe(ctx, tx, ours, "t", "f", records.DetailsChange{Info: []byte(`{"serialNumber":"X77"}`)})
	}))
	w.expect(Query{Filter: Filter{Search: "x77"}}, "f")

	w.connect(auth.Device, "t:h", true)
	w.expect(Query{Filter: Filter{State: Online}}, "h")
	require.OK(t, w.Devices.DeleteDevice(ctx, root, ours, "t", "h"))
	w.create(named("h")...) // another device, which has not connected
	w.expect(Query{Filter: Filter{State: Online}}, "")

	require.OK(t, w.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error { // as a restore does
		_, err := tx.ExecContext(ctx, `UPDATE device SET info = '{"model":"restored"}' WHERE id = 'a'`)
		return err
	}))
	w.registry.Restored(ours)
	w.expect(Query{Filter: Filter{Search: "restored"}}, "a")
}

func TestBorders(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	w.fleet()
	_, _, err := w.Devices.CreateDevice(ctx, root, records.Device{Org: theirs, Type: "t", ID: "foreign"})
	require.OK(t, err)
	w.expect(Query{Filter: Filter{Search: "foreign"}}, "")
	for group, ids := range map[string][]string{"one": {"up", "never"}, "two": {"up"}, "other": {"left"}} {
		_, err := w.Devices.CreateGroup(ctx, root, records.Group{Org: ours, ID: group})
		require.OK(t, err)
		for _, id := range ids {
			require.OK(t, w.Devices.ChangeGroupDevices(ctx, root, ours, group, []records.DeviceName{{Type: "t", ID: id}}, nil))
		}
	}
	w.expect(Query{Filter: Filter{Group: "one"}}, "never up")
	limitedTo := func(groups ...string) iam.Actor {
		app, _, err := w.registry.Applications.CreateApplication(ctx, root, records.Application{Org: ours, Role: "owner", Limited: true, Groups: groups})
		require.OK(t, err)
		return iam.Actor{Principal: app.Principal()}
	}
	for want, a := range map[string]iam.Actor{
		"":              limitedTo(),
		"never up":      limitedTo("one", "two"),
		"behind hub up": limitedTo("two", records.GatewayGroups+"ours00:gw:hub"),
	} {
		counts, err := w.Count(ctx, a, ours, Filter{})
		require.OK(t, err)
		if got := w.ids(a, Query{}); got != want || counts.Total != len(strings.Fields(want)) || counts.Refused > 0 || counts.InAlarm > 1 {
			t.Errorf("got %q and %+v, want %q", got, counts, want)
		}
	}
	a := limitedTo("one", "two")
	if got := w.ids(a, Query{Filter: Filter{Group: "two"}}); got != "up" {
		t.Errorf("an own group has %q", got)
	}
	if _, err := w.Count(ctx, a, ours, Filter{Group: "other"}); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("another group: %v", err)
	}
	if _, err := w.Count(ctx, a, theirs, Filter{}); err == nil {
		t.Error("the devices of another organisation were counted")
	}
}

// A device is found by its own description.
func FuzzSearch(f *testing.F) {
	f.Add("Straße „Hall 3“ İ")
	f.Fuzz(func(t *testing.T, text string) {
		terms, err := parseSearch(text)
		if err != nil || len(fold(text)) > maxField {
			return
		}
		d := summarise(records.DeviceName{Type: "t", ID: "d"}, records.DeviceName{}, records.DeviceInfo{Description: text})
		if !d.contains(terms) {
			t.Errorf("%q is not found by %q", d.text, terms)
		}
	})
}
