package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// hallKey returns an API key that is limited to a group with the first device.
func (f *fixture) hallKey(t *testing.T) caller {
	type object = map[string]any
	org := "/api/v1/orgs/" + string(f.first.Org.ID)
	f.ask(t, f.admin, "POST", org+"/groups", object{"id": "hall"}).is(t, http.StatusCreated)
	f.ask(t, f.admin, "PATCH", org+"/groups/hall/devices", object{"add": []object{{"type": "sensor", "id": f.first.Device.ID}}})
	var key client.AppWithToken
	f.ask(t, f.admin, "POST", org+"/apps", object{"role": "manager", "limited": true, "groups": []string{"hall"}}).is(t, http.StatusCreated).into(t, &key)
	return application(key.Key, key.Token)
}

func TestFullQueueIsNamedOnlyWithinBorders(t *testing.T) {
	f := start(t)
	id := string(f.first.Org.ID)
	org, limited := "/api/v1/orgs/"+id, f.hallKey(t)
	f.events.WatchBlocked(f.registry.Verifier.NoteFullQueue)
	for range 2 {
		f.events.Add(quota.Event{Org: id, Principal: f.first.Device.Principal().String(), Limit: quota.ClientQueue, Value: 5, Count: 2,
			FullOwner: "device:" + id + ":sensor:rival", FullClient: "rival-client"})
	}
	var refusals client.ListRefusal
	f.ask(t, f.admin, "GET", org+"/refusals", nil).is(t, http.StatusOK).into(t, &refusals)
	if len(refusals.Items) != 1 || refusals.Items[0].Count != 4 || refusals.Items[0].FullQueue.Client != "rival-client" {
		t.Fatalf("refusals: %+v", refusals.Items)
	}
	who := "?who=device:sensor:" + f.first.Device.ID
	for _, path := range []string{"/refusals" + who, "/refusals/" + refusals.Items[0].ID, "/limit-events" + who} {
		body := string(f.ask(t, limited, "GET", org+path, nil).is(t, http.StatusOK).body)
		if strings.Contains(body, "rival") || !strings.Contains(body, "client.queue") {
			t.Errorf("%s shows a limited account: %s", path, body)
		}
		if body := string(f.ask(t, f.admin, "GET", org+path, nil).is(t, http.StatusOK).body); !strings.Contains(body, "sensor:rival") {
			t.Errorf("%s shows the owner: %s", path, body)
		}
	}
}

func TestQueueAdministrationRefusals(t *testing.T) {
	type object = map[string]any
	f := start(t)
	org, limited, own := "/api/v1/orgs/"+string(f.first.Org.ID), f.hallKey(t), f.manager(t)
	f.ask(t, f.admin, "POST", "/api/v1/orgs", object{"id": "other1"}).is(t, http.StatusCreated)
	const other = "/api/v1/orgs/other1"
	app, refuse := "/apps/"+f.first.Application.Key+"/limits", object{"client.queue_full": "refuse"}

	f.ask(t, limited, "PATCH", org+app, refuse).is(t, http.StatusForbidden)
	f.ask(t, limited, "PATCH", org+"/limits", object{"client.session_expiry": 5}).is(t, http.StatusForbidden)
	f.ask(t, limited, "GET", org+"/client-limits", nil).is(t, http.StatusForbidden)
	f.ask(t, limited, "POST", org+"/queues/delete", object{"offline_seconds": 1, "dry_run": true}).is(t, http.StatusForbidden)
	f.ask(t, own, "PATCH", other+app, refuse).is(t, http.StatusNotFound)
	f.ask(t, f.admin, "PATCH", other+app, refuse).is(t, http.StatusNotFound)
	f.ask(t, own, "POST", other+"/queues/delete", object{"offline_seconds": 1}).is(t, http.StatusNotFound)
	for _, filter := range []object{{}, {"user": ""}, {"offline_seconds": 0}, {"offline_seconds": 1, "user": ""}, {"offline_seconds": 0, "user": "ann"}} {
		f.ask(t, f.admin, "POST", org+"/queues/delete", filter).is(t, http.StatusUnprocessableEntity)
	}

	f.ask(t, own, "PATCH", org+app, refuse).is(t, http.StatusOK)
	for path, want := range map[string]int{org: 1, other: 0} {
		var all client.ListClientLimits
		f.ask(t, f.admin, "GET", path+"/client-limits", nil).is(t, http.StatusOK).into(t, &all)
		if len(all.Items) != want {
			t.Errorf("%s has %+v", path, all.Items)
		}
	}
}
