package mapping

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

func events(templates ...string) *Mapping { return &Mapping{Events: templates} }

// checkedTable returns the table of types if each of them is valid beside the others.
func checkedTable(types map[string]*Mapping) (*Table, error) {
	for _, m := range types {
		if err := m.Check(); err != nil {
			return nil, err
		}
	}
	table, err := NewTable(types)
	for _, typ := range table.Mapped() {
		if err == nil {
			err = table.Check(typ)
		}
	}
	return table, err
}

func name(t *testing.T, text string) topic.Name {
	t.Helper()
	n, err := topic.ParseName(text)
	require.OK(t, err)
	return n
}

func TestMatch(t *testing.T) {
	for _, c := range []struct {
		template, topic string
		want            Match // zero: no match
	}{
		{"site/+/{device}/data", "site/hall/m1/data", Match{Device: "m1", Suffix: "data", Levels: "hall"}},
		{"site/+/{device}/data", "site/hall/m1/data/more", Match{}},
		{"/sensor/{device}/data", "/sensor/SN-001/data", Match{Device: "SN-001", Suffix: "data"}},
		{"/sensor/{device}/data", "sensor/SN-001/data", Match{}},
		{"a//{device}/", "a//m1/", Match{Device: "m1"}},
		{"plug (CCS2).[1]/{device}", "plug (CCS2).[1]/m1", Match{Device: "m1"}},
		{"plug.*/{device}", "plugs/m1", Match{}},
		{"customer/{device}/#", "customer", Match{}},
		{"customer/{device}/#", "customer/m1", Match{Device: "m1"}},
		{"{device}/data", "$SYS/data", Match{}},
		{"home/{device}/{channel...}", "home/m1/relay/0/power", Match{Device: "m1", Channel: "relay.0.power"}},
		{"home/{device}/{channel...}", "home/m1", Match{}},
		{"{device}/{channel}/x/{channel}", "m1/a/x/b", Match{Device: "m1", Channel: "a.b", Suffix: "x"}},
		{"s/{device}/{device}/{event}", "s/hall/m1/boot", Match{Device: "hall/m1", Name: "boot"}},
		{"z/{device...}", "z/Living room/lamp", Match{Device: "Living room/lamp"}},
	} {
		table, err := checkedTable(map[string]*Mapping{"t": events(c.template)})
		require.OK(t, err)
		if c.want != (Match{}) {
			c.want.Type, c.want.Role = "t", Events
		}
		if got, _ := table.Match(name(t, c.topic)); got != c.want {
			t.Errorf("%s on %s: got %+v, want %+v", c.template, c.topic, got, c.want)
		}
	}
}

func TestTheMoreSpecificRoleWins(t *testing.T) {
	table, err := checkedTable(map[string]*Mapping{
		"a": {
			Events: []string{"s/{device}/#"}, Presence: []string{"s/{device}/status"}, Commands: []string{"s/{device}/set/{command}"},
			Ignore: []string{"s/bridge/#", "t/#"},
		},
		"b": events("t/{device}"),
		"c": {Events: []string{"site/+/{device}/data"}, Commands: []string{"site/cmd/{device}/{command}"}, Confine: true},
	})
	require.OK(t, err)
	for text, want := range map[string]string{
		"s/m1/power": "a events", "s/m1/status": "a presence", "s/m1/set/on": "a commands",
		"s/bridge/status": "a ignore", "t/m1": "b events", "t/m1/log": "a ignore",
		"site/hall/m1/data": "c events", "site/cmd/m1/data": "c commands",
	} {
		if m, _ := table.Match(name(t, text)); m.Type+" "+string(m.Role) != want {
			t.Errorf("%s: got %+v, want %s", text, m, want)
		}
	}
}

func TestRefusals(t *testing.T) {
	for want, m := range map[string]*Mapping{
		"has no {device}":               events("site/+/data"),
		"must be the last level":        events("site/#/{device}"),
		"must be whole levels":          events("site+/{device}"),
		"a placeholder must be a whole": events("site/sensor_{device}"),
		"{id} is unknown here":          events("site/{id}"),
		"{command} is unknown here":     events("site/{device}/{command}"),
		"belong to the server":          events("$SYS/{device}"),
		"ends with a blank":             events("site/{device} "),
		"one line of 1 to 200":          events("site/{device}\r"),
		"at most 20 templates":          events(make([]string, 21)...),
		"give a preset, or a template":  {},
		`preset: "nope" is unknown`:     {Preset: "nope"},
		`both match "a/device-1/c"`:     events("a/{device}/+", "+/{device}/c"),
		"would never apply":             {Events: []string{"a/{device}"}, Ignore: []string{"a/#"}},
		"register must be":              {Events: []string{"a/{device}"}, Register: -1},
		"offline_after must be":         {Events: []string{"a/{device}"}, OfflineAfter: 1},
		"give a template for that":      {Events: []string{"a/{device}"}, Online: "1"},
		"turn convert_ids off":          {Events: []string{"a/{device}"}, Confine: true, ConvertIDs: true},
		"same number of {device}":       {Events: []string{"a/{device}", "b/{device}/{device}"}, Confine: true},
		`both match "a/device-1/device-1/on"`: {
			Events: []string{"a/{device}/#"}, Commands: []string{"a/+/{device}/on"}, Confine: true,
		},
	} {
		err := m.Check()
		if errs.CodeOf(err) != errs.Invalid || !strings.Contains(errs.Message(err), want) {
			t.Errorf("%+v: got %v, want %s", m, err, want)
		}
	}
}

func TestTypesMustNotOverlap(t *testing.T) {
	_, err := checkedTable(map[string]*Mapping{"meter": events("site/+/{device}/data"), "pump": events("site/hall/{device}/#")})
	if errs.CodeOf(err) != errs.Conflict || !strings.Contains(err.Error(), `both match "site/hall/device-1/data"`) {
		t.Errorf("got %v", err)
	}
}

func TestDeviceID(t *testing.T) {
	for _, c := range []struct{ name, plain, converted string }{
		{"pump-7", "pump-7", "pump-7"},
		{"hall/pump", "hall.pump", "hall.pump"},
		{"", "", ""},
		{"..", "", "..-5ec1f7e7"},
		{"a.b/c", "", "a.b.c-fc7cd9c4"},
		{"Küche 1", "", "Kuche_1-2da14dd0"},
		{"温度", "", "3732e264"},
		{"02:00:56", "02:00:56", "02_00_56-7c8eb938"},
		{strings.Repeat("x", 37), strings.Repeat("x", 37), strings.Repeat("x", 27) + "-6ee29e87"},
	} {
		plain, _ := Mapping{}.DeviceID(c.name)
		converted, _ := Mapping{ConvertIDs: true}.DeviceID(c.name)
		if plain != c.plain || converted != c.converted {
			t.Errorf("%q: got %q and %q", c.name, plain, converted)
		}
	}
}

// randomText returns a template or a topic from so few levels that they often meet.
func randomText(r *rand.Rand, levels ...string) string {
	parts := make([]string, 1+r.IntN(3))
	for i := range parts {
		parts[i] = levels[r.IntN(len(levels))]
	}
	return strings.Join(parts, "/")
}

func randomMapping(r *rand.Rand) *Mapping {
	template := func() []string { return []string{randomText(r, "a", "b", "c", "+", "#", "{device}", "{device}")} }
	m := &Mapping{Events: template(), Confine: true}
	for _, list := range []*[]string{&m.Presence, &m.Commands, &m.Ignore} {
		if r.IntN(3) == 0 {
			*list = template()
		}
	}
	if r.IntN(3) == 0 {
		m.Preset = "tasmota"
	}
	return m
}

// Whatever mappings are accepted, a confined device can use no topic of another device.
func TestOwnTopicsAreNobodyElses(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	allowed := 0
	for range 60_000 {
		table, err := checkedTable(map[string]*Mapping{"one": randomMapping(r), "two": randomMapping(r)})
		if err != nil {
			continue
		}
		id := []string{"a", "b", "a.b"}[r.IntN(3)]
		grant := auth.NewGrant(auth.Spec{Rules: table.OwnTopics("one", id)})
		for range 100 {
			n := name(t, randomText(r, "a", "b", "c", "d"))
			match, _ := table.Match(n)
			if !grant.Receives(n) || !match.Role.ofDevices() || match.Type == "" {
				continue
			}
			allowed++
			if got, _ := table.Of(match.Type).DeviceID(match.Device); match.Type != "one" || got != id {
				t.Fatalf("%s may use %s, which is %+v, with %+v and %+v", id, n, match, table.Of("one"), table.Of("two"))
			}
		}
	}
	if allowed < 500 {
		t.Errorf("only %d topics were allowed, which shows too little", allowed)
	}
}

func TestIntersect(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 20_000 {
		f, errF := topic.ParseFilter(randomText(r, "a", "b", "+", "#"))
		g, errG := topic.ParseFilter(randomText(r, "a", "b", "+", "#"))
		if errF != nil || errG != nil {
			continue
		}
		both, ok := f.Intersect(g)
		n := name(t, randomText(r, "a", "b", "c"))
		if (ok && both.Match(n)) != (f.Match(n) && g.Match(n)) {
			t.Fatalf("%s and %s gave %q, which is wrong for %s", f, g, both, n)
		}
	}
}

// An overlap's example must be a topic that both templates match.
func FuzzTemplates(f *testing.F) {
	f.Add("site/+/{device}/data", "site/{device...}", "site/a/b/data")
	f.Add("/{device}/{channel...}", "{device}/#", "//x")
	f.Fuzz(func(t *testing.T, first, second, text string) {
		a, errA := parseTemplate(Events, first)
		b, errB := parseTemplate(Events, second)
		if errA != nil || errB != nil {
			return
		}
		if n, err := topic.ParseName(text); err == nil && a.filter.Match(n) {
			id, ok := Mapping{ConvertIDs: true}.DeviceID(a.read(text).Device)
			if ok && auth.CheckDeviceID("id", id) != nil {
				t.Errorf("%q gives the id %q", text, id)
			}
		}
		if !a.filter.Overlaps(b.filter) {
			return
		}
		n := name(t, example(a, b))
		if !a.filter.Match(n) || !b.filter.Match(n) {
			t.Errorf("%q and %q do not both match %q", first, second, n)
		}
	})
}
