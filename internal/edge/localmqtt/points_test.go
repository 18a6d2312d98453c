package localmqtt

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// arrived is in the hour that Berlin's clocks show for the second time.
var arrived = time.Date(2026, 10, 25, 1, 30, 5, 0, time.UTC)

func pointsOf(t *testing.T, keys, points string) *points {
	t.Helper()
	config, err := plan.Parse(fmt.Sprintf("sources: [{name: s, address: 'mqtt://broker', %s points: [%s]}]", keys, points))
	require.OK(t, err)
	p, err := newPoints(&config.Sources[0], arrived)
	require.OK(t, err)
	return p
}

func describe(samples []plan.Sample) string {
	var all []string
	for _, x := range samples {
		text := fmt.Sprintf("%d%s=%#v", x.Point, x.Member, x.Value)
		if !x.Time.IsZero() {
			text += "@" + x.Time.Sub(arrived).String()
		}
		if x.Unrecorded {
			text += " unrecorded"
		}
		if problem := x.Fault + x.Warning; problem != "" {
			text += " " + problem
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

func TestOneBadFieldCostsOnlyItself(t *testing.T) {
	for bad, want := range map[string]string{
		"NaN": "NaN", "-nan": "NaN", "-Infinity": "-Inf", "1e999": "+Inf", "ovf": `"ovf"`, "+1.5": "1.5", "007": "7",
		"None": "<nil>", "undefined": "<nil>", "": "<nil>", "null": "<nil>", `"a:b,nan}"`: `"a:b,nan}"`,
	} {
		p := pointsOf(t, "", "{name: a, topic: t, field: a}, {name: b, topic: t, field: b}, {name: c, topic: t, field: c.1}")
		payload := fmt.Sprintf(`{"a": 21.5, "b": %s, "c": [nan, 3], "d": []}`, bad)
		if got := describe(p.receive("t", []byte(payload), false, arrived)); got != "0=21.5, 1="+want+", 2=3" {
			t.Errorf("%s gives %s", payload, got)
		}
	}
}

func TestMessages(t *testing.T) {
	const plain, field = "{name: p, topic: t}", "{name: p, topic: t, field: v}"
	for _, c := range []struct{ keys, points, topic, payload, want string }{
		{"", plain, "t", "\uFEFF 21.5\r\n\x00", "0=21.5"},
		{"", plain, "t", "18446744073709551615", "0=0xffffffffffffffff"},
		{"", plain, "t", "89490200001234567890123", `0="89490200001234567890123"`},
		{"", "{name: p, topic: t, type: string}", "t", "1.10", `0="1.10"`},
		{"", "{name: p, topic: t, type: string}", "t", "", `0=""`},
		{"", "{name: p, topic: t, field: v, type: string}", "t", `{"v": 1.10}`, `0="1.10"`},
		{"", field, "t", `{"v": "00317.39"}`, "0=317.39"},
		{"", field, "t", `{"other": 1}`, ""},
		{"", "{name: p, topic: 't/+', field: v}", "t/a", `{"v": [1, {"w": 2}], "vv": 3}`, "0.a.0=1, 0.a.1.w=2"},
		{"", plain, "t", `{"v": 1, "w": [2]}`, "0.v=1, 0.w.0=2"},
		{"", field, "t", `{"v": 21,5}`, "0=<nil> a message was not valid JSON"},
		{"", field, "t", `{"v": "` + strings.Repeat("a", maxPayload) + `"}`, "0=<nil> a message was larger"},

		{"", "{name: p, topic: 'tele/+/SENSOR'}, {name: q, topic: 'tele/#'}", "tele/plug/SENSOR", "1", "1.plug/SENSOR=1, 0.plug=1"},
		{"", "{name: p, topic: 'tele/#'}", "tele", "1", "0=1"},
		{"", "{name: p, topic: '#'}", "$SYS/load", "1", ""},

		{"", field, "t", `{"v": 1, "ts": 1792891800}`, "0=1@-5s"},
		{"", field, "t", `{"v": 1, "Timestamp": 1792891800123456789}`, "0=1@-4.876543211s"},
		{"", field, "t", `{"v": 1, "time": "2026-10-25T02:30:00+02:00"}`, "0=1@-1h0m5s"},
		{"", field, "t", `{"v": 1, "time": 35}`, "0=1"},
		{"", field, "t", `{"v": 1, "Time": "2026-10-25T02:30:00"}`, "0=1 the time in a message has no offset"},
		{"time_zone: Europe/Berlin,", field, "t", `{"v": 1, "Time": "25.10.2026 02:30:00"}`, "0=1@-5s"},
		{"time_zone: Europe/Berlin,", field, "t", `{"v": 1, "Time": "2026-10-25T02:30:00"}`, "0=1@-5s"},
		{"time_zone: Europe/Berlin,", field, "t", `{"v": 1, "Time": "2026-10-24 12:00:00.5"}`, "0=1@-15h30m4.5s"},
		{"time_zone: UTC,", field, "t", `{"v": 1, "Time": "1970-01-01T00:00:12"}`, "0=1 the time in a message is an uptime"},
		{"time_field: none,", field, "t", `{"v": 1, "ts": 1792891800}`, "0=1"},
		{"time_field: meta.at,", field, "t", `{"v": 1, "meta": {"at": "1792891800000"}}`, "0=1@-5s"},
		{"time_field: at,", field, "t", `{"v": 1}`, "0=1 time_field holds no time"},
		{"time_field: at,", field, "t", `{"v": 1, "at": 35}`, "0=1 the time in a message is an uptime"},
		{"", field, "t", `{"v": 1, "ts": 1892891800}`, "0=1 the time in a message is an uptime, more than 10 minutes ahead"},
	} {
		got := describe(pointsOf(t, c.keys, c.points).receive(c.topic, []byte(c.payload), false, arrived))
		if hasProblem := strings.Count(c.want, " ") > 2; got != c.want && !(hasProblem && strings.HasPrefix(got, c.want)) {
			t.Errorf("%s %s, %.60s: %s, want %s", c.keys, c.points, c.payload, got, c.want)
		}
	}
}

func TestRetainedMessageNeedsItsTime(t *testing.T) {
	p := pointsOf(t, "", "{name: p, topic: t, field: v}")
	got := describe(append(p.receive("t", []byte(`{"v": 1}`), true, arrived), p.receive("t", []byte(`{"v": 2, "ts": 1792891800}`), true, arrived)...))
	if got != "0=1 unrecorded, 0=2@-5s" {
		t.Error(got)
	}
}

func TestMissingValues(t *testing.T) {
	p := pointsOf(t, "timeout: 1m,", "{name: typo, topic: 't/+', field: x}, {name: p, topic: 't/+', field: v}")
	p.receive("t/quiet", []byte(`{"v": 1}`), false, arrived)
	var reported []plan.Sample
	for range 3 * doubtFieldAfter {
		reported = append(reported, p.receive("t/busy", []byte(`{"other": 1}`), false, arrived)...)
	}
	if got := describe(reported); got != "0=<nil> messages arrive, and none has had a value there; check field" {
		t.Error(got)
	}
	later := arrived.Add(2 * time.Minute)
	p.receive("t/busy", []byte(`{"v": 1, "x": 1}`), false, later)
	if got := describe(append(p.silent(later), p.silent(later)...)); got != "1.quiet=<nil> no message for 1m0s has had it; check the device, the topic and the field" {
		t.Error(got)
	}
}

// Each topic that a point wants matches exactly one subscription.
func TestSubscriptionsAreDisjoint(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	path := func(levels ...string) string {
		var chosen []string
		for range 1 + random.IntN(3) {
			chosen = append(chosen, levels[random.IntN(len(levels))])
		}
		return strings.Join(chosen, "/")
	}
	for range 2000 {
		var wanted []topic.Filter
		for range 4 {
			if f, err := topic.ParseFilter(path("a", "b", "$s", "+", "#")); err == nil {
				wanted = append(wanted, f)
			}
		}
		subscribed := disjoint(wanted)
		for range 20 {
			name, _ := topic.ParseName(path("a", "b", "c", "$s"))
			matches := func(filters []topic.Filter) (n int) {
				for _, f := range filters {
					if f.Match(name) {
						n++
					}
				}
				return n
			}
			if n := matches(subscribed); n > 1 || n == 0 && matches(wanted) > 0 {
				t.Fatalf("%v became %v, of which %d match %v", wanted, subscribed, n, name)
			}
		}
	}
}

func TestNumbersKeepTheirSpelling(t *testing.T) {
	for payload, want := range map[string]string{
		`{"v": "1.10"}`: "1.10", `{"v": "01234"}`: "01234", "1.10": "1.10", "007": "007",
		`{"v": 1.10}`: "", `{"v": "1.5"}`: "", `{"v": "eco"}`: "", `{"v": ""}`: "", `{"v": true}`: "",
	} {
		samples := pointsOf(t, "", "{name: p, topic: t}").receive("t", []byte(payload), false, arrived)
		if len(samples) != 1 || samples[0].Spelling != want {
			t.Errorf("%s gives %+v, want the spelling %q", payload, samples, want)
		}
	}
}
