package prom

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	meanings "github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func TestABareCounterIsNotAveraged(t *testing.T) {
	f := start(t)
	var readings []tsdb.Reading
	for i := range 72 {
		readings = append(readings, after(1, "kwh", i*hour, float64(i)), after(1, "celsius", i*hour, 20))
	}
	org := f.org(readings...)
	require.Value(f.registry.Devices.CreateDeviceType(t.Context(), root, records.DeviceType{Org: org.Org(), ID: "pump"}))
	counter := map[string]history.Display{"kwh": {Meaning: &meanings.Meaning{Kind: meanings.KindCounter}}}
	require.OK(t, f.history.SetTypeDisplays(t.Context(), root, org.Org(), "pump", counter))
	for query, want := range map[string]float64{"kwh": 24, "sum(kwh)": 24, "max(kwh)": 24, `kwh{aggregate="avg"}`: 12.5, "celsius": 20} {
		got, warnings := samplesOf(t, f.ask(org, fromMidnight(query, day, 2)))
		if !strings.Contains(fmt.Sprint(got), fmt.Sprint(":", want)) || len(warnings) > 0 {
			t.Errorf("%s gives %v with the warnings %q, want %v for the first day", query, got, warnings, want)
		}
	}
}

// Prometheus 2 includes the start of a range, and Prometheus 3 does not. With a second more, no step of a subquery lies there.
func TestSubqueriesOfARateAgreeWithPrometheus(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	readings := randomMeters(rand.New(rand.NewPCG(1, 114)))
	prometheus := startPrometheus(t, readings)
	f := start(t)
	org := f.org(readings...)
	for _, query := range []string{
		"max_over_time(rate(kwh[1h])[1d1s:1h])", "avg_over_time(rate(kwh[30m])[6h1s:7m])", "max_over_time(rate(kwh[1h])[1d1s:])",
		"sum(max_over_time(rate(kwh[1h])[1d1s:15m]))", "max_over_time(sum(rate(kwh[1h]))[1d1s:1h] offset 1h)",
	} {
		for _, step := range []int{hour, day} {
			form := fromMidnight(query, step, 2*day/step)
			want, _ := samplesOf(t, prometheus(form))
			got, _ := samplesOf(t, f.ask(org, form))
			if d := difference(got, want); d != "" || len(want) == 0 {
				t.Errorf("%s by %d s, with %d samples: %s", query, step, len(want), d)
			}
		}
	}
}
