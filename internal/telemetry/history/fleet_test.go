package history

import (
	"context"
	"fmt"
	"math"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb/partitioned"
)

// describeFleet returns what each query of a fleet answers.
func (h *recording) describeFleet(a iam.Actor, s selector.Selector) string {
	ctx := h.t.Context()
	r, err := h.Reader(ctx, a, recordedOrg)
	require.OK(h.t, err)
	f, err := r.Fleet(ctx, s)
	require.OK(h.t, err)
	var latest, scanned float64
	require.OK(h.t, f.Latest(ctx, "kw", func(some []tsdb.Latest) error {
		for _, l := range some {
			latest += l.Last.Sum
		}
		return nil
	}))
	require.OK(h.t, f.Scan(ctx, tsdb.Range{Channel: "kw", To: math.MaxInt64}, func(_ tsdb.Name, points []tsdb.Point) error {
		scanned += points[0].Sum
		return nil
	}))
	names, err := f.ChannelNames(ctx)
	require.OK(h.t, err)
	first, err := f.First(ctx, 1, nil)
	require.OK(h.t, err)
	return fmt.Sprint(latest, scanned, names, first[0].Name)
}

func TestFleetHasOnlyWhatTheCallerMayRead(t *testing.T) {
	t.Parallel()
	h, ctx := newRecording(t, false), t.Context()
	h.mapMeters()
	h.publish("site/a", 1, `{"kw": 1, "secret": 1}`)
	h.publish("site/b", 1, `{"kw": 2}`)
	h.publish("site/c", 1, `{"kw": 4}`)
	h.publish("hall", 1, `{"kw": 8}`)
	h.finish()
	require.OK(t, h.Devices.DeleteDevice(ctx, administrator, recordedOrg, "meter", "c"))
	_, err := h.Devices.CreateGroup(ctx, administrator, records.Group{Org: recordedOrg, ID: "north"})
	require.OK(t, err)
	require.OK(t, h.Devices.ChangeGroupDevices(ctx, administrator, recordedOrg, "north", []records.DeviceName{{Type: "meter", ID: "b"}}, nil))
	app := records.Application{Org: recordedOrg, Role: "viewer", Limited: true, Groups: []string{"north"}}
	app, _, err = h.base.Registry.Applications.CreateApplication(ctx, administrator, app)
	require.OK(t, err)
	limited := iam.Actor{Principal: app.Principal()}

	local := h.Store.(flushingStore).Database.(deviceStore).Database
	near, far := net.Pipe()
	var serving sync.WaitGroup
	serving.Go(func() { partitioned.NewServer(local.(*tsdb.Store)).Serve(ctx, far) })
	defer serving.Wait()
	client, err := partitioned.Open(ctx, partitioned.Config{
		Single: true, Partitions: func() int { return 1 }, Leading: func() bool { return true }, Scratch: t.TempDir(), Ring: h.base.Ring,
		Dial: func(context.Context, int) (net.Conn, error) { return near, nil }, Log: h.Log,
	})
	require.OK(t, err)
	defer func() { _ = client.Close() }()

	for _, db := range []tsdb.Database{client, local} {
		h.Store = deviceStore{db, h.Devices}
		for _, c := range []struct {
			who  iam.Actor
			of   selector.Selector
			want string
		}{
			{administrator, selector.Selector{}, "15 15 [kw secret] {hall kw}"},
			{administrator, selector.Selector{Type: "meter"}, "3 3 [kw secret] {meter:a kw}"},
			{administrator, selector.Selector{Group: "north"}, "2 2 [kw] {meter:b kw}"},
			{limited, selector.Selector{}, "2 2 [kw] {meter:b kw}"},
			{limited, selector.Selector{Type: "meter"}, "2 2 [kw] {meter:b kw}"},
		} {
			if got := h.describeFleet(c.who, c.of); got != c.want {
				t.Errorf("%T, %v, %v: got %s, want %s", db, c.who.Principal, c.of, got, c.want)
			}
		}
	}
}

func TestRepeatedUnitsAreNotStoredAgain(t *testing.T) {
	t.Parallel()
	h := newRecording(t, false)
	h.publish("hall", 1, `"900 W"`)
	h.acks.Wait()
	h.AwaitUnits(t.Context(), recordedOrg)
	r := h.recorders[recordedOrg]
	r.mu.Lock()
	r.units.next = time.Now().Add(time.Hour)
	r.mu.Unlock()
	h.publish("hall", 1, `"950 W"`)
	h.publish("hall", 1, `"1.2 kW"`)
	h.finish()
	if got := h.values("hall"); len(r.units.byChannel) > 0 || !slices.Equal(got, []string{"900", "950", "1200"}) {
		t.Errorf("the readings are %q, and %d units wait", got, len(r.units.byChannel))
	}
}
