package history

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// The examples of the manual.
const (
	manualHours = "($previous(hours) ?? 0) + $previous(running) * $since(running) / 3600"
	manualPower = "kwh >= $previous(kwh) ? (kwh - $previous(kwh)) * 3600 / $since(kwh)"
	manualWarm  = `celsius > -15 and door = "closed"`
	manualFence = "$distance(lat, lon, 0, 0) > 500"
	manualDew   = "($g := $ln(humidity / 100) + 17.62 * celsius / (243.12 + celsius); 243.12 * $g / (17.62 - $g))"
)

func (h meters) state(channel string, m reading.Meaning) string {
	ctx, warnings := warning.Collect(h.t.Context())
	require.OK(h.t, h.SetTypeDisplays(ctx, h.root, recordedOrg, "meter", map[string]Display{channel: {Meaning: &m}}))
	return warnings.String()
}

func (h meters) restart() {
	require.OK(h.t, h.Paused(h.t.Context(), recordedOrg, func() error { return nil }))
}

func (h meters) wantAbout(channel string, want []float64) {
	h.t.Helper()
	got := h.points("a", channel)
	if len(got) != len(want) {
		h.t.Fatalf("%s has %d values, want %d", channel, len(got), len(want))
	}
	for i, p := range got {
		if math.Abs(p.Sum-want[i]) > 1e-6 {
			h.t.Fatalf("value %d of %s is %v, want %v", i, channel, p.Sum, want[i])
		}
	}
}

// A device sends its values in separate messages at some rhythm, its probe fails now and then, and the server restarts.
// With default settings, each example has the values of a plain calculation, and so has its past when it is computed later.
func TestLivesAgainstAReference(t *testing.T) {
	t.Parallel()
	formulas := map[string]string{
		"total": "p1 + p2 + p3", "hours": manualHours, "kw": manualPower, "warm": manualWarm, "fence": manualFence, "dew": manualDew,
		"cost": "($previous(cost) ?? 0) + used * price", "wh": "($previous(wh) ?? 0) + volts * amps * $since(amps) / 3600",
	}
	for seed, interval := range []int64{60, 20 * 60, 3600} {
		h, random := newMeters(t), rand.New(rand.NewPCG(uint64(seed), 115))
		h.state("celsius", reading.Meaning{Missing: []string{"-127"}})
		h.state("door", reading.Meaning{Reports: reading.OnChange})
		h.state("price", reading.Meaning{Reports: reading.OnChange})
		for channel, text := range formulas {
			h.define(channel, text)
		}
		want := h.live(random, interval)
		for channel, values := range want {
			h.wantAbout(channel, values)
		}
		for channel, text := range formulas {
			h.define(channel+"2", strings.ReplaceAll(text, "$previous("+channel+")", "$previous("+channel+"2)"))
			h.backfill(channel + "2")
			h.wantAbout(channel+"2", want[channel])
		}
	}
}

// live publishes forty rounds, and returns what the formulas must give.
func (h meters) live(random *rand.Rand, interval int64) map[string][]float64 {
	want := map[string][]float64{}
	add := func(channel string, v float64) { want[channel] = append(want[channel], v) }
	flag := func(channel string, is bool) { add(channel, map[bool]float64{true: 1}[is]) }
	clock := time.Now().Unix() - 50*interval
	send := func(milli int64, format string, args ...any) {
		h.publish("m/a", 1, fmt.Sprintf(`{"ts": %d, `, clock*1000+milli)+fmt.Sprintf(format, args...)+"}")
	}
	send(0, `"door": "closed", "price": 2`)
	var hours, kwh, cost, wh, running float64
	price := 2.0
	for round := range 40 {
		pause := interval + random.Int64N(interval/20)
		clock += pause
		n := func(limit int) float64 { return float64(random.IntN(limit)) }
		p1, p2, p3, used, amps, lat, celsius, step := n(9), n(9), n(9), 1+n(5), n(9), n(2), -20+n(10), n(9)
		for i, phase := range []float64{p1, p2, p3} {
			send(int64(i)*400, `"p%d": %v`, i+1, phase)
		}
		add("total", p1+p2+p3)

		kwh += step
		wasRunning := running
		running = n(2)
		send(0, `"running": %v, "kwh": %v, "lat": %v, "lon": 0, "used": %v`, running, kwh, lat, used)
		flag("fence", lat > 0)
		cost += used * price
		add("cost", cost)
		if random.IntN(4) == 0 {
			price = 1 + n(5)
			send(5000, `"price": %v`, price)
		}

		send(0, `"volts": 230`)
		send(4000, `"amps": %v`, amps)
		if round > 0 {
			hours += wasRunning * float64(pause) / 3600
			add("hours", hours)
			add("kw", step*3600/float64(pause))
			add("wh", wh)
			wh += 230 * amps * float64(pause) / 3600
			add("wh", wh)
		}

		failed := random.IntN(5) == 0
		send(0, `"celsius": %v, "humidity": 50`, map[bool]float64{false: celsius, true: -127}[failed])
		if random.IntN(5) == 0 {
			h.restart()
		}
		send(9000, `"door": "closed"`)
		if !failed {
			g := math.Log(0.5) + 17.62*celsius/(243.12+celsius)
			add("dew", 243.12*g/(17.62-g))
			flag("warm", celsius > -15)
			flag("warm", celsius > -15)
		}
	}
	h.settle()
	return want
}

// An input that seemed about to follow does not come.
func TestIncompleteRoundIsComputedLater(t *testing.T) {
	t.Parallel()
	h, now := newMeters(t), time.Now().Unix()
	h.define("total", "p1 + p2")
	for i, field := range []string{`"p1": 1`, `"p2": 2`} {
		h.publish("m/a", 1, fmt.Sprintf(`{"ts": %d, %s}`, now-100+int64(i), field))
	}
	h.publish("m/a", 1, fmt.Sprintf(`{"ts": %d, "p1": 5}`, now-40))
	h.want("a", "total", 3)
	require.Eventually(t, time.Minute, "the second total is computed", func() bool {
		h.computeAllLate()
		return len(h.points("a", "total")) >= 2
	})
	h.want("a", "total", 3, 7)
}

func TestQueuedReadingsGiveNoPower(t *testing.T) {
	t.Parallel()
	h := newMeters(t)
	h.define("kw", manualPower)
	for i := range 8 {
		h.publish("m/a", 1, fmt.Sprintf(`{"kwh": %d}`, i))
	}
	h.want("a", "kw")
	h.backfill("kw")
	h.want("a", "kw")
}

func TestTotalGoesOnFromWhatIsStored(t *testing.T) {
	t.Parallel()
	now := time.Now()
	importSum := func(h meters, minutes int, value float64) {
		at := (now.Unix() - 60*int64(minutes)) * 1000
		_, err := h.Store.Append(t.Context(), recordedOrg, []tsdb.Reading{{Name: tsdb.Name{Source: "meter:a", Channel: "sum"}, Time: at, Value: value}}, nil)
		require.OK(t, err)
	}
	for name, x := range map[string]struct {
		change func(meters)
		want   []float64
	}{
		"nothing":                {func(meters) {}, []float64{1, 2, 3}},
		"an earlier import":      {func(h meters) { importSum(h, 60, 8400) }, []float64{8400, 8401, 8402, 8403}},
		"an import between them": {func(h meters) { importSum(h, 25, 8400) }, []float64{1, 8400, 2, 3}},
		"a second value":         {func(h meters) { importSum(h, 10, 8400) }, []float64{1, 2, 3, 8400}},
		"a renamed input":        {func(h meters) { h.define("sum", "($previous(sum) ?? 0) + pulses") }, []float64{1, 2, 3}},
		"a deleted input":        {func(h meters) { require.OK(t, h.Delete(t.Context(), h.root, recordedOrg, "a", "n")) }, []float64{1, 2, 3}},
		"another factor":         {func(h meters) { h.define("sum", pulseTotal+" * 2") }, []float64{1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newMeters(t)
			h.define("sum", pulseTotal)
			h.pulses(now, 30, 1, 20, 1, 10, 1)
			x.change(h)
			for range 2 {
				h.backfill("sum")
				h.want("a", "sum", x.want...)
			}
			found, err := h.PreviewReplace(t.Context(), h.root, recordedOrg, "meter", "sum", now.Add(-2*time.Hour))
			if err != nil || found != (ReplacePreview{Values: int64(len(x.want)), Devices: 1}) {
				t.Errorf("%+v, %v", found, err)
			}
		})
	}
}

func TestAmbiguousFormulasAreWarnedOf(t *testing.T) {
	t.Parallel()
	h := newMeters(t)
	require.OK(t, h.SetTypeDisplays(t.Context(), h.root, recordedOrg, "meter", map[string]Display{"a": {Unit: "kW"}, "b": {Unit: "W"}}))
	h.publish("m/a", 1, `{"a": 1, "b": 500, "price": 2}`)
	h.settle()
	h.define("step", "a * price")
	for text, want := range map[string]string{
		"a + b": "", "a + b / 1000": "", "($previous(x) ?? 0) + a * price": "--reports on-change", "($previous(x) ?? 0) + a": "",
		"($previous(x) ?? 0) + step": "write the formula of",
	} {
		if got := h.define("x", text); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: the warning is %q", text, got)
		}
	}
}

func TestFailuresAloneAndBeforeTheFormula(t *testing.T) {
	t.Parallel()
	h, now := newMeters(t), time.Now().Unix()
	h.state("celsius", reading.Meaning{Missing: []string{"85"}})
	send := func(minutesAgo int64, fields string) {
		h.publish("m/a", 1, fmt.Sprintf(`{"ts": %d, %s}`, now-60*minutesAgo, fields))
		h.settle()
	}
	for i, celsius := range []int{-20, 85, 85, -10} {
		send(9-int64(i), fmt.Sprintf(`"celsius": %d, "volts": 4`, celsius))
	}
	h.define("fine", "celsius < -15 and volts > 3")
	send(4, `"celsius": 85`)
	send(3, `"volts": 4`)
	h.backfill("fine")
	h.want("a", "fine", 1, 0)
}
