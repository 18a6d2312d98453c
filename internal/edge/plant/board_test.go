package plant

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// A bench is a plant with one MQTT source, whose samples a test reports itself.
type bench struct {
	*Plant
	t      *testing.T
	began  time.Time
	events []string
}

func newBench(t *testing.T, points string) *bench {
	t.Helper()
	p, err := plan.Parse("sources: [{name: s, address: 'mqtt://broker', points: [" + points + "]}]")
	require.OK(t, err)
	b := &bench{t: t, began: time.Now()}
	b.Plant = New(p, Files{}, b.keep, slog.New(slog.DiscardHandler))
	return b
}

func (b *bench) keep(e Event) {
	var fields []string
	for _, name := range slices.Sorted(maps.Keys(e.Fields)) {
		f := e.Fields[name]
		fields = append(fields, fmt.Sprintf("%s=%#v%s@%v", name, f.Value, f.Unit, f.Time.Sub(b.began)))
	}
	b.events = append(b.events, strings.Join(fields, " "))
}

// expect reports samples, and compares the events, separated by "|".
func (b *bench) expect(want string, samples ...plan.Sample) {
	b.t.Helper()
	b.events = nil
	b.boards[0].report(samples)
	if got := strings.Join(b.events, "|"); got != want {
		b.t.Errorf("recorded %s, want %s", got, want)
	}
}

func (b *bench) expectProblems(want ...string) {
	b.t.Helper()
	got := b.Problems()
	if len(got) != len(want) {
		b.t.Fatalf("problems %v, want %q", got, want)
	}
	for i, p := range got {
		if text := p.Name() + ": " + p.Problem; !strings.Contains(text, want[i]) {
			b.t.Errorf("problem %q, want %q", text, want[i])
		}
	}
}

func TestEveryChangeKeepsItsTimeAndOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, "{name: a, topic: a}, {name: b, topic: b}")
		at := func(seconds int) time.Time { return b.began.Add(time.Duration(seconds) * time.Second) }
		b.expect("a=1@-3s b=5@-2s|a=2@-1s",
			plan.Sample{Value: 1.0, Time: at(-3)}, plan.Sample{Point: 1, Value: 5.0, Time: at(-2)}, plan.Sample{Value: 2.0, Time: at(-1)})
		b.expect("", plan.Sample{Value: 2.0, Time: at(-1)})
		b.expect("a=1@-999.999999ms|a=2@-999.999998ms", plan.Sample{Value: 1.0, Time: at(-1)}, plan.Sample{Value: 2.0, Time: at(-1)})
		b.expect("a=9@-1m0s", plan.Sample{Value: 9.0, Time: at(-60)})
		if latest := b.Values()[0].Value; latest != "2" {
			t.Errorf("after a late value, the latest is %s", latest)
		}
		b.expect("a=1@0s|a=0@1µs|a=1@2µs", plan.Sample{Value: 1.0}, plan.Sample{Value: 0.0}, plan.Sample{Value: 1.0})
	})
}

func TestValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, `{name: n, topic: n, no_value: [-127, unavailable], unit: V, deadband: 5}, {name: text, topic: t},
			{name: mode, topic: m, states: {0: off, 010: ten}}, {name: wh, topic: w, scale: 0.001}`)
		step := func(want string, point int, v any) {
			t.Helper()
			b.began = time.Now()
			b.expect(want, plan.Sample{Point: point, Value: v})
			time.Sleep(time.Second)
		}
		step("n=20V@0s", 0, int64(20))
		step("", 0, -127.0)
		if v := b.Values()[0]; v.Value != "no value" || v.Bad {
			t.Errorf("a marker is shown as %+v", v)
		}
		step("", 0, "unavailable")
		step("", 0, "")
		step("n=20@0s", 0, int64(20)) // a gap ends within the deadband too
		step(`text="1.10"@0s`, 1, "1.10")
		step(`text=""@0s`, 1, "")
		step(`mode="off"@0s`, 2, false)
		step(`mode="ten"@0s`, 2, 10.0)
		step(`mode="7"@0s`, 2, uint64(7))
		b.expectProblems()
		step("wh=9.223372036854776e+15@0s", 3, int64(1<<63-1))
		b.expectProblems("s.wh: the scaled value is rounded")
		time.Sleep(time.Hour)
		b.expectProblems()
		step("n=20V@0s", 0, int64(20))
	})
}

func TestMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, "{name: p, topic: 'p/+', max: 10}, {name: p.taken, topic: q}")
		b.expect("p.a=1@0s", plan.Sample{Member: ".a", Value: 1.0}, plan.Sample{Member: ".b", Value: 11.0}, plan.Sample{Member: ".taken", Value: 1.0})
		b.expectProblems("s.p: the member s.p.taken is left out", "s.p.b: the value is above max")
		b.expect("", plan.Sample{Member: ".line\nbreak", Value: 1.0})
		b.expectProblems("must be one line", "above max")

		b.expect("", plan.Sample{Fault: "gone"})
		if v := b.Values()[0]; v.Channel != "s.p.a" || !v.Bad || b.Health()["s"] == "" {
			t.Errorf("after a fault of the point: %+v, %v", v, b.Health())
		}
		var many []plan.Sample
		for i := range 10 * plan.MaxPoints {
			many = append(many, plan.Sample{Member: fmt.Sprint(".", i), Value: 1.0})
		}
		b.boards[0].report(many)
		b.expectProblems("may have 1900 channels", "above max")
		if n := len(b.Values()); n > plan.MaxPoints || b.Health()["s"] != "" {
			t.Errorf("%d channels, %v", n, b.Health())
		}
	})
}

func TestSourceWorksOnceATopicHasHadAValue(t *testing.T) {
	old := newBench(t, "{name: a, topic: tele/plug}")
	old.expect("")
	if health := old.Health()["s"]; !strings.Contains(health, "no message has had it") || old.Starting() {
		t.Errorf("without a message: %q", health)
	}
	old.expect("", plan.Sample{Value: 1.0, Unrecorded: true})
	for points, works := range map[string]bool{
		"{name: renamed, topic: tele/plug, scale: 2}": true,
		"{name: a, topic: tele/plgu}":                 false,
		"{name: a, topic: tele/plug, field: x}":       false,
	} {
		next := newBench(t, points)
		next.Trust(old.Heard())
		next.expect("")
		if health := next.Health()["s"]; (health == "") != works {
			t.Errorf("%s: %q", points, health)
		}
	}
}

func TestRenamedSourceKeepsItsHealth(t *testing.T) {
	parse := func(first, second string) *Plant {
		p, err := plan.Parse(fmt.Sprintf(`sources: [{name: %s, address: 'mqtt://one', points: [{name: a, topic: a}]},
			{name: %s, address: 'mqtt://two', points: [{name: a, topic: a}]}]`, first, second))
		require.OK(t, err)
		return New(p, Files{}, nil, slog.New(slog.DiscardHandler))
	}
	got := parse("renamed", "b").HealthBefore(parse("a", "b"), map[string]string{"a": "", "b": "dead"})
	if fmt.Sprint(got) != "map[a: b:dead renamed:]" {
		t.Error(got)
	}
}

func TestOnlyAnUnchangedNumberKeepsItsSpelling(t *testing.T) {
	sent := plan.Sample{Value: 1.1, Spelling: "1.10"}
	for point, want := range map[string]string{"{name: a, topic: a}": "1.10", "{name: a, topic: a, scale: 10}": ""} {
		p, c := &newBench(t, point).boards[0].source.Points[0], &channel{}
		if f, ok := c.record(p, time.Hour, c.convert(p, sent), time.Now()); !ok || f.Spelling != want {
			t.Errorf("%s records %+v, want the spelling %q", point, f, want)
		}
	}
}
