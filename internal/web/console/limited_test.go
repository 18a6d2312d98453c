package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// joinHall signs in a new member who is limited to the group "hall", which has sensor-1.
func (f *fixture) joinHall(t *testing.T, role string) {
	t.Helper()
	ctx, org := t.Context(), f.first.Org.ID
	_, err := f.registry.Devices.CreateGroup(ctx, f.admin, records.Group{Org: org, ID: "hall"})
	require.OK(t, err)
	require.OK(t, f.registry.Devices.ChangeGroupDevices(ctx, f.admin, org, "hall", []records.DeviceName{{Type: "sensor", ID: "sensor-1"}}, nil))
	invitation := people.Invitation{Org: org, Email: "ann@example.com", Role: role, Limited: true, Groups: []string{"hall"}}
	_, code, err := f.registry.People.Invite(ctx, f.admin, invitation, 0)
	require.OK(t, err)
	f.do(t, "POST", "/sign-out").is(t, http.StatusSeeOther)
	f.post(t, "/join/"+code.Reveal(), url.Values{"new": {"yes"}, "name": {"Ann"}}).is(t, http.StatusSeeOther)
}

// The navigation of a member who is limited to a group has exactly the pages that open.
func TestNavigationWithinGroup(t *testing.T) {
	f := start(t)
	f.signIn(t)
	all := f.navigable(t)
	f.joinHall(t, rbac.Manager)
	f.do(t, "GET", "/").is(t, http.StatusOK).says(t, "No active alarms")
	fewer := f.navigable(t)
	for address := range all {
		_, offered := fewer[address]
		if !strings.Contains(address, "org=") {
			continue // the server's pages
		}
		if status := f.do(t, "GET", address).status; offered != (status == http.StatusOK) {
			t.Errorf("%s answers %d; offered: %v", address, status, offered)
		}
	}
	if _, offered := fewer["/alarms?org="+string(f.first.Org.ID)]; !offered {
		t.Errorf("the alarms are missing from %v", fewer)
	}
}

// A member who is limited to a group gets its readings, and the open stream follows
// devices into and out of the group. It takes no permission for commands.
func TestReadingsWithinGroup(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx, org := t.Context(), f.first.Org.ID
	_, _, err := f.registry.Devices.CreateDevice(ctx, f.admin, records.Device{Org: org, Type: "sensor", ID: "sensor-2"})
	require.OK(t, err)
	f.joinHall(t, "PD_VISUALIZATION_APP")
	f.do(t, "GET", "/devices/one?type=sensor&id=sensor-1").is(t, http.StatusOK).says(t, `id="state"`)
	events := f.listen(t, string(org))
	// next has both devices send until something arrives: a change of the group drops what waits.
	next := func() string {
		for range 100 {
			for _, id := range []string{"sensor-2", "sensor-1"} {
				f.publish(t, org, "iot-2/type/sensor/id/"+id+"/evt/status/fmt/json", `{"celsius":21.5}`)
			}
			select {
			case e := <-events:
				return e.data
			case <-time.After(300 * time.Millisecond):
			}
		}
		t.Fatal("nothing arrives")
		return ""
	}
	if got := next(); !strings.Contains(got, "sensor-1") || strings.Contains(got, "sensor-2") {
		t.Fatalf("got %s", got)
	}

	one, two := []records.DeviceName{{Type: "sensor", ID: "sensor-1"}}, []records.DeviceName{{Type: "sensor", ID: "sensor-2"}}
	require.OK(t, f.registry.Devices.ChangeGroupDevices(ctx, f.admin, org, "hall", two, one))
	for flushes := 0; !strings.Contains(next(), "sensor-2"); flushes++ {
		if flushes == 50 {
			t.Fatal("the stream does not follow the group")
		}
	}
	if got := next(); strings.Contains(got, "sensor-1") {
		t.Errorf("the device has left the group, but the stream has %s", got)
	}
}

// The overview does not try to connect for somebody who may not receive readings.
func TestOverviewWithoutReadings(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.joinAs(t, rbac.Reader)
	page := f.do(t, "GET", "/").is(t, http.StatusOK).says(t, "Your role does not include readings")
	if strings.Contains(page.body, `id="state"`) {
		t.Error("the page has the state of a connection")
	}
	f.do(t, "GET", "/events?org="+string(f.first.Org.ID)).is(t, http.StatusForbidden)
	f.do(t, "GET", "/start/device").leadsTo(t, "/") // they cannot create one
}
