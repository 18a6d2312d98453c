package prom

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// valuesByLabels returns the values of an answer by their labels and time.
func valuesByLabels(t *testing.T, body string) map[string]float64 {
	var answer struct {
		Status string
		Data   struct {
			Result []struct {
				Metric map[string]string
				Value  []any
				Values [][]any
			}
		}
	}
	if err := json.Unmarshal([]byte(body), &answer); err != nil || answer.Status != "success" {
		t.Fatalf("%.300s", body)
	}
	all := map[string]float64{}
	for _, r := range answer.Data.Result {
		for _, v := range append(r.Values, r.Value) {
			if v != nil {
				all[fmt.Sprint(r.Metric, v[0])] = require.Value(strconv.ParseFloat(v[1].(string), 64))
			}
		}
	}
	return all
}

func (f *fixture) compareWithEngine(t *testing.T, org *history.Reader, form url.Values) {
	f.manySeries = math.MaxInt64
	want := valuesByLabels(t, f.ask(org, form))
	f.manySeries = 0
	got := valuesByLabels(t, f.ask(org, form))
	near := func(a, b float64) bool { return cmp.Compare(a, b) == 0 || math.Abs(a/b-1) < 1e-12 }
	if !maps.EqualFunc(got, want, near) {
		t.Fatalf("%v:\n got %v\nwant %v", form, got, want)
	}
}

func TestFoldsAgreeWithTheEngine(t *testing.T) {
	f := start(t)
	random := rand.New(rand.NewPCG(1, 69))
	some := func() (all []tsdb.Reading) {
		for range 600 {
			d := random.IntN(12)
			r := reading(d, []string{"kw", "kw", "a.b", "a_b"}[random.IntN(4)], 15*(random.IntN(500)+3*d-9), random.Float64()*100)
			r.Source = fmt.Sprintf("t%d:d%d", d%3, d)
			if random.IntN(20) == 0 {
				r.Text = "error"
			}
			all = append(all, r)
		}
		return all
	}
	org := f.org(some()...)
	require.OK(t, f.history.Store.Flush(t.Context(), org.Org()))
	require.Value(f.history.Store.Append(t.Context(), org.Org(), some(), nil))

	distinct := []string{`kw`, `a_b offset 7m`, `kw offset -3m`, `{type=~"t[01]"}`, `last_over_time(kw[1h])`, `sum_over_time(kw[17m])`,
		`rate(kw[20m])`, `increase(a_b[1h] offset 1m)`, `-kw * 2 + time()`, `(kw > 50)`, `kw{step="10m", aggregate="max"}`,
		`label_replace(kw, "n", "$1", "device", "d(.).*")`, `kw - scalar(avg(kw))`, `max by (device) (kw)`, `nothing`,
		`(kw - 3) / 2 + 1 <= 30`, `50 < kw`, `kw != 1 >= 20 < 80`}
	tied := []string{`kw > bool 50`, `sqrt(kw - 70)`, `kw / 0`, `kw * 1e306`, `timestamp(kw)`, `count_over_time(kw[1h])`, `absent(kw)`}
	// Mimir and Cortex have had trouble splitting such queries: mimir#1173, #1539 and #7582, and cortex#5204 and #5205.
	tied = append(tied, `kw * on (type) group_left avg by (type) (a_b)`, `max_over_time(avg(kw)[10m:5m])`,
		`topk(2, sum by (type) (kw))`, `absent(kw{device="none"})`, `bottomk(scalar(count(last_over_time(kw[1d]))) / 4, kw)`)
	groupings := []string{"", "by (type)", "without (device)", "by (__name__, n)", "without ()"}
	for i, operand := range slices.Concat(distinct, tied) {
		formats := []string{"sum %s (%s)", "min %s (%s)", "max %s (%s)", "avg %s (%s)", "count %s (%s)", "group %s (%s)"}
		if i < len(distinct) {
			formats = append(formats, "topk %s (3, %s)", "bottomk %s (2, %s)")
		}
		for _, format := range formats {
			query := fmt.Sprintf(format, groupings[random.IntN(len(groupings))], operand)
			f.compareWithEngine(t, org, instant(query))
			form := ranged(query, 30)
			form.Set("step", []string{"105", "300", "700"}[random.IntN(3)])
			f.compareWithEngine(t, org, form)
		}
	}
}

func TestFoldsNeedNoMemoryForEachSeries(t *testing.T) {
	f := start(t)
	org := f.org(fleet(3000, 2)...)
	b := largeBudget
	b.memory = 800 << 10
	for query, want := range map[string]string{
		`sum(state)`:                   `"3000"`,
		`count(state == 2)`:            `"1000"`,
		`topk(1, celsius)`:             `"hall9-2999"`,
		`count(rate(celsius[5m]))`:     `"3000"`,
		`celsius{device="hall9-2999"}`: `"299.9"`,
		`quantile(0.5, celsius)`:       "MiB of memory",
		`sum by (device) (celsius)`:    "MiB of memory",
	} {
		body, err := f.run(t.Context(), request{org, "query", instant(query)}, b)
		if got := fmt.Sprint(string(body), err); !strings.Contains(got, want) {
			t.Errorf("%s: %.300s", query, got)
		}
	}
	got := f.get(org, "label/device/values", url.Values{"limit": {"2"}})
	if !strings.Contains(got, `["hall0-0","hall0-10"],"warnings":["`+warnLimit) {
		t.Errorf("a list with a limit: %s", got)
	}
}

// A walkless store panics if a query looks for its series among all devices.
type walkless struct{ tsdb.Database }

func (walkless) Latest(context.Context, auth.OrgID, string, func([]tsdb.Latest) error) error {
	panic("the query reads all devices")
}

func TestOneDeviceIsLookedUp(t *testing.T) {
	f, ctx := start(t), t.Context()
	org := f.org(fleet(3, 1)...)
	require.Value(f.registry.Devices.CreateDeviceType(ctx, root, records.DeviceType{Org: org.Org(), ID: "pump"}))
	f.history.Store = walkless{f.history.Store}
	for _, matchers := range []string{`device="hall2-2"`, `device="hall2-2", type="pump"`, `device=~"hall0-0|hall2-2"`} {
		if got := f.ask(org, instant("sum(state{"+matchers+"})")); !strings.Contains(got, `"2"]`) {
			t.Errorf("%s: %s", matchers, got)
		}
	}
}

func BenchmarkFleet(b *testing.B) {
	for _, size := range []struct{ devices, rounds int }{{1_000_000, 2}, {20_000, 96}} {
		b.Run(fmt.Sprint(size.devices), func(b *testing.B) {
			f := start(b)
			org := f.org()
			var batch []tsdb.Reading
			for i := range size.devices * size.rounds {
				batch = append(batch, reading(i%size.devices, "kw", 900*(size.rounds-1-i/size.devices), float64(i%997)))
				if len(batch) == 10_000 {
					require.Value(f.history.Store.Append(b.Context(), org.Org(), batch, nil))
					batch = batch[:0]
				}
			}
			require.OK(b, f.history.Store.Flush(b.Context(), org.Org()))
			day := ranged(`sum(avg_over_time(kw[1h]))`, 23*60)
			day.Set("step", "1h")
			for _, form := range []url.Values{instant(`sum(kw)`), instant(`sum(last_over_time(kw[1h]))`), instant(`topk(10, kw)`),
				instant(`count(kw > 5)`), instant(`sum(sum_over_time(kw[1d]))`), day} {
				b.Run(form.Get("query"), func(b *testing.B) {
					for b.Loop() {
						require.Value(f.run(b.Context(), request{org, pathOf(form), form}, largeBudget))
					}
				})
			}
		})
	}
}
