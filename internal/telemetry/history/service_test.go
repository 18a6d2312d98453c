package history

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

var (
	administrator = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}
	stranger      = iam.Actor{Principal: auth.Principal{Org: "other0", Kind: auth.Application, ID: "a-other0-key"}}
)

// mapMeters creates the type meter, whose devices publish on site/ID.
func (h *recording) mapMeters() {
	meter := records.DeviceType{Org: recordedOrg, ID: "meter", Mapping: &mapping.Mapping{Events: []string{"site/{device}"}, Register: 1000}}
	_, err := h.Devices.CreateDeviceType(h.t.Context(), administrator, meter)
	require.OK(h.t, err)
	h.TypeChanged(h.t.Context(), devices.TypeChange{Org: recordedOrg})
}

func (h *recording) readerOfAll() *Reader {
	r, err := h.Reader(h.t.Context(), administrator, recordedOrg)
	require.OK(h.t, err)
	return r
}

func (h *recording) refused(what string, want errs.Code, err error) {
	h.t.Helper()
	if errs.CodeOf(err) != want {
		h.t.Errorf("%s: got %v, want %v", what, err, want)
	}
}

func TestAwaitDevices(t *testing.T) {
	t.Parallel()
	h := newRecording(t, false)
	h.mapMeters()
	for qos := range byte(2) {
		id := fmt.Sprint("m", qos)
		h.publish("site/"+id, qos, "1")
		h.acks.Wait()
		// One wait may end early on a busy machine, but a few may not.
		var err error
		for range 5 {
			h.AwaitDevices(t.Context(), recordedOrg)
			_, err = h.Devices.Device(t.Context(), administrator, recordedOrg, "meter", id)
			if err == nil {
				break
			}
		}
		require.OK(t, err)
	}
}

// Mappings make no publisher wait for the disk while history is off, and do once it is on.
func TestEventsQueueOnlyWhileHistoryIsOn(t *testing.T) {
	t.Parallel()
	h := newRecording(t, false)
	h.mapMeters()
	for _, enabled := range []bool{false, true} {
		_, err := h.Configure(t.Context(), administrator, recordedOrg, Change{Enabled: &enabled})
		require.OK(t, err)
		h.recorders[recordedOrg].local[0].consumer.Stop()
		h.publish("site/m1", 1, "1")
		h.acks.Wait()
		stats, err := h.local.Stats(t.Context(), owner(recordedOrg))
		if err != nil || (stats.Queued == 1) != enabled {
			t.Errorf("with enabled %v, %d events are queued: %v", enabled, stats.Queued, err)
		}
	}
}

func TestQueryAndDelete(t *testing.T) {
	t.Parallel()
	h, ctx := newRecording(t, false), t.Context()
	h.mapMeters()
	hour := time.Now().Add(-2 * time.Hour).Truncate(time.Hour)
	for i := range 4 {
		h.publish("site/m1", 1, fmt.Sprintf(`{"ts":%d,"kwh":%d,"volts":230}`, hour.Unix()+int64(i)*30, i+1))
	}
	h.finish()

	kwh, err := h.readerOfAll().Channel(ctx, "m1", "kwh")
	require.OK(t, err)
	minutes, err := kwh.Query(ctx, hour, hour.Add(time.Hour), time.Minute, "")
	if err != nil || len(minutes) != 2 || minutes[0].Sum != 3 || minutes[1].Sum != 7 {
		t.Errorf("the minutes are %+v: %v", minutes, err)
	}
	last, err := kwh.Last(ctx)
	if err != nil || last.Sum != 4 {
		t.Errorf("the last reading is %+v: %v", last, err)
	}
	_, err = kwh.Query(ctx, hour, hour, 0, "")
	h.refused("an empty period", errs.Invalid, err)
	_, err = h.readerOfAll().Channel(ctx, "site/#", "kwh")
	h.refused("a wildcard", errs.Invalid, err)

	if h.Delete(ctx, stranger, recordedOrg, "m1", "") == nil {
		t.Error("another organisation's key may delete")
	}
	h.refused("an unknown channel", errs.NotFound, h.Delete(ctx, administrator, recordedOrg, "m1", "amps"))
	require.OK(t, h.Delete(ctx, administrator, recordedOrg, "m1", "kwh"))
	if got := h.values("meter:m1"); !slices.Equal(got, []string{"230", "230", "230", "230"}) {
		t.Errorf("after the deletion, the values are %q", got)
	}
}

// An import adds only what its audit record covers.
func TestImportStaysWithinItsScope(t *testing.T) {
	t.Parallel()
	h, ctx := newRecording(t, false), t.Context()
	first := time.Now().Add(-time.Hour).Truncate(time.Second)
	scope := ImportScope{File: "old.csv", Sources: []string{"hall"}, Readings: 2, First: first, Last: first.Add(time.Minute)}
	id, _, err := h.StartImport(ctx, administrator, recordedOrg, scope)
	require.OK(t, err)
	send := func(source string, after time.Duration, value int) error {
		line := fmt.Sprintf("%s,%s,celsius,%d\n", first.Add(after).UTC().Format(time.RFC3339), source, value)
		_, err := h.ImportBatch(ctx, administrator, recordedOrg, id, line)
		return err
	}
	require.OK(t, send("hall", 0, 1))
	if send("yard", 0, 9) == nil || send("hall", time.Hour/2, 9) == nil {
		t.Error("a batch outside the scope is accepted")
	}
	require.OK(t, send("hall", time.Second, 2))
	if send("hall", 2*time.Second, 9) == nil {
		t.Error("more readings than announced are accepted")
	}
	if got := h.values("hall"); !slices.Equal(got, []string{"1", "2"}) {
		t.Errorf("the values are %q", got)
	}

	wanted := []SourceChannels{{Source: "hall", Channels: []string{"celsius", "percent"}}}
	sources, available, err := h.Capacity(ctx, administrator, recordedOrg, wanted)
	if err != nil || sources[0].New != 1 || sources[0].Available != tsdb.MaxPerSource-1 || available != tsdb.MaxPerOrg-1 {
		t.Errorf("the capacity is %+v and %d: %v", sources, available, err)
	}
}
