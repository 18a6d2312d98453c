package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
)

// inPlant signs in, and makes a plain organisation the fixture's first.
func inPlant(t *testing.T) *fixture {
	t.Helper()
	f := start(t)
	f.signIn(t)
	var err error
	f.first.Org, err = f.registry.Orgs.CreateOrg(t.Context(), f.admin, records.Org{ID: "plant1", Name: "Plant", Profile: records.ProfilePlain})
	require.OK(t, err)
	return f
}

func TestTypeTopics(t *testing.T) {
	t.Parallel()
	f := inPlant(t)
	const page = "/devices/types/topics"
	form := url.Values{"org": {"plant1"}, "name": {"meter"}, "register": {"50"}, "events": {" site/+/{device}/data\r\n\r\nold/{device}\r\n"}}
	f.post(t, page, form).is(t, http.StatusSeeOther)
	f.do(t, "GET", "/devices/types?org=plant1").is(t, http.StatusOK).says(t, "<code>old/{device}</code>")
	f.do(t, "GET", page+"?org=plant1&type=meter").is(t, http.StatusOK).says(t, `value="50"`)

	f.do(t, "GET", "/connect?org=plant1&type=meter&id=m1").is(t, http.StatusOK).says(t, "plant1/meter:m1").says(t, "/m1/data")
	f.do(t, "GET", "/connect?org=plant1&user=m2").is(t, http.StatusOK).says(t, "/m2/data")

	form.Set("name", "pump")
	form.Set("events", "site/<b>/{device}/#")
	refused := f.post(t, page, form).is(t, http.StatusUnprocessableEntity).says(t, "both match").says(t, "site/&lt;b&gt;/{device}/#</textarea>")
	if strings.Contains(refused.body, "<b>") {
		t.Error("a template became markup")
	}
	form.Set("register", "many")
	f.post(t, page, form).is(t, http.StatusUnprocessableEntity).says(t, "whole number")

	f.post(t, page, url.Values{"org": {"plant1"}, "type": {"meter"}, "do": {"remove"}}).is(t, http.StatusSeeOther)
	meter, err := f.registry.Devices.DeviceType(t.Context(), f.admin, "plant1", "meter")
	if err != nil || meter.Mapping != nil {
		t.Errorf("the type is %+v: %v", meter, err)
	}
}

// A member who is limited to a group gets its mapped devices' readings, and no other topics.
func TestMappedReadingsWithinGroup(t *testing.T) {
	t.Parallel()
	f := inPlant(t)
	ctx := t.Context()
	sensor := records.DeviceType{Org: "plant1", ID: "sensor", Mapping: &mapping.Mapping{Events: []string{"site/{device}/{channel}"}}}
	_, err := f.registry.Devices.CreateDeviceType(ctx, f.admin, sensor)
	require.OK(t, err)
	for _, id := range []string{"sensor-1", "sensor-2"} {
		_, _, err := f.registry.Devices.CreateDevice(ctx, f.admin, records.Device{Org: "plant1", Type: "sensor", ID: id})
		require.OK(t, err)
	}
	f.joinHall(t, rbac.Manager)
	f.do(t, "GET", "/devices/types/topics?org=plant1").is(t, http.StatusForbidden)

	events := f.listen(t, "plant1")
	for _, name := range []string{"free", "sensor:sensor-1", "site/sensor-2/secret", "site/sensor-1/celsius"} {
		f.publish(t, "plant1", name, "21.5")
	}
	e := f.next(t, events)
	if strings.Count(e.data, "21.5") != 1 || !strings.Contains(e.data, "sensor/sensor-1") || !strings.Contains(e.data, "celsius") {
		t.Errorf("got %s %s", e.name, e.data)
	}

	_, err = f.registry.Devices.SetMapping(ctx, f.admin, "plant1", "sensor", nil)
	require.OK(t, err)
	ends(t, events, 10*time.Second)
}

func TestTypesShareAPreset(t *testing.T) {
	t.Parallel()
	f := inPlant(t)
	const page = "/devices/types/topics"
	form := url.Values{"org": {"plant1"}, "name": {"lora"}, "register": {"50"}, "preset": {"chirpstack"}, "adopt": {"tags.hall"}}
	f.post(t, page, form).is(t, http.StatusSeeOther)
	form.Set("name", "pressure")
	form.Set("where", "model =")
	f.post(t, page, form).is(t, http.StatusUnprocessableEntity)
	form.Set("where", `model = "PP-7"`)
	f.post(t, page, form).is(t, http.StatusSeeOther)
	f.do(t, "GET", page+"?org=plant1&type=pressure").is(t, http.StatusOK).says(t, "PP-7").says(t, "tags.hall")
}
