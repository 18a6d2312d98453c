package registry

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Every gateway has a resource group: itself, and what is attached to it now.
func TestGroupOfAGateway(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	h.newType(t, h.org, "g", records.ClassGateway)
	h.newDevice(t, records.Device{Org: h.org, Type: "g", ID: "g1"})
	h.newDevice(t, records.Device{Org: h.org, Type: "g", ID: "g2"})
	h.newDevice(t, records.Device{Org: h.org, Type: "t", ID: "in", Gateway: "g:g1"})
	group := "gw_def_res_grp:" + string(h.org) + ":g:g1"
	p, token, err := h.Applications.CreateApplication(ctx, h.admin, records.Application{Org: h.org, Role: rbac.Application, Limited: true, Groups: []string{group, "hall"}})
	check(t, err)
	key := iam.Actor{Principal: p.Principal()}
	sees := func() string {
		t.Helper()
		var all []string
		list, _, err := h.Devices.Devices(ctx, key, h.org, devices.DeviceFilter{}, iam.Page{})
		check(t, err)
		for _, d := range list {
			all = append(all, d.ID)
			if _, err := h.Devices.Device(ctx, key, h.org, d.Type, d.ID); err != nil {
				t.Errorf("%s is listed, and not shown: %v", d.ID, err)
			}
		}
		return strings.Join(all, " ")
	}
	want := func(what, all string) {
		t.Helper()
		if got := sees(); got != all {
			t.Errorf("%s: sees %q, want %q", what, got, all)
		}
		g, err := h.Verifier.Verify(ctx, applicationLogin(p, token))
		check(t, err)
		for _, id := range []string{"in", "later", "other"} {
			name := "iot-2/type/t/id/" + id + "/evt/e/fmt/json"
			if got := allows(t, g, auth.Receive, name); got != strings.Contains(" "+all+" ", " "+id+" ") {
				t.Errorf("%s: receives from %s: %v", what, id, got)
			}
		}
	}
	want("made", "g1 d in")
	h.newDevice(t, records.Device{Org: h.org, Type: "t", ID: "later", Gateway: "g:g1"})
	want("one more", "g1 d in later")
	check(t, h.Devices.SetDeviceGateway(ctx, h.admin, h.org, "t", "in", "g:g2"))
	want("one moved", "g1 d later")
	change := func(in, out []records.DeviceName) error {
		ok, err := h.Devices.ChangeGatewayGroup(ctx, h.admin, h.org, group, in, out)
		if !ok {
			t.Errorf("%q is the group of no gateway", group)
		}
		return err
	}
	wantCode(t, change([]records.DeviceName{{Type: "t", ID: "other"}, {Type: "t", ID: "in"}}, nil), errs.Conflict) // which is another gateway's
	wantCode(t, change([]records.DeviceName{{Type: "t", ID: "none"}}, nil), errs.NotFound)
	want("one of another gateway", "g1 d later")
	check(t, change([]records.DeviceName{{Type: "t", ID: "other"}}, nil))
	want("one attached", "g1 d later other")
	check(t, change(nil, []records.DeviceName{{Type: "t", ID: "other"}, {Type: "t", ID: "in"}}))
	if d, err := h.Devices.Device(ctx, h.admin, h.org, "t", "in"); err != nil || d.Gateway != "g:g2" {
		t.Errorf("a device of another gateway: %+v, %v", d, err)
	}
	if ok, err := h.Devices.ChangeGatewayGroup(ctx, h.admin, h.org, "hall", nil, nil); ok || err != nil {
		t.Errorf("a group of no gateway: %v, %v", ok, err)
	}
	check(t, h.Devices.DeleteDevice(ctx, h.admin, h.org, "t", "later"))
	want("detached and deleted", "g1 d")
	wantCode(t, second(h.Devices.Device(ctx, key, h.org, "g", "g2")), errs.NotFound)
	devices, err := h.Devices.GroupDevices(ctx, key, h.org, group)
	check(t, err)
	if len(devices) != 1 || devices[0] != (records.DeviceName{Type: "g", ID: "g1"}) {
		t.Errorf("%v", devices)
	}
	// It follows its gateway, and nothing else.
	wantCode(t, h.Devices.ChangeGroupDevices(ctx, h.admin, h.org, group, []records.DeviceName{{Type: "t", ID: "other"}}, nil), errs.Invalid)
	wantCode(t, h.Devices.DeleteGroup(ctx, h.admin, h.org, group), errs.Invalid)
	wantCode(t, second(h.Devices.CreateGroup(ctx, h.admin, records.Group{Org: h.org, ID: group})), errs.Invalid)
	for _, no := range []string{"gw_def_res_grp:" + string(h.org) + ":g:nope", "gw_def_res_grp:" + string(h.org) + ":t:d", "gw_def_res_grp:zzzzzz:g:g1",
		"gw_def_res_grp:" + string(h.org), "gw_def_res_grp:"} {
		wantCode(t, second(h.Devices.Group(ctx, h.admin, h.org, no)), errs.NotFound)
		_, _, err := h.Applications.CreateApplication(ctx, h.admin, records.Application{Org: h.org, Limited: true, Groups: []string{no}})
		wantCode(t, err, errs.NotFound)
	}
	// A later gateway of that name is another one.
	check(t, h.Devices.DeleteDevice(ctx, h.admin, h.org, "g", "g1"))
	want("gateway deleted", "d")
	h.newDevice(t, records.Device{Org: h.org, Type: "g", ID: "g1"})
	h.newDevice(t, records.Device{Org: h.org, Type: "t", ID: "later", Gateway: "g:g1"})
	want("another of its name", "d")
}
