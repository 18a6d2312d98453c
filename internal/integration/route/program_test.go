package route

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

func TestProgram(t *testing.T) {
	for _, c := range []struct{ where, transform, payload, want string }{
		{"", `{"id": id, "at": $device}`, `{"id": 9007199254740993}`, `{"at":"m1","id":9007199254740993}`},
		{"", "a", `{"a": 9007199254740993, "b": 9007199254740992}`, "9007199254740993"},
		{"", `"sim-" & $ & " " & $string($ + 2)`, "89460800120012345678", "sim-89460800120012345678 89460800120012345680"},
		{"$ = 9007199254740993", "", "9007199254740992", "left out"},
		{`$ = $number("09007199254740993")`, "$formatBase($, 16)", "9007199254740993", "20000000000001"},
		{"", "$floor($ / 1e6)", "1767225600123456789", "1767225600123"},
		{"", "$ * 1.5", "9007199254740993", "would round"},
		{"n > 80", "n", "{\"n\": 91}\x00", "91"},
		{"n > 80", "", `{"n": 91, "m": NaN}`, "not valid JSON"},
		{"$.n > 80", "", "\x08\x5b", "not valid JSON"},
		{"n > 80", "", "online", "left out"},
		{`$device = "other" and n > 80`, "", "\xff", "left out"},
		{`$contains($, "INFO")`, "", "[INFO] up", "[INFO] up"},
		{"n = 1", `"<on>"`, "\uFEFF{\"n\": 1}", "<on>"},
		{`$ = "ON"`, "", "ON", "ON"},
		{"n > 1", "", "\xff", "not valid JSON"},
		{"n > 1", "", `{"n": "two"}`, "where: "},
		{"n", "", `{"n": 1}`, "neither true nor false"},
		{"", "missing", `{}`, "yields nothing"},
		{"", `($f := function($n) { $f($n + 1) }; $f(0))`, `{}`, "too much"},
		{"", `$pad("", 100000000)`, `{}`, "too much"},
	} {
		p, err := compile(c.where, c.transform)
		require.OK(t, err)
		m := destination.Message{Device: "m1", Payload: []byte(c.payload)}
		passes, err := p.run(&m)
		got := string(m.Payload)
		if err != nil {
			got = errs.Message(err)
		} else if !passes {
			got = "left out"
		}
		if got != c.want && (err == nil || !strings.Contains(got, c.want)) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// Whatever a message or a record says, its topic stays within what the template was checked for.
func FuzzTemplate(f *testing.F) {
	f.Add("cmd/{device}/{topic}", "a/b", "x/#")
	f.Add("{topic}", "", "$SYS/x")
	f.Add("a/{type}/{device}", "m1", "")
	f.Fuzz(func(t *testing.T, text, device, original string) {
		template, err := parseTemplate(text)
		if err != nil {
			return
		}
		name, err := template.fill("meter", device, device, original)
		if err == nil && (!template.filter.Match(name) || strings.HasPrefix(name.String(), "$")) {
			t.Errorf("%q became %q", text, name)
		}
	})
}
