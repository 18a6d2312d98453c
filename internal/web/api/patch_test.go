package api_test

import (
	"reflect"
	"strings"
	"testing"
)

// A PATCH whose last field is refused leaves no change and no audit record.
func TestPatchIsAtomic(t *testing.T) {
	type object = map[string]any
	f := start(t)
	org, plain := "/api/v1/orgs/"+string(f.first.Org.ID), "/api/v1/orgs/plain1"
	f.ask(t, f.admin, "POST", org+"/types", object{"id": "hub", "class": "Gateway"}).is(t, 201)
	f.ask(t, f.admin, "POST", org+"/devices", object{"type": "hub", "id": "h"}).is(t, 201)
	f.ask(t, f.admin, "POST", org+"/devices", object{"type": "sensor", "id": "d"}).is(t, 201)
	f.ask(t, f.admin, "POST", "/api/v1/orgs", object{"id": "plain1", "profile": "plain"}).is(t, 201)
	f.ask(t, f.admin, "POST", plain+"/users", object{"name": "ann"}).is(t, 201)
	get := func(path string) (o object) {
		f.ask(t, f.admin, "GET", path, nil).is(t, 200).into(t, &o)
		return o
	}
	for _, c := range []struct {
		path, bad string
		patch     object
	}{
		{org + "/devices/sensor/d", "metadata", object{"gateway": "hub:h", "disabled": true, "metadata": object{"x": strings.Repeat("x", 9000)}}},
		{plain + "/users/ann", "clients", object{"rules": []any{}, "clients": []string{"a\x00"}}},
		{plain, "home", object{"name": "Other", "home": object{"anonymous": true}}},
	} {
		before, log := get(c.path), get("/api/v1/audit")
		f.ask(t, f.admin, "PATCH", c.path, c.patch).is(t, 422)
		if after := get(c.path); !reflect.DeepEqual(before, after) {
			t.Errorf("%s changed from %v to %v", c.path, before, after)
		}
		if !reflect.DeepEqual(log, get("/api/v1/audit")) {
			t.Errorf("%s: the refused change is in the audit log", c.path)
		}
		delete(c.patch, c.bad)
		var after object
		f.ask(t, f.admin, "PATCH", c.path, c.patch).is(t, 200).into(t, &after)
		for field, want := range c.patch {
			if !reflect.DeepEqual(after[field], want) {
				t.Errorf("%s: %s is %v, want %v", c.path, field, after[field], want)
			}
		}
	}
}
