package watson

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestLocation(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	f.devices(t, "", "pump", "p1")
	const at = "/device/types/pump/devices/p1/location"
	f.ask(t, who, "GET", at, nil).is(t, 404)
	for _, body := range []string{`{"latitude":100,"longitude":120}`, `{"latitude":1}`, `{}`, `null`, `{"latitude":"1","longitude":2}`, `{"latitude":1,"longitude":2,"measuredDateTime":"yesterday"}`} {
		f.ask(t, who, "PUT", at, body).is(t, 400)
	}
	f.ask(t, who, "PUT", at, `{"latitude":0,"longitude":10.5,"elevation":null,"accuracy":3,"measuredDateTime":"2020-02-03T04:05:06.789"}`).is(t, 200)
	if a := f.ask(t, who, "GET", at, nil).is(t, 200); !strings.HasPrefix(a.body, `{"longitude":10.5,"latitude":0,"accuracy":3,"measuredDateTime":"2020-02-03T04:05:06.789Z","updatedDateTime":"2`) {
		t.Errorf("location: %s", a.body)
	}
	f.ask(t, who, "POST", "/device/types/pump/devices", `{"deviceId":"p2","location":{"latitude":100,"longitude":0}}`).is(t, 400)
	f.ask(t, who, "POST", "/device/types/pump/devices", `{"deviceId":"p2","location":{"latitude":1,"longitude":0}}`).is(t, 201)
	f.ask(t, who, "GET", "/device/types/pump/devices/p2/location", nil).is(t, 200)
	f.ask(t, who, "POST", "/bulk/devices/add", `[{"typeId":"pump","deviceId":"p3","location":{"latitude":1,"longitude":0}}]`).is(t, 201)
	f.ask(t, who, "GET", "/device/types/pump/devices/p3/location", nil).is(t, 200)

	// Where it cannot be kept, that is said, and the token with it.
	f.manage.DB = full{f.db}
	var out []bulkResult
	f.ask(t, who, "POST", "/bulk/devices/add", `[{"typeId":"pump","deviceId":"p4","location":{"latitude":1,"longitude":0}}]`).is(t, 201).into(t, &out)
	if len(out) != 1 || !out[0].Success || out[0].Token == "" || !strings.Contains(out[0].Message, "location") {
		t.Errorf("without a place for its location: %+v", out)
	}
}

// full is a database that takes no change.
type full struct{ store.DB }

func (full) Update(context.Context, func(*store.Tx) error) error {
	return errors.New("the disk is full")
}

func TestDiagnostics(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	f.devices(t, "", "pump", "p1")
	const logs, codes = "/device/types/pump/devices/p1/diag/logs", "/device/types/pump/devices/p1/diag/errorCodes"
	f.ask(t, who, "POST", logs, `{"message":"hot","severity":2,"data":"AAE=","timestamp":"2020-02-03T04:05:06"}`).is(t, 201)
	f.ask(t, who, "POST", logs, `{"message":"cold","severity":0,"data":"not base64","timestamp":null}`).is(t, 201)
	f.ask(t, who, "POST", logs, `{"message":"x","severity":3}`).is(t, 400)
	var all []logEntry
	f.ask(t, who, "GET", logs, nil).is(t, 200).into(t, &all)
	if len(all) != 2 || all[1].Message != "hot" || all[1].Data != "AAE=" || all[1].Severity != 2 || all[1].Time.Year() != 2020 || all[0].Data != "not base64" {
		t.Fatalf("log: %+v", all)
	}
	f.ask(t, who, "GET", logs+"/"+all[1].ID, nil).is(t, 200)
	f.ask(t, who, "DELETE", logs+"/"+all[1].ID, nil).is(t, 204)
	f.ask(t, who, "GET", logs+"/"+all[1].ID, nil).is(t, 404)
	f.ask(t, who, "DELETE", logs, nil).is(t, 204)
	if a := f.ask(t, who, "GET", logs, nil).is(t, 200); strings.TrimSpace(a.body) != "[]" {
		t.Errorf("log: %s", a.body)
	}
	f.ask(t, who, "POST", codes, `{"errorCode":500,"timestamp":"2020-02-03T04:05:06Z"}`).is(t, 201)
	f.ask(t, who, "POST", codes, `{"errorCode":"x"}`).is(t, 400)
	if a := f.ask(t, who, "GET", codes, nil).is(t, 200); strings.TrimSpace(a.body) != `[{"errorCode":500,"timestamp":"2020-02-03T04:05:06Z"}]` {
		t.Errorf("error codes: %s", a.body)
	}
	f.ask(t, who, "DELETE", codes, nil).is(t, 204)
}

// What is told of connections follows from what the broker says.
func TestConnections(t *testing.T) {
	f := start(t)
	who, ctx := f.key(t, f.ours, rbac.All), context.Background()
	f.devices(t, "", "pump", "p1", "p2")
	const log = "/logs/connection?typeId=pump&deviceId=p1"
	if a := f.ask(t, who, "GET", log, nil).is(t, 200); strings.TrimSpace(a.body) != "[]" {
		t.Errorf("log before it connected: %s", a.body)
	}
	f.ask(t, who, "GET", "/logs/connection?typeId=pump", nil).is(t, 400)
	f.ask(t, who, "GET", "/logs/connection?typeId=pump&deviceId=none", nil).is(t, 404)
	f.ask(t, who, "GET", "/clientconnectionstates/d:ours00:pump:p1", nil).is(t, 404)
	e := presence.Event{Who: auth.Principal{Org: f.ours, Kind: auth.Device, ID: "pump:p1"}, Client: "d:ours00:pump:p1", Connected: true, Protocol: "3.1.1", Address: "192.0.2.1"}
	f.presence.Note(e)
	e.Connected, e.Cause, e.Reason = false, presence.ByServer, "Administrative action"
	f.presence.Note(e)
	e.Who.ID, e.Client, e.Connected = "pump:p2", "d:ours00:pump:p2", true
	f.presence.Note(e)
	must(t, f.presence.Write(ctx))
	var lines []logLine
	f.ask(t, who, "GET", log, nil).is(t, 200).into(t, &lines)
	if len(lines) != 2 || lines[0].Message != "Disconnected by the server: Administrative action" || lines[0].Time.IsZero() {
		t.Errorf("log: %+v", lines)
	}
	var x clientState
	f.ask(t, who, "GET", "/clientconnectionstates/d:ours00:pump:p1", nil).is(t, 200).into(t, &x)
	if x.Status != "disconnected" || x.Type != "device" || x.Cause != "server" || x.Protocol != "3.1.1" || x.Connected == nil || x.Disconnected == nil {
		t.Errorf("state: %+v", x)
	}
	for query, want := range map[string]string{"": "p1 p2", "?connectionStatus=connected": "p2", "?connectionStatus=disconnected": "p1", "?connectedAfter=2020-01-01": "p1 p2",
		"?connectedAfter=2099-01-01T00:00:00Z": "", "?connectedAfter=4000000000000": "", "?deviceType=pump&deviceId=p2": "p2", "?deviceType=fan": ""} {
		var l list[clientState]
		f.ask(t, who, "GET", "/clientconnectionstates"+query, nil).is(t, 200).into(t, &l)
		got := []string{}
		for _, x := range l.Results {
			got = append(got, strings.TrimPrefix(x.ID, "d:ours00:pump:"))
		}
		if strings.Join(got, " ") != want || l.Meta.Total != int64(len(got)) {
			t.Errorf("%s: %v of %d, want %s", query, got, l.Meta.Total, want)
		}
	}
	f.ask(t, who, "GET", "/clientconnectionstates?connectionStatus=maybe", nil).is(t, 400)
	f.ask(t, who, "GET", "/clientconnectionstates?connectedAfter=yesterday", nil).is(t, 400)
	for _, path := range []string{"/usage/data-traffic", "/usage/active-devices", "/usage/historical-data"} {
		var u usage
		f.ask(t, who, "GET", path+"?start=2026-02-27&end=2026-03-01&detail=0", nil).is(t, 200).into(t, &u)
		if u.Start != "2026-02-27" || u.End != "2026-03-01" || len(u.Days) != 3 || u.Days[1].Date != "2026-02-28" {
			t.Errorf("%s: %+v", path, u)
		}
		f.ask(t, who, "GET", path, nil).is(t, 400)
		f.ask(t, who, "GET", path+"?start=2026-02-27&end=2026-02-26", nil).is(t, 400)
	}
}

func TestEventCache(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	f.devices(t, "", "pump", "p1")
	const events = "/device/types/pump/devices/p1/events"
	f.ask(t, who, "GET", events, nil).is(t, 404)
	if a := f.ask(t, who, "GET", "/config/lec", nil).is(t, 200); strings.TrimSpace(a.body) != `{"enabled":false,"ttlDays":7}` {
		t.Errorf("choice: %s", a.body)
	}
	f.ask(t, who, "PUT", "/config/lec", `{"enabled":true,"ttlDays":46}`).is(t, 400)
	f.ask(t, who, "PUT", "/config/lec", `{}`).is(t, 400)
	f.ask(t, who, "PUT", "/config/lec", `{"enabled":true}`).is(t, 200)
	if a := f.ask(t, who, "GET", events, nil).is(t, 200); strings.TrimSpace(a.body) != "[]" {
		t.Errorf("events: %s", a.body)
	}
	f.ask(t, who, "GET", events+"/status", nil).is(t, 404)
}

func TestBackendTurnsTheEventCacheOn(t *testing.T) {
	f := start(t)
	backendRole, _ := rbac.Builtin("PD_BACKEND_APP")
	standardRole, _ := rbac.Builtin(rbac.Application)
	backend, owner := f.key(t, f.ours, backendRole.Set), f.key(t, f.ours, rbac.All)
	const on, off = `{"enabled":true}`, `{"enabled":false}`
	f.ask(t, f.key(t, f.ours, standardRole.Set), "PUT", "/config/lec", on).is(t, 403)
	f.ask(t, backend, "PUT", "/config/lec", on).is(t, 200)
	f.ask(t, backend, "PUT", "/config/lec", on).is(t, 200) // at its next start
	f.ask(t, backend, "PUT", "/config/lec", off).is(t, 403)
	f.ask(t, owner, "PUT", "/config/lec", off).is(t, 200)
	f.ask(t, backend, "PUT", "/config/lec", on).is(t, 403) // the owner's choice stands
}
