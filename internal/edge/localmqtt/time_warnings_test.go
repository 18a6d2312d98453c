package localmqtt

import (
	"strings"
	"testing"
)

func TestTimesThatAreNotUsedAreProblems(t *testing.T) {
	const value, whole, list = "{name: p, topic: t, field: v}", "{name: p, topic: t}", "{name: p, topic: t, field: l}"
	for _, c := range []struct{ keys, point, payload, want string }{
		{"", value, `{"v": 1, "ts": "2026-10-25 02:30:00.5"}`, "set time_zone"},
		{"", value, `{"v": 1, "time": "25.10.2026 02:30:00"}`, "set time_zone"},
		{"", value, `{"v": 1, "Timestamp": "2026/10/25 02:30"}`, "set time_zone"},
		{"", value, `{"v": 1, "time": "10/25/2026 2:30 AM"}`, "unknown format"},
		{"time_zone: UTC,", value, `{"v": 1, "time": "Sun Oct 25 02:30:00 2026"}`, "unknown format"},
		{"time_zone: Europe/Berlin,", value, `{"v": 1, "time": "25.10.2026 02:30:00"}`, ""},
		{"time_field: none,", value, `{"v": 1, "time": "25.10.2026 02:30:00"}`, ""},
		{"", value, `{"v": 1, "time": "00:35:10"}`, ""},
		{"", value, `{"v": 1, "time": "25.10.2026 02:30:00", "ts": 1792891800}`, ""},

		{"", whole, `[{"ts": 1792891800, "v": 1}, {"ts": 1792891801, "v": 2}]`, "list of readings"},
		{"", whole, `{"ts": 1792891801, "l": [{"measuredAt": "2026-10-25T01:00:00Z", "v": 1}]}`, "list of readings"},
		{"", list, `{"l": [[1792891800000, 1], [1792891801000, 2]]}`, "list of readings"},
		{"", list, `{"l": {"t": [1792891800, 1792891801], "v": [1, 2]}}`, "list of readings"},
		{"", list, `{"l": [{"time": "25.10.2026 02:30:00", "v": 1}]}`, "list of readings"},
		{"time_field: none,", whole, `[{"ts": 1792891800, "v": 1}]`, ""},
		{"time_field: 0.ts,", whole, `[{"ts": 1792891800, "v": 1}]`, ""},
		{"", "{name: p, topic: t, field: l.0}", `{"l": [{"ts": 1792891800, "v": 1}]}`, ""},
		{"", list, `{"l": [{"t": 21.5, "h": 40}, {"t": 22, "h": 41}]}`, ""},
		{"", list, `{"l": [{"watts": 1792891800, "h": 40}]}`, ""},
		{"", list, `{"ts": 1792891800, "l": [230, 231, 229]}`, ""},
	} {
		got := pointsOf(t, c.keys, c.point).receive("t", []byte(c.payload), false, arrived)[0].Warning
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s %s: %q, want %q", c.keys, c.payload, got, c.want)
		}
	}
}
