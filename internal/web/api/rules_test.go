package api_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/web/api"
)

// These tests walk the whole document, so a new route follows the rules or fails them.

// eachOperation calls visit with every operation, and an address for it in the first organisation.
func (f *fixture) eachOperation(t *testing.T, visit func(method, route, address string, all map[string]clientOperation)) {
	var doc struct {
		Paths map[string]map[string]clientOperation
	}
	f.ask(t, anonymous, "GET", "/api/v1/openapi.json", nil).is(t, 200).into(t, &doc)
	org := string(f.first.Org.ID)
	f.ask(t, f.admin, "PATCH", "/api/v1/orgs/"+org+"/limits", map[string]int{"org.request_rate": 100_000}).is(t, 200)
	parameter := regexp.MustCompile(`\{\w+\}`)
	for route, all := range doc.Paths {
		address := "/api/v1" + parameter.ReplaceAllString(strings.Replace(route, "{org}", org, 1), "x")
		for method := range all {
			visit(method, route, address, all)
		}
	}
}

func TestEveryChangeHonoursIfMatchOrRefusesIt(t *testing.T) {
	f := start(t)
	// These paths are no items with a version: secrets, whole collections, and what has only a name.
	noItem := regexp.MustCompile(`/(token|password|before|request|artifact-roots|sessions|readings|devices|members|queues/\{id\}|server-names/\{name\})$`)
	f.eachOperation(t, func(method, route, address string, all map[string]clientOperation) {
		if method == "get" {
			return
		}
		honours := false
		for _, p := range all[method].Parameters {
			honours = honours || p.Name == "If-Match"
		}
		if method != "post" && !honours && !noItem.MatchString(route) {
			t.Errorf("%s %s needs a GET that is registered with single, or an entry in listedItems", method, route)
		}
		want := http.StatusBadRequest
		if honours { // the item's own refusal comes first
			want = f.ask(t, f.admin, "GET", strings.TrimSuffix(address, "/change"), nil).status
		}
		if want == http.StatusOK {
			want = http.StatusPreconditionFailed
		}
		if a := f.ask(t, match(f.admin, `"stale"`), strings.ToUpper(method), address, "{}"); a.status != want {
			t.Errorf("%s %s: got %d, want %d: %s", method, route, a.status, want, a.body)
		}
	})
}

func TestItemOfAListHasAVersion(t *testing.T) {
	f := start(t)
	role := "/api/v1/orgs/" + string(f.first.Org.ID) + "/roles/night"
	const first, second = `{"permissions": ["type:read"]}`, `{"permissions": ["device:read"]}`
	f.ask(t, f.admin, "GET", role, nil).is(t, 404)
	f.ask(t, f.admin, "PUT", role, first).is(t, 200)
	f.ask(t, anonymous, "GET", role, nil).is(t, 401)
	old := f.ask(t, f.admin, "GET", role, nil).is(t, 200).header.Get("ETag")
	fresh := f.ask(t, match(f.admin, old), "PUT", role, second).is(t, 200).header.Get("ETag")
	for _, stale := range []string{old, ""} {
		f.ask(t, match(f.admin, stale), "PUT", role, first).is(t, 412)
		f.ask(t, match(f.admin, stale), "DELETE", role, nil).is(t, 412)
	}
	f.ask(t, match(f.admin, fresh), "DELETE", role, nil).is(t, 204)
}

func TestEveryEmptyParameterIsRefused(t *testing.T) {
	f := start(t)
	f.eachOperation(t, func(method, route, address string, all map[string]clientOperation) {
		for _, p := range all[method].Parameters {
			if p.In != "query" || slices.Contains([]string{"after", "limit", "sort", "format", "decimal", "zone"}, p.Name) {
				continue
			}
			a := f.ask(t, f.admin, strings.ToUpper(method), address+"?"+p.Name+"=", nil)
			if !strings.Contains(string(a.body), p.Name+" is empty") {
				t.Errorf("%s %s?%s=: %d %s", method, route, p.Name, a.status, a.body)
			}
		}
	})
	org := "/api/v1/orgs/" + string(f.first.Org.ID)
	f.ask(t, f.admin, "GET", org+"/devices?after=", nil).is(t, 200)
	f.ask(t, f.admin, "GET", org+"/devices?type=a&type=b", nil).is(t, 422)
	for _, choice := range []string{`"filter": {"group": null}`, `"filter": {}, "devices": []`, `"filter": {}, "group": "g"`} {
		f.ask(t, f.admin, "POST", org+"/device-jobs", `{"action": "delete", `+choice+`}`).is(t, 422)
	}
	p := f.ask(t, f.admin, "POST", org+"/device-jobs", `{"action": "delete", "filter": {"type": "sensor", "group": ""}}`).is(t, 422).problem(t)
	if !strings.Contains(p.Detail, "filter.group") || !strings.Contains(p.Detail, "it is empty") {
		t.Errorf("the detail does not say what to fix: %s", p.Detail)
	}
}

func TestNoPartOfARequestIsDropped(t *testing.T) {
	guarded := api.Strict(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for _, x := range []struct {
		method, address, ifMatch string
		want                     int
	}{
		{"GET", "/api/v1/orgs/abcdef/devices?search=50%", "", 400},
		{"GET", "/api/v0002/bulk/devices?typeId=a;b", "", 400},
		{"DELETE", "/api/v1/orgs/abcdef/groups/..", "", 400},
		{"DELETE", "/api/v1/orgs/abcdef/types//mapping", "", 400},
		{"DELETE", "/api/v0002/device/types/a", "*", 400},
		{"DELETE", "/api/v1/orgs/abcdef/groups/%2E%2E", "*", 200},
		{"GET", "/api/v1/orgs/abcdef/devices?search=50%25", "", 200},
	} {
		r := httptest.NewRequestWithContext(t.Context(), x.method, x.address, nil)
		if x.ifMatch != "" {
			r.Header.Set("If-Match", x.ifMatch)
		}
		w := httptest.NewRecorder()
		guarded.ServeHTTP(w, r)
		if w.Code != x.want {
			t.Errorf("%+v: got %d", x, w.Code)
		}
	}
}

func TestNoListIsNull(t *testing.T) {
	f := start(t)
	if doc := f.ask(t, anonymous, "GET", "/api/v1/openapi.json", nil).body; bytes.Contains(doc, []byte(`["array","null"]`)) {
		t.Error("the document has a list that may be null")
	}
	groups := "/api/v1/orgs/" + string(f.first.Org.ID) + "/groups"
	f.ask(t, f.admin, "POST", groups, `{"id": "g"}`).is(t, 201)
	const want = `{"joining":{"count":0,"examples":[]},"leaving":{"count":0,"examples":[]},"users":[]}` + "\n"
	if got := f.ask(t, f.admin, "POST", groups+"/g/preview", "{}").is(t, 200).body; string(got) != want {
		t.Errorf("got %s", got)
	}
}

func TestMetadataKeepsItsDigitsAndOtherKeys(t *testing.T) {
	f := start(t)
	org := string(f.first.Org.ID)
	device := "/api/v1/orgs/" + org + "/devices/sensor/sensor-1"
	f.ask(t, f.admin, "PATCH", device, `{"metadata": {"iccid": 89490200001234567891, "hold": true, "site": {"floor": 2}}}`).is(t, 200)
	merging := func(r *http.Request) {
		f.admin(r)
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	f.ask(t, merging, "PATCH", device, `{"metadata": {"hold": null, "site": {"name": "a"}}}`).is(t, 200)
	c := client.Client{Server: f.url, Token: f.token, HTTP: f.client}
	d, err := c.GetDevice(t.Context(), org, "sensor", "sensor-1")
	require.OK(t, err)
	want := map[string]any{"iccid": json.Number("89490200001234567891"), "site": map[string]any{"floor": 2.0, "name": "a"}}
	if !reflect.DeepEqual(d.Metadata, want) {
		t.Errorf("got %#v", d.Metadata)
	}
}
