package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestTypeSchema(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.signIn(t)
	const page = "/devices/types/schema"
	org, typ := f.first.Org.ID, f.first.Device.Type
	address := page + "?org=" + string(org) + "&type=" + typ
	f.do(t, "GET", address).is(t, http.StatusOK).says(t, "Its events are not checked")

	form := url.Values{"org": {string(org)}, "type": {typ}, "on_invalid": {"refuse"}, "events": {"status\r\n"}, "schema": {"{\r\n\"title\": \"<b>\",\r\n}"}}
	f.post(t, page, form).is(t, http.StatusUnprocessableEntity).says(t, "not JSON in line 3").says(t, "&lt;b&gt;")
	form.Set("schema", "{"+strings.Repeat("\r\n", 30_000)+"}")
	f.post(t, page, form).is(t, http.StatusSeeOther)
	stored, err := f.registry.Devices.EventSchema(t.Context(), f.admin, org, typ)
	if err != nil || stored == nil || !stored.Refuse || len(stored.Events) != 1 {
		t.Fatalf("stored %.100v: %v", stored, err)
	}
	f.do(t, "GET", address).is(t, http.StatusOK).says(t, "are checked when they arrive")

	form.Set("do", "remove")
	f.post(t, page, form).is(t, http.StatusSeeOther)
	f.do(t, "GET", address).is(t, http.StatusOK).says(t, "Its events are not checked")
	f.do(t, "GET", address+"x").is(t, http.StatusNotFound)
}

func TestTypeSchemaNeedsTopics(t *testing.T) {
	t.Parallel()
	f := inPlant(t)
	_, err := f.registry.Devices.CreateDeviceType(t.Context(), f.admin, records.DeviceType{Org: "plant1", ID: "meter", OwnTopicsOnly: true})
	require.OK(t, err)
	form := url.Values{"org": {"plant1"}, "type": {"meter"}, "schema": {"{}"}}
	f.post(t, "/devices/types/schema", form).is(t, http.StatusUnprocessableEntity).says(t, "has no topics for events")
}
