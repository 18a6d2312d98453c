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

func TestDecodedReadingsWithinGroup(t *testing.T) {
	t.Parallel()
	f := inPlant(t)
	sensor := records.DeviceType{Org: "plant1", ID: "sensor", Mapping: &mapping.Mapping{Events: []string{"site/{device}"}}}
	_, err := f.registry.Devices.CreateDeviceType(t.Context(), f.admin, sensor)
	require.OK(t, err)
	for _, id := range []string{"sensor-1", "sensor-2"} {
		_, _, err := f.registry.Devices.CreateDevice(t.Context(), f.admin, records.Device{Org: "plant1", Type: "sensor", ID: id})
		require.OK(t, err)
	}
	const page = "/devices/types/decoder"
	form := url.Values{"org": {"plant1"}, "type": {"sensor"}, "do": {"save"}, "definition": {"celsius:i16"}}
	f.post(t, page, form).is(t, http.StatusUnprocessableEntity).says(t, "the byte order")
	form.Set("definition", "celsius:i16be")
	f.post(t, page, form).is(t, http.StatusSeeOther)

	f.joinHall(t, rbac.Manager)
	form.Set("do", "remove")
	f.post(t, page, form).is(t, http.StatusUnprocessableEntity)
	events := f.listen(t, "plant1")
	for sent, want := range map[string]string{"\x00\xe7": "231", "\x00": "too short"} {
		f.publish(t, "plant1", "site/sensor-2", sent)
		f.publish(t, "plant1", "site/sensor-1", sent)
		if e := f.next(t, events); !strings.Contains(e.data, want) || strings.Contains(e.data, "sensor-2") {
			t.Errorf("got %s, want %s", e.data, want)
		}
	}
	require.OK(t, f.registry.Devices.SetDecoder(t.Context(), f.admin, "plant1", "sensor", nil))
	ends(t, events, 10*time.Second)
}
