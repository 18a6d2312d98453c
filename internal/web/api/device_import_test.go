package api_test

import (
	"net/http"
	"testing"

	"github.com/keepmq/keepmq/client"
)

func TestDeviceImport(t *testing.T) {
	type object = map[string]any
	f := start(t)
	org := "/api/v1/orgs/" + string(f.first.Org.ID)
	f.ask(t, f.admin, "POST", org+"/types", object{"id": "hub", "class": "Gateway"}).is(t, http.StatusCreated)
	var got client.DeviceImportResult
	f.ask(t, f.admin, "POST", org+"/device-imports", object{"devices": []object{
		{"type": "hub", "id": "h"},
		{"type": "sensor", "id": "behind", "gateway": "hub:h", "token": "its-own-token"},
		{"type": "sensor", "id": "lost", "gateway": "hub:none"},
		{"type": "hub", "id": "h"},
	}}).is(t, http.StatusOK).into(t, &got)
	for i, want := range []string{"created", "created", "failed", "exists"} {
		item := got.Items[i]
		failed := want == "failed"
		if item.Result != want || (item.Token != "") != (i == 0) || (item.Problem != "") != failed || (item.ClientID == "") != failed {
			t.Errorf("item %d is %+v, want %s", i, item, want)
		}
	}
}

// An account that is limited to groups updates their devices, and learns nothing of others.
func TestDeviceImportStaysWithinGroups(t *testing.T) {
	type object = map[string]any
	f := start(t)
	org := "/api/v1/orgs/" + string(f.first.Org.ID)
	list := func(id string) []object { return []object{{"type": "sensor", "id": id, "info": object{"model": "M"}}} }
	for _, id := range []string{"inside", "outside"} {
		f.ask(t, f.admin, "POST", org+"/devices", object{"type": "sensor", "id": id}).is(t, http.StatusCreated)
	}
	f.ask(t, f.admin, "POST", org+"/groups", object{"id": "hall"}).is(t, http.StatusCreated)
	f.ask(t, f.admin, "PATCH", org+"/groups/hall/devices", object{"add": []object{{"type": "sensor", "id": "inside"}}})
	var key struct{ Key, Token string }
	rights := object{"role": "manager", "limited": true, "groups": []string{"hall"}}
	f.ask(t, f.admin, "POST", org+"/apps", rights).is(t, http.StatusCreated).into(t, &key)
	limited := application(key.Key, key.Token)

	result := func(request object) string {
		var got client.DeviceImportResult
		f.ask(t, limited, "POST", org+"/device-imports", request).is(t, http.StatusOK).into(t, &got)
		return got.Items[0].Result
	}
	if got := result(object{"devices": list("inside"), "update": true}); got != "updated" {
		t.Errorf("a device of its group: %s", got)
	}
	for _, id := range []string{"outside", "new"} {
		f.ask(t, limited, "POST", org+"/device-imports", object{"devices": list(id), "update": true}).is(t, http.StatusForbidden)
		if got := result(object{"devices": list(id), "dry_run": true}); got != "created" {
			t.Errorf("a dry run for the device %s: %s", id, got)
		}
	}
}
