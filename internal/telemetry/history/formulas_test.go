package history

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// meters is a recording with the devices meter:a and meter:b, whose events have the topic m/ID.
type meters struct {
	*recording
	root iam.Actor
}

func newMeters(t *testing.T) meters {
	h := meters{newRecording(t, false), iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}}
	topics := &mapping.Mapping{Events: []string{"m/{device}"}}
	_, err := h.Devices.CreateDeviceType(t.Context(), h.root, records.DeviceType{Org: recordedOrg, ID: "meter", Mapping: topics})
	require.OK(t, err)
	h.register("a")
	h.register("b")
	h.Created(t.Context(), recordedOrg)
	return h
}

func (h meters) register(id string) {
	_, _, err := h.Devices.CreateDevice(h.t.Context(), h.root, records.Device{Org: recordedOrg, Type: "meter", ID: id})
	require.OK(h.t, err)
}

// define sets a formula, and returns the warnings.
func (h meters) define(channel, text string) string {
	h.t.Helper()
	ctx, warnings := warning.Collect(h.t.Context())
	require.OK(h.t, h.SetTypeDisplays(ctx, h.root, recordedOrg, "meter", map[string]Display{channel: {Formula: &reading.Formula{Text: text}}}))
	return warnings.String()
}

// settle waits until the recorder has read all that was published.
func (h meters) settle() {
	h.acks.Wait()
	r, _ := h.running.Load(recordedOrg)
	require.OK(h.t, r.(*recorder).local[0].await(h.t.Context()))
}

func (h meters) points(id, channel string) (all []tsdb.Point) {
	_, err := h.Store.Read(h.t.Context(), recordedOrg, tsdb.Name{Source: "meter:" + id, Channel: channel}, func(v tsdb.View) error {
		return v.Readings(0, math.MaxInt64, func(points []tsdb.Point) error {
			all = append(all, points...)
			return nil
		})
	})
	require.OK(h.t, err)
	return all
}

func (h meters) want(id, channel string, want ...float64) {
	h.t.Helper()
	h.settle()
	var got []float64
	for _, p := range h.points(id, channel) {
		got = append(got, p.Sum)
	}
	if !slices.Equal(got, want) {
		h.t.Fatalf("%s of %s is %v, want %v", channel, id, got, want)
	}
}

func (h meters) backfill(channel string) Backfill { return h.backfillDays(channel, 30, false) }

func (h meters) backfillDays(channel string, days int, replace bool) Backfill {
	ctx := h.t.Context()
	job, err := h.StartBackfill(ctx, h.root, recordedOrg, "meter", channel, time.Now().AddDate(0, 0, -days), replace)
	require.OK(h.t, err)
	for job.State == BackfillRunning {
		require.OK(h.t, h.backfillRound(ctx)) // which knows only what is stored, as after a restart
		all, err := h.Backfills(ctx, h.root, recordedOrg, "meter")
		require.OK(h.t, err)
		job = all[slices.IndexFunc(all, func(other Backfill) bool { return other.Channel == channel })]
	}
	return job
}

// A plainReading is one of p1 or p2, at a second.
type plainReading struct {
	phase  int
	second int64
	value  float64
}

// referenceSum returns p1 + p2 in the order of time, and the number of gaps. It searches all earlier readings for each.
func referenceSum(arrivals []plainReading) (values []float64, gaps int) {
	bySecond := map[int64]float64{}
	for i, r := range arrivals {
		var other plainReading
		for _, earlier := range arrivals[:i] {
			if earlier.phase != r.phase && earlier.second > other.second {
				other = earlier
			}
		}
		if age := r.second - other.second; age >= 0 && age <= 20*60 {
			bySecond[r.second] = r.value + other.value
		} else {
			gaps++
		}
	}
	for _, second := range slices.Sorted(maps.Keys(bySecond)) {
		values = append(values, bySecond[second])
	}
	return values, gaps
}

// Home Assistant 72327 and 70011: a restart changes no value.
func TestFormulaAgainstAReference(t *testing.T) {
	t.Parallel()
	h, random := newMeters(t), rand.New(rand.NewPCG(92, 1))
	h.state("p1", reading.Meaning{Reports: "5m"})
	h.state("p2", reading.Meaning{Reports: "5m"})
	h.define("total", "p1 + p2")
	arrivals, used := map[string][]plainReading{}, map[int64]bool{}
	clock := time.Now().AddDate(0, 0, -10).Unix()
	for range 600 {
		clock += random.Int64N(300)
		r := plainReading{1 + random.IntN(2), clock, float64(random.IntN(1000))}
		if random.IntN(8) == 0 {
			r.second -= random.Int64N(2000)
		}
		r.second -= r.second % 5 // so that no two form a round
		if used[r.second] {
			continue
		}
		id := []string{"a", "b"}[random.IntN(2)]
		used[r.second], arrivals[id] = true, append(arrivals[id], r)
		h.publish("m/"+id, 1, fmt.Sprintf(`{"ts": %d, "p%d": %v}`, r.second, r.phase, r.value))
		switch random.IntN(40) {
		case 0:
			require.OK(t, h.Paused(t.Context(), recordedOrg, func() error { return nil }))
		case 1, 2, 3:
			h.settle()
		}
	}
	h.settle()
	h.define("past", "p1 + p2")
	job := h.backfill("past")
	for id, all := range arrivals {
		live, _ := referenceSum(all)
		h.want(id, "total", live...)
		slices.SortFunc(all, func(a, b plainReading) int { return cmp.Compare(a.second, b.second) })
		past, gaps := referenceSum(all)
		h.want(id, "past", past...)
		job.Values, job.Gaps = job.Values-int64(len(past)), job.Gaps-int64(gaps)
	}
	if again := h.backfill("past"); job.Values != 0 || job.Gaps != 0 || again.Values != 0 || again.Differs != 0 {
		t.Errorf("the counts are off by %+v, and a second job has done %+v", job, again)
	}
}

func TestRunningTotalCountsResentEventsOnce(t *testing.T) {
	t.Parallel()
	h := newMeters(t)
	h.define("sum", "($previous(sum) ?? 0) + n")
	require.OK(t, h.Paused(t.Context(), recordedOrg, func() error {
		h.Store = &halfStored{Database: h.Store}
		for range 3 {
			h.publish("m/a", 1, `{"n": 1}`)
		}
		h.acks.Wait()
		return nil
	}))
	h.settle()
	h.publish("m/a", 1, `{"n": 1}`)
	h.want("a", "sum", 1, 2, 3, 4)

	// The next device with this id starts from nothing.
	require.OK(t, h.Devices.DeleteDevice(t.Context(), h.root, recordedOrg, "meter", "a"))
	h.register("a")
	time.Sleep(2 * time.Millisecond) // so that the event arrives in a later millisecond
	h.publish("m/a", 1, `{"n": 7}`)
	h.want("a", "sum", 7)
}

func TestGapsAreCounted(t *testing.T) {
	t.Parallel()
	h := newMeters(t)
	h.define("total", "p1 + p2")
	for _, payload := range []string{`{"p1": 1}`, `{"p1": 2}`, `{"p2": 1, "total": 99}`} {
		h.publish("m/a", 1, payload)
	}
	// ThingsBoard 14623: each time of an upload gets its value.
	now := time.Now().Unix()
	h.publish("m/b", 1, fmt.Sprintf(`[{"ts": %d, "p1": 1, "p2": 1}, {"ts": %d, "p1": 5}]`, now-20, now-10))
	h.want("a", "total", 3)
	h.want("b", "total", 2, 6)
	h.stop()
	if alerts, lost := h.reported(); lost != 2 || !strings.Contains(fmt.Sprint(alerts), `"p2" has no earlier reading`) {
		t.Errorf("%d are left out: %q", lost, alerts)
	}
}

func TestBackfillInWindows(t *testing.T) {
	t.Parallel()
	const n = 2*replayReadings + 7
	h, ctx := newMeters(t), t.Context()
	first := time.Now().Add(-24 * time.Hour).UnixMilli()
	readings := make([]tsdb.Reading, n)
	for i := range readings {
		readings[i] = tsdb.Reading{Name: tsdb.Name{Source: "meter:a", Channel: "pulses"}, Time: first + int64(i/3), Nanos: int32(i % 3), Value: 1}
	}
	_, err := h.Store.Append(ctx, recordedOrg, readings, nil)
	require.OK(t, err)
	if got := h.define("sum", "pulsse"); !strings.Contains(got, `did you mean "pulses"?`) {
		t.Errorf("the warning is %q", got)
	}
	trial, err := h.TryFormula(ctx, h.root, recordedOrg, "meter", "sum", Display{Formula: &reading.Formula{Text: "pulses * 2"}}, "a")
	if err != nil || len(trial.Rows) != trialRows || trial.Rows[0].Value != "2" {
		t.Errorf("%+v, %v", trial, err)
	}
	h.define("sum", "($previous(sum) ?? 0) + pulses")
	h.quota.Store(1)
	if job := h.backfill("sum"); job.State != BackfillFailed || !strings.Contains(job.Error, "org.history_bytes") {
		t.Errorf("%+v", job)
	}
	h.quota.Store(math.MaxInt64)
	const live = 100
	var sending sync.WaitGroup
	sending.Go(func() {
		for range live {
			h.publish("m/a", 1, `{"pulses": 1}`)
			h.acks.Wait()
		}
	})
	job := h.backfill("sum")
	sending.Wait()
	h.settle()
	if all := h.points("a", "sum"); job.Devices != 2 || len(all) != n+live || all[n+live-1].Sum != n+live {
		t.Errorf("%+v, %d values", job, len(all))
	}
}

func TestBackfillReplacesOnlyWhatItCanCompute(t *testing.T) {
	t.Parallel()
	h := newMeters(t)
	h.define("x", "n * 2")
	for id, days := range map[string]int{"a": 0, "b": 9} {
		h.publish("m/"+id, 1, fmt.Sprintf(`{"ts": %d, "n": 1, "sent": 5}`, time.Now().AddDate(0, 0, -days).Unix()-1))
	}
	h.settle()
	h.define("x", "n * 3")
	kept, replaced := h.backfill("x"), h.backfillDays("x", 5, true)
	if kept.Differs != 2 || replaced.Values != 1 || replaced.Skipped != 1 {
		t.Errorf("%+v, %+v", kept, replaced)
	}
	h.want("a", "x", 3)
	h.want("b", "x", 2)
	h.backfillDays("x", int(replaced.Days), true)
	h.want("b", "x", 3)
	takenOver := map[string]Display{"sent": {Formula: &reading.Formula{Text: "($previous(sent) ?? 0) + n"}}}
	require.OK(t, h.SetTypeDisplaysWithPast(t.Context(), h.root, recordedOrg, "meter", takenOver, PastStatement{TakeOver: true}))
	if job := h.backfill("sent"); job.Continued != 2 {
		t.Errorf("%+v", job)
	}
	h.want("a", "sent", 5)
	if got := h.define("y", "n / 0"); !strings.Contains(got, "only gaps") {
		t.Errorf("the warning is %q", got)
	}
}

// A fleetHost has no readings, and lets the calculator cache only a few devices.
type fleetHost struct{ asked int }

func (h *fleetHost) readInputs(_ context.Context, all []inputRequest) (answers []deviceInputs, _ error) {
	for _, request := range all {
		answers = append(answers, deviceInputs{Latest: make([]formula.Sample, len(request.Channels))})
	}
	h.asked += len(all)
	return answers, nil
}

func (*fleetHost) progress(context.Context) (tsdb.Progress, error) { return tsdb.Progress{}, nil }
func (*fleetHost) noteLate(context.Context, []latePeriod) error    { return nil }
func (*fleetHost) registryVersion() uint64                         { return 0 }
func (*fleetHost) cacheShare() int                                 { return maxCachedSamples / 500 }

func TestCalculatorIsBounded(t *testing.T) {
	const fleet = 1000
	for text, want := range map[string]struct {
		asked, cached int
		rests         bool
	}{
		"n + 1":                  {},
		"$previous(n)":           {asked: fleet, cached: 100},
		"n + $sum([1..200].($))": {rests: true},
	} {
		in := &intake{partitions: 1, lineages: new(devices.Lineages), settings: Settings{Table: mapping.Watson}}
		in.meanings = reading.TypeMeanings{"meter": {"x": {Formula: &reading.Formula{Text: text}}}}
		b := newBatch(0)
		for i := range fleet {
			b.add(fmt.Sprint("meter:", i), &reading.Event{Values: []reading.Value{{Channel: "n"}}}, 1)
		}
		var c calculator
		var host fleetHost
		if err := c.add(t.Context(), in, &host, b); err != nil || host.asked != want.asked || len(c.devices) != want.cached || (in.rest > 0) != want.rests {
			t.Errorf("%s: asked for %d devices, keeps %d and rests for %v: %v", text, host.asked, len(c.devices), in.rest, err)
		}
	}
}
