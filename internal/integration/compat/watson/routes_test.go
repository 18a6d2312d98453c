package watson

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
)

var placeholder = regexp.MustCompile(`\{[^}]*\}`)

// Every route refuses whoever is nobody, an API key that was disabled, and one that
// may do everything but what the route takes; and a key of another organisation finds
// nothing of ours.
func TestEveryRouteRefusesStrangers(t *testing.T) {
	f, ctx := start(t), context.Background()
	must(t, second(f.registry.Devices.CreateDeviceType(ctx, root, records.DeviceType{Org: f.ours, ID: "secretive", Class: records.ClassGateway})))
	_, _, err := f.registry.Devices.CreateDevice(ctx, root, records.Device{Org: f.ours, Type: "secretive", ID: "secretive"})
	must(t, err)

	stranger, disabled := f.key(t, f.theirs, rbac.All), f.key(t, f.ours, rbac.All)
	must(t, f.registry.Applications.SetApplicationDisabled(ctx, root, f.ours, disabled.key, true))
	without := map[rbac.Permission]key{}
	routes := Face(Config{Registry: new(registry.Registry)}).Routes
	for _, r := range routes {
		path, where := placeholder.ReplaceAllString(r.Path, "secretive"), r.Method+" "+r.Path
		if _, ok := without[r.Needs]; !ok {
			without[r.Needs] = f.key(t, f.ours, rbac.All.Without(r.Needs))
		}
		for name, x := range map[string]struct {
			who  key
			want int
		}{
			"nobody": {nobody, 401}, "a disabled key": {disabled, 401}, "a key without " + r.Needs.String(): {without[r.Needs], 403},
			"a wrong token": {key{stranger.key, disabled.token}, 401}, "our key with their token": {key{disabled.key, stranger.token}, 401},
		} {
			if a := f.ask(t, x.who, r.Method, path, "not even JSON"); a.status != x.want {
				t.Errorf("%s as %s: %d %s", where, name, a.status, a.body)
			}
		}
		for _, body := range []string{"{}", "[]", `[{"typeId":"secretive","deviceId":"secretive"}]`} {
			a := f.ask(t, stranger, r.Method, path, body)
			if a.status >= 500 || strings.Contains(a.body, string(f.ours)) || a.status < 300 && strings.Contains(a.body, `"secretive"`) && r.Method == "GET" {
				t.Errorf("%s as another organisation's key: %d %s", where, a.status, a.body)
			}
			if strings.Contains(r.Path, "{device}") && a.status < 400 {
				t.Errorf("%s as another organisation's key: %d %s", where, a.status, a.body)
			}
		}
	}
	if len(routes) < 13 {
		t.Errorf("only %d routes", len(routes))
	}
	f.ask(t, f.key(t, f.ours, rbac.All), "GET", "/device/types/secretive/devices/secretive", nil).is(t, 200) // nothing was deleted
}

func second[T any](_ T, err error) error { return err }

// What no route answers has the envelope too.
func TestWhatNoRouteAnswers(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	f.ask(t, who, "GET", "/nothing", nil).is(t, 404)
	if a := f.ask(t, who, "PATCH", "/device/types", "{}").is(t, 405); a.header.Get("Allow") != "GET, HEAD, POST" {
		t.Errorf("Allow: %q", a.header.Get("Allow"))
	}
	f.ask(t, who, "GET", "/device/types?_limit="+strings.Repeat("1", 5000), nil).is(t, 414)
	f.ask(t, who, "POST", "/device/types", `{"id":"`+strings.Repeat("x", 70<<10)+`"}`).is(t, 413)
	f.ask(t, who, "POST", "/device/types", `{"id":"a"} {}`).is(t, 400)
	f.ask(t, who, "GET", "/device/types/", nil).is(t, 200)
	for _, path := range []string{"/device/types/a%00b", "/device/types/%ff", "/clientconnectionstates?deviceType=%00", "/groups/%00"} {
		if a := f.ask(t, who, "GET", path, nil); a.status >= 500 { // no store takes it
			t.Errorf("%s: %d %s", path, a.status, a.body)
		}
	}
	if a := f.ask(t, who, "GET", "/", nil).is(t, 200); !strings.Contains(a.body, `"id":"ours00"`) {
		t.Errorf("the organisation is %s", a.body)
	}
}

// What breaks inside is in the log alone.
func TestInternalErrorsStayInside(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	must(t, f.db.Close())
	a := f.ask(t, who, "GET", "/device/types", nil)
	if a.status != 503 || strings.Contains(a.body, "sql") || strings.Contains(a.body, "closed") {
		t.Errorf("%d %s", a.status, a.body)
	}
	if !strings.Contains(f.log.String(), a.header.Get("X-Request-Id")) {
		t.Errorf("the log does not have the request:\n%s", f.log)
	}
}
