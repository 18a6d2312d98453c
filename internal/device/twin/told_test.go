package twin

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/device/jsonata"
)

// short makes of what applications were told the topic without its beginning, and what
// of the body does not depend on time or chance.
func short(all []string, x setup) (out []string) {
	for _, s := range all {
		org, rest, _ := strings.Cut(s, " ")
		at, body, _ := strings.Cut(rest, " ")
		var b struct {
			Message string
			State   json.RawMessage
		}
		_ = json.Unmarshal([]byte(body), &b)
		var inner struct{ State json.RawMessage }
		if _ = json.Unmarshal(b.State, &inner); inner.State != nil { // that of a rule has its times beside it
			b.State = inner.State
		}
		out = append(out, strings.ReplaceAll(strings.TrimPrefix(at, "iot-2/"), x.logical, "LI")+" "+b.Message+string(b.State))
		if org != string(ours) {
			out = append(out, "told to "+org)
		}
	}
	return out
}

// until waits until want was told, and nothing else.
func (w *world) until(x setup, want ...string) {
	w.t.Helper()
	var got []string
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		if got = append(got, short(w.heard(), x)...); len(got) >= len(want) {
			break
		}
		w.settle()
	}
	if !slices.Equal(got, want) {
		w.t.Fatalf("told:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestWhatIsTold(t *testing.T) {
	for notify, want := range map[Notify][]string{
		Never:    {"type/t/id/d/err/data the event is not JSON"},
		OnChange: {"type/t/id/d/intf/LI/evt/state 1", "type/t/id/d/intf/thermo/evt/state 1", "type/t/id/d/err/data the event is not JSON"},
		OnEvent: {"type/t/id/d/intf/LI/evt/state 1", "type/t/id/d/intf/thermo/evt/state 1", "type/t/id/d/intf/LI/evt/state 1", "type/t/id/d/intf/thermo/evt/state 1",
			"type/t/id/d/err/data the event is not JSON"},
	} {
		t.Run(string(notify), func(t *testing.T) {
			w := start(t)
			x := w.configure(ours, notify, map[string]string{"temperature": "$event.t"})
			w.activate(ours)
			for _, event := range []string{`{"t":1}`, `{"t":1}`, `{`} {
				w.send(ours, "d", "e", event, 1)
			}
			for i := range want {
				want[i] = strings.Replace(want[i], "state 1", `state {"count":0,"last":[],"temperature":1}`, 1)
			}
			w.until(x, want...)
		})
	}
}

// An event that cannot count changes nothing, and the next one counts.
func TestEventsThatDoNotCount(t *testing.T) {
	w := start(t)
	x := w.configure(ours, Never, map[string]string{"count": "$state.count + 1", "temperature": "$event.t", "any": "$event.any"})
	w.activate(ours)
	deep := strings.Repeat("[", maxDepth+1) + strings.Repeat("]", maxDepth+1)
	for event, why := range map[string]string{
		`{"t":1}`:                    `property "any": the expression yields nothing`,
		`{"t":"1","any":1}`:          "the state does not have the form of its interface",
		`{"t":-300,"any":1}`:         "the state does not have the form of its interface",
		`{"t":1,"any":` + deep + `}`: "nested",
		`{"t":1,"any":"` + strings.Repeat("x", maxState) + `"}`: "bytes",
		`{"t":1,"any":[` + strings.Repeat("1,", 15_000) + `1]}`: "too many values",
		`{"t":1,"any":"` + strings.Repeat("x", maxEvent) + `"}`: "the event has more than",
	} {
		w.send(ours, "d", "e", event, 1)
		var got []string
		for len(got) == 0 {
			w.settle()
			got = w.heard()
		}
		if len(got) != 1 || !strings.Contains(got[0], "/err/data") || !strings.Contains(strings.ReplaceAll(got[0], `\"`, `"`), why) || len(got[0]) > 1000 {
			t.Errorf("%.60s: told %.300q, want %s", event, got, why)
		}
	}
	w.send(ours, "d", "e", `{"t":1,"any":1}`, 1)
	w.becomes(ours, "d", x.logical, `{"any":1,"count":1,"last":[],"temperature":1}`)
}

func TestRules(t *testing.T) {
	const second = 1_000_000
	for name, c := range map[string]struct {
		when  When
		holds string // for each event whether the condition holds: 1 or 0, a second after another
		want  string
	}{
		"every time":           {When{When: EveryTime}, "1101", "1101"},
		"becomes true":         {When{When: BecomesTrue}, "0110111", "0100100"},
		"two in three seconds": {When{When: XInY, Count: 2, Period: 3}, "10100011100", "00100001000"},
		"three of any":         {When{When: XInY, Count: 3}, "100100010001", "000000010000"},
		"for two seconds":      {When{When: Persists, Period: 2}, "1101111011", "0000010000"},
		"three in a row":       {When{When: Persists, Count: 3}, "1101111110111", "0000010000001"},
	} {
		must(t, c.when.check())
		var m memory
		got := ""
		for i, h := range c.holds {
			var tell bool
			m, tell = c.when.note(m, h == '1', int64(i+1)*second)
			got += map[bool]string{true: "1", false: "0"}[tell]
		}
		if got != c.want {
			t.Errorf("%s: %s is told as %s, want %s", name, c.holds, got, c.want)
		}
	}
	var m memory
	for i := range 100_000 {
		m, _ = When{When: Persists, Period: maxPeriod}.note(m, true, int64(i))
	}
	if len(m.Held) > maxCount+1 {
		t.Errorf("a rule remembers %d events", len(m.Held))
	}
}

// What a rule knows of a device survives, and what it cannot work out is told.
func TestRulesOfDevices(t *testing.T) {
	w, ctx := start(t), t.Context()
	x := w.configure(ours, Never, map[string]string{"temperature": "$event.t"})
	ids := map[string]string{}
	for name, c := range map[string]string{"hot": "$state.temperature > $instance.metadata.max", "odd": "$state.temperature"} {
		r, err := w.Create(ctx, root, ours, Rule, Item{Name: name, Interface: x.logical, Condition: c, When: When{When: BecomesTrue}})
		must(t, err)
		ids[name] = r.ID
	}
	w.activate(ours)
	told := func(event string, want ...string) {
		t.Helper()
		w.send(ours, "d", "e", event, 1)
		for i := range want {
			for name, id := range ids {
				want[i] = strings.Replace(want[i], name, id, 1)
			}
		}
		slices.Sort(want)
		var got []string
		for len(got) < len(want) {
			w.settle()
			got = append(got, short(w.heard(), x)...)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s: told %q, want %q", event, got, want)
		}
	}
	const state = `{"count":0,"last":[],"temperature":`
	const odd = "intf/LI/rule/odd/err/data the condition yields neither true nor false" + state
	told(`{"t":20}`, odd+"20}")
	told(`{"t":31}`, odd+"31}", "intf/LI/rule/hot/evt/trigger "+state+"31}")
	told(`{"t":32}`, odd+"32}") // it has not become true again
	w.close()
	w.open()
	told(`{"t":33}`, odd+"33}")
	told(`{"t":1}`, odd+"1}")
	told(`{"t":34}`, odd+"34}", "intf/LI/rule/hot/evt/trigger "+state+"34}")
}

// After a crash between two steps nothing is forgotten that was to be told.
func TestToldAgain(t *testing.T) {
	w := start(t)
	x := w.configure(ours, OnChange, map[string]string{"temperature": "$event.t"})
	w.activate(ours)
	w.send(ours, "d", "e", `{"t":1}`, 1)
	w.becomes(ours, "d", x.logical, `{"count":0,"last":[],"temperature":1}`)
	w.settle()
	w.heard()
	f := w.feeds[ours].slots[0].Local.(*feed)
	n, err := f.apply(t.Context(), []arrived{{typ: "t", device: "d", event: "e", payload: []byte(`{"t":5}`), offset: 1}})
	must(t, err)
	if got := short(w.heard(), x); n != 1 || len(got) != 2 || !strings.Contains(got[0], `"temperature":1`) {
		t.Errorf("an event that has counted already: %d, told %q", n, got)
	}
}

// One organisation's expressions do not hold up another's for long, and no lot is large.
func TestLots(t *testing.T) {
	w := start(t)
	w.configure(ours, OnEvent, map[string]string{"any": `"` + strings.Repeat("x", 4000) + `"`, "temperature": "$event.t"})
	w.activate(ours)
	f := w.feeds[ours].slots[0].Local.(*feed)
	events := make([]arrived, 0, 10_000)
	for i := range cap(events) {
		events = append(events, arrived{typ: "t", device: "d", event: "e", payload: fmt.Appendf(nil, `{"t":%d}`, i)})
	}
	n, err := f.apply(t.Context(), events)
	must(t, err)
	if n == 0 || n > maxLot/4000 {
		t.Errorf("a lot has %d events", n)
	}
}

// The session of an organisation ends with what is active, and when its queue is lost
// nothing is taken for something that has counted.
func TestSessions(t *testing.T) {
	w := start(t)
	x := w.configure(ours, Never, map[string]string{"count": "$state.count + 1"})
	w.activate(ours)
	for n := range 3 {
		w.send(ours, "d", "e", `{}`, 1)
		w.becomes(ours, "d", x.logical, fmt.Sprintf(`{"count":%d,"last":[],"temperature":0}`, n+1))
	}
	must(t, w.engine.Drop(t.Context(), self(ours)))
	w.supervisor.Await(t.Context())
	w.send(ours, "d", "e", `{}`, 1)
	w.becomes(ours, "d", x.logical, `{"count":4,"last":[],"temperature":0}`)
	must(t, w.Deactivate(t.Context(), root, ours, Target{Logical: x.logical}))
	st, err := w.engine.Stats(t.Context(), self(ours))
	must(t, err)
	if st.Sessions != 0 || len(w.feeds) != 0 {
		t.Errorf("after it was deactivated there is %+v", st)
	}
}

func BenchmarkView(b *testing.B) {
	form, err := compile(stateSchema)
	must(b, err)
	x, err := jsonata.Compile("($event.t - 32) / 1.8", variables...)
	must(b, err)
	v := &view{id: "v", notify: OnChange, form: form, events: map[string][]property{"e": {{"temperature", x}}}}
	s, d := v.initial(), device{typ: "t", id: "d"}
	now := time.Now()
	for i := 0; b.Loop(); i++ {
		s, _, _ = v.apply(jsonata.NewBudget(), d, s, "e", map[string]any{"t": float64(i % 100)}, now)
	}
}
