package readingfile

import (
	"strings"
	"testing"
)

func TestAScaledChannelNeedsAnAnswer(t *testing.T) {
	const at, asked = "2026-03-14 10:00", "(sent or recorded)?"
	for name, x := range map[string]struct{ file, values, want string }{
		"a bare number":       {"time,e\n" + at + ",1500", "", asked},
		"the channel's unit":  {"time,e\n" + at + ",1500 kWh", "", asked},
		"answered":            {"time,e\n" + at + ",1500", AsSent, "d/e 10:00=1500"},
		"another channel":     {"time,f\n" + at + ",1500", "", "d/f 10:00=1500"},
		"an export":           {"time,device,channel,value\n2026-03-14T10:00:00.000Z,d,e,1.5", "", "d/e 10:00=1.5"},
		"another unit":        {"time,e\n" + at + ",1500 Wh", "", "d/e 10:00=1.5"},
		"never scaled twice":  {"time,e\n" + at + ",1500 Wh", AsSent, "must not be scaled too"},
		"an unknown response": {"time,e\n" + at + ",1500", "raw", "--values takes"},
	} {
		got := loadInto(x.file, Options{Values: x.values}, Statement{Device: "d", Channel: "e", Unit: "kWh", Converted: true})
		if !strings.Contains(got, x.want) {
			t.Errorf("%s: got %s, want %s", name, got, x.want)
		}
	}
}
