package alarm

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// epoch is second 0 of the tests, in Unix milliseconds.
const epoch = int64(1_800_000_000_000)

// An event is readings that arrive together.
type event []tsdb.Reading

// at returns an event that arrives at a second, with pairs of a time in seconds and a value.
func at(arrived float64, pairs ...float64) (e event) {
	for p := range slices.Chunk(pairs, 2) {
		e = append(e, tsdb.Reading{Arrived: epoch + int64(arrived*1000), Time: epoch + int64(p[0]*1000), Value: p[1]})
	}
	return e
}

// untimed returns an event without a usable time, as from a clock in 1970.
func untimed(arrived, value float64) event {
	e := at(arrived, arrived, value)
	e[0].Arrival = true
	return e
}

// signs writes + for each alarm that is raised, and - for each that clears.
func signs(all []transition) (s string) {
	for _, t := range all {
		s += map[bool]string{true: "+", false: "-"}[t.firing]
	}
	return s
}

func TestWatch(t *testing.T) {
	none := math.NaN()
	for _, c := range []struct {
		rule   Rule
		values []float64 // one every ten seconds
		want   string    // X where the alarm stands afterwards
	}{
		{Rule{Above: new(30.0)}, []float64{30, 31, 32, 30}, ".XX."},
		{Rule{Below: new(0.0)}, []float64{0, -1, 0}, ".X."},
		{Rule{Below: new(2.0), Above: new(8.0)}, []float64{5, 1, 5, 9, 1}, ".X.XX"},
		{Rule{Above: new(30.0), Hysteresis: 2}, []float64{29, 31, 29, 28, 29}, ".XX.."},
		{Rule{Above: new(30.0), For: 20 * time.Second}, []float64{31, 29, 31, 31, 31, 29}, "....X."},
		{Rule{Above: new(30.0), For: 20 * time.Second}, []float64{31, none, none, none}, "..XX"},
		{Rule{Rate: new(10.0)}, []float64{100, 101, 103, 100, 100}, "..XX."},
		{Rule{Equals: "true"}, []float64{0, 1, 2}, ".X."},
		{Rule{Silent: 20 * time.Second}, []float64{1, none, none, none, 1}, "..XX."},
	} {
		var w watch
		got := ""
		for i, v := range c.values {
			now := float64(i * 10)
			if !math.IsNaN(v) {
				w.observe(&c.rule, at(now, now, v), &coverage{})
				if w.observe(&c.rule, at(now, -1e5, 1e6), &coverage{}) != nil {
					t.Errorf("%s: a late reading counts", c.rule.Condition())
				}
			}
			w.tick(&c.rule, epoch+int64(now*1000)-c.rule.wait().Milliseconds())
			got += map[bool]string{false: ".", true: "X"}[w.firing]
		}
		if got != c.want {
			t.Errorf("%s, %v: %s, want %s", c.rule.Condition(), c.values, got, c.want)
		}
	}
}

func TestClocksAndUploads(t *testing.T) {
	const behind = -5 * 3600
	warm, delayed, rate := Rule{Above: new(8.0)}, Rule{Above: new(8.0), For: time.Minute}, Rule{Rate: new(10.0)}
	for _, c := range []struct {
		name   string
		rule   Rule
		events []event
		want   string // the transitions of each event
	}{
		{"ahead, then right", warm, []event{at(0, 480, 5), at(1, 1, 20), at(2, 2, 5)}, ",+,-"},
		{"ahead, then nearly right", warm, []event{at(0, 400, 5), at(1, -4, 20)}, ",+"},
		{"1970, then right over a slow link", warm, []event{untimed(0, 5), at(2, -8, 20)}, ",+"},
		{"ahead, then a late upload", warm, []event{at(0, 480, 5), at(1, -900, 20)}, ","},
		{"1970, then hours behind", warm, []event{untimed(0, 5), at(60, behind+60, 20), at(120, behind+120, 20), at(180, behind+180, 5)}, ",,+,-"},
		{"the first reading of a clock that was set back is not lost", warm, []event{at(0, 0, 5), at(60, behind+60, 20), at(120, behind+120, 5)}, ",,+-"},
		{"1970, then right, in whole seconds", warm, []event{untimed(0.5, 5), at(0.9, 0, 20)}, ",+"},
		{"set back, sent in batches", warm, []event{at(0, 0, 5), at(60, behind+30, 5, behind+60, 5), at(120, behind+90, 20, behind+120, 20)}, ",,+"},
		{"a late upload", warm, []event{at(0, 0, 5), at(1, -900, 20, -800, 20), at(4, -700, 20, -600, 20), at(7, -500, 20)}, ",,,"},
		{"a late upload whose chunks adjoin", warm, []event{at(0, 0, 5), at(1, -900, 20), at(5, -899, 20, -896, 20, -800, 20)}, ",,"},
		{"a late upload clears nothing", warm, []event{at(0, 0, 20), at(1, -900, 5)}, "+,"},
		{"old readings between live ones", warm, []event{at(0, 0, 5), at(1, -900, 20), at(10, 10, 5), at(11, -890, 20)}, ",,,"},
		{"one old reading, again and again", warm, []event{at(0, 0, 5), at(1, -900, 20), at(11, -900, 20), at(21, -900, 20)}, ",,,"},
		{"two values at one time", warm, []event{at(0, 0, 20, 0, 5), at(0.5, 0, 20)}, "+-,+"},
		{"a buffered excursion", delayed, []event{at(0, -1200, 5, -600, 20, 0, 5)}, "+-"},
		{"a buffered excursion, one message each", delayed, []event{at(0, -1200, 5), at(0.01, -600, 20), at(0.02, 0, 5)}, ",,+-"},
		{"a short buffered excursion", delayed, []event{at(0, -1200, 5, -59, 20, 0, 5)}, ""},
		{"a buffered excursion that ends within the hysteresis", Rule{Above: new(8.0), For: time.Minute, Hysteresis: 2}, []event{at(0, -600, 20, 0, 7)}, "+"},
		{"a clock that jumps ahead is no delay", delayed, []event{at(0, 0, 20), at(10, 490, 5)}, ","},
		{"nor is one that was behind and is corrected", delayed, []event{at(0, behind, 5), at(10, behind+10, 20), at(20, 20, 20), at(30, 30, 5)}, ",,,"},
		{"a delay goes on across a correction", delayed, []event{at(0, 480, 20), at(30, 30, 20), at(60, 60, 20)}, ",,+"},
		{"a jump over the range", Rule{Below: new(2.0), Above: new(8.0)}, []event{at(0, 0, 9), at(1, 1, 0), at(2, 2, 1), at(3, 3, 9)}, "+,-+,,-+"},
		{"a jump needs no new delay", Rule{Below: new(2.0), Above: new(8.0), For: time.Minute}, []event{at(0, 0, 9), at(60, 60, 9), at(61, 61, 0)}, ",+,-+"},
		{"one side's hysteresis", Rule{Below: new(2.0), Above: new(8.0), Hysteresis: 1}, []event{at(0, 0, 9), at(1, 1, 7.5), at(2, 2, 2.5)}, "+,,-"},
		{"a rate across a correction", rate, []event{at(0, 480, 100), at(60, 60, 105), at(120, 120, 200)}, ",,+"},
	} {
		var w watch
		var got []string
		for _, e := range c.events {
			got = append(got, signs(w.observe(&c.rule, e, &coverage{})))
		}
		if strings.Join(got, ",") != c.want {
			t.Errorf("%s: %q, want %q", c.name, strings.Join(got, ","), c.want)
		}
	}
}

func TestEquals(t *testing.T) {
	for _, c := range []struct {
		equals string
		x      tsdb.Reading
		want   bool
	}{
		{"ON", tsdb.Reading{Text: " on "}, true},
		{"störung", tsdb.Reading{Text: "STÖRUNG"}, true},
		{"ON", tsdb.Reading{Text: "ONLINE"}, false},
		{"ON", tsdb.Reading{Value: 1}, true},
		{"ON", tsdb.Reading{Value: 0}, false},
		{"True", tsdb.Reading{Value: 1}, true},
		{"true", tsdb.Reading{Text: "True"}, true},
		{"false", tsdb.Reading{Value: 0}, true},
		{"0", tsdb.Reading{Text: "OFF"}, false},
		{"3.0", tsdb.Reading{Value: 3}, true},
		{"9007199254740993", tsdb.Reading{Value: 1 << 53}, false},
		{"9007199254740993", tsdb.Reading{Value: 1 << 53, Residue: 1}, true},
	} {
		if got := (Rule{Equals: c.equals}).matches(c.x); got != c.want {
			t.Errorf("%q and %+v: %v", c.equals, c.x, got)
		}
	}
}

// word returns an event with a text and without a time.
func word(arrived float64, text string) event {
	e := untimed(arrived, 0)
	e[0].Text = text
	return e
}

func TestPlaceholderClearsNoAlarm(t *testing.T) {
	for equals, want := range map[string]string{"true": "+...-", "unavailable": ".+.-."} {
		var w watch
		got := ""
		for _, e := range []event{untimed(1, 1), word(2, "unavailable"), word(3, "Unknown"), untimed(4, 1), untimed(5, 0)} {
			got += cmp.Or(signs(w.observe(&Rule{Equals: equals}, e, &coverage{})), ".")
		}
		if got != want {
			t.Errorf("equals %s: got %s, want %s", equals, got, want)
		}
	}
}

func TestPlaceholderEndsNoSilence(t *testing.T) {
	r := &Rule{Silent: 10 * time.Second}
	for text, want := range map[string]string{"unavailable": "", "closed": "-"} {
		var w watch
		w.observe(r, word(1, "open"), &coverage{})
		if _, raised := w.tick(r, epoch+10_000); !raised {
			t.Fatal("the silence has raised no alarm")
		}
		if got := signs(w.observe(r, word(30, text), &coverage{})); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

// modelAlarms is the definition of a rule "above 8", on readings with their true times.
func modelAlarms(truth []tsdb.Reading, delay int64) (s string) {
	firing, since := false, int64(0)
	for _, x := range truth {
		if since == 0 && x.Value > 8 {
			since = x.Time
		}
		if !firing && since != 0 && x.Time-since >= delay {
			firing, s = true, s+"+"
		}
		if x.Value <= 8 {
			if firing {
				s += "-"
			}
			firing, since = false, 0
		}
	}
	return s
}

// A device takes random readings. It sends them live or buffered, sets its clock forward and
// back, loses it, and uploads old readings. None of that changes which alarms there are.
func TestWatchAgainstModel(t *testing.T) {
	for seed := range uint64(2000) {
		rnd := rand.New(rand.NewPCG(seed, 38))
		rule := Rule{Above: new(8.0), For: time.Duration(rnd.IntN(3)) * 45 * time.Second}
		var w watch
		var truth []tsdb.Reading
		var got, log string
		now, skew := epoch, int64(0)
		take := func() tsdb.Reading {
			now += int64(1+rnd.IntN(6)) * 10_000
			x := tsdb.Reading{Time: now, Value: float64(5 + 15*rnd.IntN(2))}
			truth = append(truth, x)
			x.Time += skew
			return x
		}
		send := func(e ...tsdb.Reading) {
			for i := range e {
				e[i].Arrived = now
			}
			got += signs(w.observe(&rule, e, &coverage{}))
		}
		sendLive := func() {
			send(take())
			send(take()) // the second shows what the clock does
		}
		sendLive()
		for range 30 {
			switch action := rnd.IntN(5); action {
			case 0:
				log += " live"
				sendLive()
			case 1:
				log += " buffered"
				send(take(), take(), take())
			case 2:
				log += " clock"
				skew = []int64{0, 480_000, -5 * 3600_000, -7 * 3600_000}[rnd.IntN(4)]
				sendLive()
			case 3:
				log += " 1970"
				x := take()
				x.Time, x.Arrival = now, true
				send(x)
				sendLive()
			case 4:
				log += " backlog"
				for i := range int64(3) {
					send(tsdb.Reading{Time: now - 86400_000 + i*600_000, Value: float64(rnd.IntN(30))})
				}
			}
		}
		if want := modelAlarms(truth, rule.For.Milliseconds()); got != want {
			t.Fatalf("seed %d, %s:%s\n got %s\nwant %s", seed, rule.Condition(), log, got, want)
		}
	}
}

func TestCoverage(t *testing.T) {
	c := coverage{since: 100, until: 200}
	c.resume(205) // a short restart
	c.until = 210
	for d, want := range map[int64]int64{3: 207, 5: 205, 20: 185, 105: 100, 106: 0} {
		if got, ok := c.cutoff(d); ok != (want != 0) || ok && got != want {
			t.Errorf("cutoff(%d) = %d, %v, want %d", d, got, ok, want)
		}
	}
	c.resume(240) // a long outage
	c.until = 255
	if _, ok := c.cutoff(20); ok {
		t.Error("the count goes on after a gap that is longer than the rule's time")
	}
	if got := c.unheard(90, 220); got != 10+5+10 {
		t.Errorf("unheard = %d", got)
	}
}

// A hub repeats its cached states when it restarts: https://github.com/Koenkk/zigbee2mqtt/issues/12018
func TestCachedRepeatEndsNoSilence(t *testing.T) {
	r := &Rule{Silent: 10 * time.Second}
	for name, c := range map[string]struct {
		next []event
		want string
	}{
		"a hub's restart":       {[]event{at(30, 1, 50), at(31, 1, 50)}, ".."},
		"a restart every night": {[]event{at(30, 1, 50), at(130, 1, 50), at(230, 1, 50)}, "..."},
		"a stopped clock":       {[]event{at(30, 1, 50), at(35, 1, 50), at(40, 1, 50)}, "..-"},
		"another value":         {[]event{at(30, 1, 50), at(31, 1, 49)}, ".-"},
		"a later reading":       {[]event{at(30, 30, 50)}, "-"},
		"one with no time":      {[]event{untimed(30, 50)}, "-"},
	} {
		var w watch
		w.observe(r, at(1, 1, 50), &coverage{})
		w.observe(r, at(8, 1, 50), &coverage{})
		if _, raised := w.tick(r, epoch+7_000); raised {
			t.Fatal("a repeat before the silence is no sign of life")
		}
		if _, raised := w.tick(r, epoch+10_000); !raised {
			t.Fatal("the silence has raised no alarm")
		}
		got := ""
		for _, next := range c.next {
			var packed packedWatch
			packed.pack(&w)
			w = packed.unpack()
			got += cmp.Or(signs(w.observe(r, next, &coverage{})), ".")
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
