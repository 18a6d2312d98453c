package watson

import (
	"context"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// manages has a device say that it is managed.
func (f *fixture) manages(t *testing.T, id, supports string) {
	t.Helper()
	n, err := topic.ParseName("iotdevice-1/type/pump/id/" + id + "/mgmt/manage")
	must(t, err)
	handed, err := f.manage.Admit(context.Background(), &engine.Message{Org: f.ours, Topic: n, Payload: []byte(`{"d":{"lifetime":3600,"supports":{"` + supports + `":true}}}`),
		From: auth.Principal{Org: f.ours, Kind: auth.Device, ID: "pump:" + id}})
	must(t, err)
	handed()
}

func TestManagement(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	f.devices(t, "", "pump", "p1", "p2")
	f.ask(t, who, "GET", "/device/types/pump/devices/p1/mgmt", nil).is(t, 404)
	const reboot = `{"action":"device/reboot","parameters":[{"name":"x","value":""}],"devices":[{"typeId":"pump","deviceId":"p1"},{"typeId":"pump","deviceId":"p2"}]}`
	f.ask(t, who, "POST", "/mgmt/requests", reboot).is(t, 403)
	f.manages(t, "p1", "deviceActions")
	f.manages(t, "p2", "firmwareActions")
	if a := f.ask(t, who, "GET", "/device/types/pump/devices/p1/mgmt", nil).is(t, 200); !strings.HasPrefix(a.body, `{"dormant":false,"dormantDateTime":"2`) ||
		!strings.Contains(a.body, `"supports":{"deviceActions":true,"firmwareActions":false}`) {
		t.Errorf("managed: %s", a.body)
	}
	f.ask(t, who, "POST", "/mgmt/requests", reboot).is(t, 403) // p2 does not support it
	f.ask(t, who, "POST", "/mgmt/requests", strings.Replace(reboot, "p2", "p3", 1)).is(t, 404)
	f.ask(t, who, "POST", "/mgmt/requests", `{"action":"device/reboot","devices":[]}`).is(t, 400)
	f.manages(t, "p2", "deviceActions")
	var made struct{ ReqID string }
	f.ask(t, who, "POST", "/mgmt/requests?timeout=60", reboot).is(t, 202).into(t, &made)
	f.ask(t, who, "POST", "/mgmt/requests", reboot).is(t, 409)
	at := "/mgmt/requests/" + made.ReqID
	if a := f.ask(t, who, "GET", at, nil).is(t, 200); !strings.Contains(a.body, `"action":"device/reboot"`) || !strings.Contains(a.body, `"complete":false`) {
		t.Errorf("request: %s", a.body)
	}
	if a := f.ask(t, who, "GET", "/mgmt/requests", nil).is(t, 200); !strings.Contains(a.body, made.ReqID) || !strings.Contains(a.body, `"total_rows":1`) {
		t.Errorf("requests: %s", a.body)
	}
	if a := f.ask(t, who, "GET", at+"/deviceStatus/pump/p1", nil).is(t, 200); !strings.Contains(a.body, `"status":1,"complete":false`) {
		t.Errorf("status of a device: %s", a.body)
	}
	var page list[managementStatus]
	f.ask(t, who, "GET", at+"/deviceStatus?_limit=1", nil).is(t, 200).into(t, &page)
	if len(page.Results) != 1 || page.Results[0].ID != "p1" || page.Meta.Total != 2 || page.Bookmark == "" {
		t.Errorf("first page: %+v", page)
	}
	var rest list[managementStatus]
	f.ask(t, who, "GET", at+"/deviceStatus?_limit=1&_bookmark="+page.Bookmark, nil).is(t, 200).into(t, &rest)
	if len(rest.Results) != 1 || rest.Results[0].ID != "p2" || rest.Bookmark != "" {
		t.Errorf("second page: %+v", rest)
	}
	f.ask(t, who, "POST", at+"/cancel", nil).is(t, 200)
	if a := f.ask(t, who, "GET", at+"/deviceStatus/pump/p1", nil).is(t, 200); !strings.Contains(a.body, `"status":2,"complete":true`) {
		t.Errorf("status after it was cancelled: %s", a.body)
	}
	f.ask(t, who, "DELETE", at, nil).is(t, 204)
	f.ask(t, who, "GET", at, nil).is(t, 404)
}

func TestActionBundles(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	const bundles, lamp = "/mgmt/custom/bundle", `{"bundleId":"lamp","displayName":{"en_US":"Lamp"},"version":"1.0","provider":"us","actions":{"blink":{"actionDisplayName":{"en_US":"Blink"},` +
		`"parameters":[{"name":"times","value":"[0-9]+","required":true,"defaultValue":"1"}]}}}`
	if a := f.ask(t, who, "POST", bundles, lamp).is(t, 201); strings.TrimSpace(a.body) != lamp {
		t.Errorf("made: %s", a.body)
	}
	f.ask(t, who, "POST", bundles, lamp).is(t, 409)
	f.ask(t, who, "PUT", bundles+"/lamp", strings.Replace(lamp, "1.0", "1.1", 1)).is(t, 200)
	f.ask(t, who, "PUT", bundles+"/other", lamp).is(t, 400)
	if a := f.ask(t, who, "GET", bundles+"/lamp", nil).is(t, 200); !strings.Contains(a.body, `"version":"1.1"`) {
		t.Errorf("changed: %s", a.body)
	}
	if a := f.ask(t, who, "GET", bundles, nil).is(t, 200); !strings.HasPrefix(a.body, `[{"bundleId":"lamp"`) {
		t.Errorf("all: %s", a.body)
	}
	f.ask(t, who, "DELETE", bundles+"/lamp", nil).is(t, 204)
	f.ask(t, who, "GET", bundles+"/lamp", nil).is(t, 404)
}
