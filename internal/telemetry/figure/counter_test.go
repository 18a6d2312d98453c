package figure

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

const minuteMillis = 60_000

// The numbers follow the faults that these reports describe.
func TestFaultsThatOthersHaveMet(t *testing.T) {
	for report, x := range map[string]struct {
		values   []float64
		want     float64
		doubtful bool
	}{
		"SpanPanel/span#87: low after a reboot":                     {[]float64{5688562, 5688564, 5688566, 5213928, 5213930, 5688570}, 8, false},
		"johanmeijer/grott#99: the last digit flickers":             {[]float64{215.4, 215.5, 215.6, 215.7, 215.6, 215.7, 215.6, 215.6}, 0.3, false},
		"evcc-io/evcc#30592: 0 on a timeout":                        {[]float64{13421, 13422, 13423, 0, 13425}, 4, false},
		"rwoldberg/ldata-ha#21: 0 at each restart, while idle":      {[]float64{900, 0, 900, 0, 900, 0, 900, 0, 901}, 1, false},
		"traktore-org/sem-community#782: counts from 0, comes back": {[]float64{15500, 15501, 15502, 0, 1, 2, 3, 15507, 15508}, 8, true},
		"home-assistant/core#57055: a sum of three phases":          {[]float64{8998, 8999, 9000, 0, 3000, 6001, 9004, 9005}, 7, false},
		"megakid/ha_hildebrand_glow_ihd_mqtt#72: yesterday again":   {[]float64{27, 28, 29, 30, 0, 30, 0, 1, 2}, 5, false},
		"AlexxIT/SonoffLAN#1610: reset after midnight":              {[]float64{7, 8, 9, 10, 0, 1, 2}, 5, false},
		"ioBroker.statistics#264: a new meter starts above 0":       {[]float64{811, 812, 813, 25, 26}, 3, true},
		"ioBroker.sourceanalytix#594: 23 bits overflow":             {[]float64{838804, 838831, 838857, 10, 36}, 89, false},
		"arendst/Tasmota#23081: digits are cut off at midnight":     {[]float64{5, 5.1, 5.2, 5.30078, 5.3, 5.3, 5.4}, 0.4, false},
		"arendst/Tasmota#16791: a day is added after a power loss":  {[]float64{29.178, 29.179, 29.181, 29.182, 32.05, 32.051}, 2.873, true},
		"gruijter/com.gruijter.powerhour#215: a plug loses power":   {[]float64{50, 51, 52, 0, 0, 1}, 3, false},
		"the example in counter_faults.go":                          {[]float64{500, 501, 460, 461, 504, 505, 1, 2, 52, 53, 90000, 90001}, 59, true},
	} {
		var c counter
		for i, v := range x.values {
			c.add(int64(i)*minuteMillis, v)
		}
		var got float64
		c.each(func(_, _ int64, amount float64) { got += amount })
		if Tidy(got) != x.want || slices.ContainsFunc(c.findings, func(f finding) bool { return f.doubtful }) != x.doubtful {
			t.Errorf("%s: got %v with %v, want %v", report, got, c.findings, x.want)
		}
	}
}

// The counter is read every 5 minutes, counts 25 each time from 6:00 to 22:00, and is reset at 14:00 and 22:00.
func TestAnOddReadingLeavesOtherShiftsAlone(t *testing.T) {
	const perDay, days, oddDay = 288, 14, 10
	for name, x := range map[string]struct {
		at       int     // the first odd reading
		shows    float64 // in place of the count
		readings int
		adds     float64 // to the count
		want     string  // the days that do not have 4800
	}{
		"the newest reading":     {at: days * perDay, shows: 65535, readings: 1, want: "map[13:70335]"},
		"at a reset":             {at: oddDay*perDay + 22*12 + 1, shows: 65535, readings: 1, want: "map[]"},
		"at night":               {at: oddDay*perDay + 2*12, shows: 65535, readings: 1, want: "map[]"},
		"an old value is loaded": {at: oddDay*perDay + 6*12 + 1, adds: 2400, want: "map[10:7200]"},
		"a booking":              {at: oddDay*perDay + 10*12, adds: 2000, want: "map[10:6800]"},
		"0 for an hour":          {at: oddDay*perDay + 10*12, readings: 12, want: "map[]"},
	} {
		var c counter
		var count float64
		for i := range days*perDay + 1 {
			ofDay := i % perDay
			if ofDay > 6*12 && ofDay <= 22*12 {
				count += 25
			}
			if i == x.at {
				count += x.adds
			}
			shown := count
			if i >= x.at && i < x.at+x.readings {
				shown = x.shows
			}
			c.add(int64(i)*5*minuteMillis, shown)
			if ofDay == 14*12 || ofDay == 22*12 {
				count = 0
			}
		}
		got := map[int64]float64{}
		c.each(func(from, _ int64, amount float64) { got[from/oneDay.Milliseconds()] += amount })
		maps.DeleteFunc(got, func(_ int64, amount float64) bool { return amount == 4800 })
		if fmt.Sprint(got) != x.want {
			t.Errorf("%s: got %v, want %s", name, got, x.want)
		}
	}
}

func TestWhatACounterHasCounted(t *testing.T) {
	for name, x := range map[string]struct {
		values            []float64
		want, ifAllResets float64
	}{
		"reset":                {[]float64{100, 101, 102, 1, 2}, 4, 4},
		"reset to 0":           {[]float64{100, 101, 0, 0, 1}, 2, 2},
		"0 while it starts":    {[]float64{100, 101, 0, 102, 103}, 3, 104}, // home-assistant/core#124420
		"0 all night":          {[]float64{100, 101, 0, 0, 0, 0, 101, 102}, 2, 103},
		"0 at first":           {[]float64{0, 0, 5000, 5001}, 1, 5001}, // home-assistant/frontend#20882
		"0 at last":            {[]float64{100, 101, 0}, 1, 1},
		"rounded down":         {[]float64{100, 101, 100.5, 102}, 2, 103},
		"restored from flash":  {[]float64{100, 104, 98, 99, 100}, 6, 104},
		"invalid register":     {[]float64{100, 65535, 101}, 1, 65536},
		"new meter":            {[]float64{5000, 5001, 1200, 1201}, 2, 1202},
		"higher new meter":     {[]float64{7069, 7070, 48000, 48001}, 2, 40932},
		"new daily meter":      {[]float64{5200, 5300, 1200, 1300}, 200, 1400},
		"invalid at last":      {[]float64{100, 101, 65535}, 1, 65435},
		"kettle after standby": {[]float64{5000, 5001, 7001, 7002}, 2002, 2002},
		"idle between zeros":   {[]float64{0, 5000, 0, 5000, 5001}, 1, 10001},
		"wrong scale":          {[]float64{6390, 6391, 6392000, 6393000, 6394}, 4, 6393004},
		"rain of each day":     {[]float64{0, 2, 2, 0, 0, 2, 0, 1}, 5, 5},
		"short batches":        {[]float64{1, 2, 3, 1, 2, 3, 1}, 6, 6},
	} {
		for allResets, want := range map[bool]float64{false: x.want, true: x.ifAllResets} {
			c, got := counter{allResets: allResets}, 0.0
			for i, v := range x.values {
				c.add(int64(i)*minuteMillis, v)
			}
			c.each(func(_, _ int64, amount float64) { got += amount })
			if got != want {
				t.Errorf("%s, all resets %v: got %v, want %v", name, allResets, got, want)
			}
		}
	}
}
