package alarm

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

var (
	inFahrenheit = history.Display{Unit: "°F", Meaning: &reading.Meaning{Scale: 1.8, Offset: 32}}
	inCelsius    = history.Display{Unit: "°C", Meaning: &reading.Meaning{}}
)

// newRecentWorld returns a world whose readings precede the real time, by which the history dates a change of unit.
func newRecentWorld(t *testing.T) *world {
	w := newWorld(t, records.ProfileIoT2)
	w.restart(float64(time.Now().Add(-time.Hour).Unix() - epoch/1000))
	w.pass(1)
	return w
}

// describe sets the display of a type's channel celsius.
func (w *world) describe(typ string, d history.Display, past history.Past) error {
	return w.History.SetTypeDisplaysWithPast(w.t.Context(), w.admin, w.org, typ, map[string]history.Display{"celsius": d}, history.PastStatement{Past: past})
}

func (w *world) wantCondition(name, want string) Rule {
	w.t.Helper()
	r := require.Value(w.rule(w.t.Context(), w.org, name))
	if r.Condition() != want {
		w.t.Fatalf("the rule %s is %q, want %q", name, r.Condition(), want)
	}
	return r
}

func refusal(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func wantRefusal(t *testing.T, err error, want string) {
	t.Helper()
	if !strings.Contains(refusal(err), want) {
		t.Fatalf("got %v, want %q", err, want)
	}
}

func TestLimitsFollowTheUnit(t *testing.T) {
	t.Parallel()
	w := newRecentWorld(t)
	w.create(Rule{Type: "fridge", Below: new(0.0), Above: new(10.0), Hysteresis: 1})
	w.create(Rule{Name: "Fast", Source: "fridge:b", Rate: new(500.0)})
	w.create(Rule{Name: "Fault", Type: "fridge", Equals: "85"})
	w.create(Rule{Name: "Pump", Type: "pump", Above: new(10.0)})
	w.send("fridge:a", 20)
	w.send("fridge:b", 5)
	require.OK(t, w.describe("fridge", inFahrenheit, ""))
	if r := w.wantCondition("R", "celsius outside 32 °F to 50 °F"); r.Hysteresis != 1.8 {
		t.Errorf("the hysteresis is %v", r.Hysteresis)
	}
	w.wantCondition("Fast", "celsius changes by more than 900 °F a minute")
	w.wantCondition("Fault", `celsius equals "185"`)
	w.wantCondition("Pump", "celsius above 10")
	w.pass(1)
	w.send("fridge:b", 41) // the same temperature
	w.want("fridge:a active")
	w.send("fridge:a", 45)
	w.want("fridge:a cleared")
	require.OK(t, w.describe("fridge", inCelsius, ""))
	w.wantCondition("R", "celsius outside 0 °C to 10 °C")
}

func TestUnconvertedReadingsAreNotJudgedAgain(t *testing.T) {
	t.Parallel()
	w := newRecentWorld(t)
	w.create(Rule{Type: "fridge", Below: new(0.0), Above: new(10.0)})
	w.send("fridge:a", 45)
	w.send("fridge:b", 5)
	require.OK(t, w.describe("fridge", history.Display{Meaning: &reading.Meaning{Offset: 1}}, "")) // its mark holds up the next conversion
	require.OK(t, w.describe("fridge", history.Display{Unit: "°F", Meaning: &reading.Meaning{Scale: 1.8, Offset: 33.8}}, ""))
	w.wantCondition("R", "celsius outside 32 °F to 50 °F")
	w.pass(2)
	w.want("fridge:a active")
}

func TestRuleAcrossTypesKeepsItsUnit(t *testing.T) {
	t.Parallel()
	w := newRecentWorld(t)
	w.group("pumps", "pump:c")
	w.create(Rule{Above: new(10.0)})
	w.create(Rule{Name: "Pumps", Group: "pumps", Above: new(90.0)})
	require.OK(t, w.describe("fridge", inFahrenheit, ""))
	w.wantCondition("R", "celsius above 10 °C")
	w.wantCondition("Pumps", "celsius above 90 °C")
	w.send("fridge:a", 49)
	w.send("fridge:b", 51)
	w.send("pump:c", 11)
	w.want("fridge:b active", "pump:c active")
	if got := w.alarms()[0].Summary; !strings.HasPrefix(got, "celsius above 50 °F") {
		t.Errorf("the summary is %q", got)
	}
	limits := require.Value(w.LimitSet(t.Context(), w.admin, w.org))
	if _, highest := limits.Range("fridge:a", "celsius", "°F"); highest != 50 {
		t.Errorf("a report's limit is %v", highest)
	}
	if rules := require.Value(w.LimitRules(t.Context(), w.admin, w.org, names("fridge:a")[0])); *rules[0].Above != 50 {
		t.Errorf("a dashboard's limit is %v", *rules[0].Above)
	}

	r := Rule{Name: "New", Channel: "celsius", Above: new(100.0)}
	_, err := w.Create(t.Context(), w.admin, w.org, r)
	wantRefusal(t, err, "--unit °F")
	r.Unit = "W"
	_, err = w.Create(t.Context(), w.admin, w.org, r)
	wantRefusal(t, err, "does not convert")
	r.Unit = "°F"
	w.create(r)
	w.send("pump:c", 38)
	w.want("fridge:b active", "pump:c active", "pump:c active")
	wantRefusal(t, w.describe("fridge", history.Display{Unit: "bar"}, history.PastSame), `alarm rule "R" cannot be converted`)
}

func TestUnclearChangeOfUnitIsRefused(t *testing.T) {
	t.Parallel()
	for past, want := range map[history.Past]string{history.PastConvert: "celsius above 50 °F", history.PastSame: "celsius above 10 °F"} {
		w := newRecentWorld(t)
		w.create(Rule{Type: "fridge", Above: new(10.0)})
		w.send("fridge:a", 5)
		wantRefusal(t, w.describe("fridge", history.Display{Unit: "°F"}, ""), `alarm rule "R". Give keepmq type channel --scale 1.8 --offset 32 if`)
		w.wantCondition("R", "celsius above 10")
		require.OK(t, w.describe("fridge", history.Display{Unit: "°F"}, past))
		w.wantCondition("R", want)
	}
}

func TestFileCannotBringOldNumbersBack(t *testing.T) {
	t.Parallel()
	w := newRecentWorld(t)
	inFile := w.create(Rule{Type: "fridge", Above: new(10.0)})
	ctx := resource.Applying(t.Context())
	require.OK(t, w.History.SetTypeDisplays(ctx, w.admin, w.org, "fridge", map[string]history.Display{"celsius": inFahrenheit}))
	w.wantCondition("R", "celsius above 10 °C")
	_, err := w.Update(ctx, w.admin, w.org, "R", func(r *Rule) { *r = inFile })
	wantRefusal(t, err, "give the unit °C, or new numbers")
	inFile.Above = new(50.0)
	require.Value(w.Update(ctx, w.admin, w.org, "R", func(r *Rule) { *r = inFile }))
	w.wantCondition("R", "celsius above 50 °F")
}
