package reading

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestMeta(t *testing.T) {
	arrived := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for fields, want := range map[string]string{
		`"a": "1.10", "b": "1.10", "$meta": {"texts": ["a", "missing"]}`:   `a=0"1.10"@0s b=1.1""@0s []`,
		`"a": "", "b": "", "$meta": {"texts": ["a"], "later": 1}`:          `a=0"\ufeff"@0s []`,
		`"source": "m", "a": [1], "$meta": {"units": {"a": "V"}}`:          `m.a[0]=1""V@0s []`,
		`"a": 1, "b": 2, "$meta": {"earlier_ns": {"b": 2592000000000001}}`: `b=2""@-720h0m0.000000001s a=1""@0s []`,
		`"a": 1, "$meta": {"earlier_ns": {"a": -1}}`:                       `a=1""@arrival [clock]`,
		`"a": 1, "$meta": {"earlier_ns": {"a": 9000000000000000000}}`:      `a=1""@arrival [clock]`,
		`"a": 1, "$meta": {"units": {"a": "twenty-one bytes long"}}`:       `a=1""@0s [unit]`,
		`"a": 1, "$meta": {"units": ["V"]}`:                                `a=1""@0s [meta]`,
	} {
		e := ParseEvent(Message{Name: "m", Payload: []byte(`{"time": "2026-01-01T00:00:00Z", ` + fields + `}`), Arrived: arrived})
		var got []string
		for _, v := range e.Values {
			when := "arrival"
			if v.Time != 0 {
				when = time.UnixMilli(v.Time).Add(time.Duration(v.Nanos)).Sub(arrived).String()
			}
			got = append(got, fmt.Sprintf("%s=%v%q%s@%s", v.Channel, v.Number, v.Text, e.Units[v.Channel], when))
		}
		got = append(got, fmt.Sprint(slices.Sorted(maps.Keys(e.Problems))))
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %s, want %s", fields, got, want)
		}
	}
}

func TestUnitsOfSenML(t *testing.T) {
	const pack = `[{"bu": "W", "n": "a", "v": 1}, {"n": "b", "u": "Cel", "v": 2}, {"n": "c", "v": 3, "s": 4}, {"n": "d", "vb": true}]`
	e := ParseEvent(Message{Name: "m", Payload: []byte(pack), Arrived: time.Now()})
	if got := fmt.Sprint(e.Units); got != "map[a:W b:°C c:W]" {
		t.Errorf("got %s", got)
	}
}
