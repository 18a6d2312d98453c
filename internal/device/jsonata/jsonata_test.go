package jsonata

import (
	"encoding/json"
	"errors"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

var variables = []string{"event", "state", "instance"}

// Examples are what the reference implementation of the language makes of expressions.
type examples struct {
	Values map[string]any
	Cases  []struct {
		Expression string
		Yields     json.RawMessage // absent: nothing
		Fails      bool
	}
}

func readReference(t testing.TB) (r examples) {
	t.Helper()
	b, err := os.ReadFile("testdata/reference.json")
	if err == nil {
		err = json.Unmarshal(b, &r)
	}
	if err != nil || len(r.Cases) < 200 {
		t.Fatalf("%d cases, %v", len(r.Cases), err)
	}
	return r
}

func eval(text string, values map[string]any) (any, error) {
	e, err := Compile(text, variables...)
	if err != nil {
		return nil, err
	}
	return e.Eval(NewBudget(), values)
}

func TestReference(t *testing.T) {
	ref := readReference(t)
	for _, c := range ref.Cases {
		var want any = Nothing{}
		if c.Yields != nil {
			if err := json.Unmarshal(c.Yields, &want); err != nil {
				t.Fatal(err)
			}
		}
		got, err := eval(c.Expression, ref.Values)
		switch {
		case c.Fails != (err != nil), errors.Is(err, errInternal):
			t.Errorf("%s: %v, %v; the reference has %v", c.Expression, got, err, want)
		case err == nil && !reflect.DeepEqual(got, want):
			t.Errorf("%s: %#v, the reference has %#v", c.Expression, got, want)
		}
	}
}

// What the language has and this does not is refused when it is compiled, so that
// nobody finds out later.
func TestUnsupported(t *testing.T) {
	for _, text := range []string{
		"$now()", "$random()", "$millis()", "$shuffle([1])", "$eval('1')", "$event.a.%", "$unknown", "$unknown()", "($a; $a := 1)", "(($a := 1); $a)",
		"$sum()", "1 ~> $abs(2)", "/a(?=b)/", `/(a)\1/`, `/\pL/`, "/(?i)a/", "/" + strings.Repeat("a{1000}", 9) + "/", "\xff", "1e999", "«a»", "<<a>>",
	} {
		if _, err := Compile(text, variables...); err == nil {
			t.Errorf("%s compiles", text)
		} else if len(err.Error()) > 300 {
			t.Errorf("%s: %v", text, err)
		}
	}
	if _, err := Compile(strings.Repeat(" ", MaxLength+1)); err == nil {
		t.Error("an expression of any length is compiled")
	}
}

// No expression takes long or makes much, whatever its values are.
func TestBounds(t *testing.T) {
	long := make([]any, 10_000)
	for i := range long {
		long[i] = float64(i)
	}
	values := map[string]any{"event": map[string]any{"l": long, "s": strings.Repeat("x", 100_000)}}
	for _, text := range []string{
		"[1..100000000]",
		"($f := function() { $f() }; $f())",
		"($f := function() { 1 + $f() }; $f())",
		"($f := function() { $map([1], $f) }; $f())",
		"$reduce([$abs, 1..60], function($f, $x) { $f ~> $f })(1)",
		"$reduce([1..60], function($a, $x) { {'l': $a, 'r': $a} })",
		"$count($reduce([1..60], function($a, $x) { {'l': $a, 'r': $a} }).**)",
		"[1..1000].$event",
		"$pad('', 1e15)",
		"$replace($event.s, 'x', $event.s)",
		"$contains($event.s, /(x{1,30}){1,30}y/)",
		"$match($substring($event.s, 0, 2000), /x*y|x/)",
		"$sort($event.l, function($a, $b) { $a < $b })",
		"$event.l@$a.$event.l@$b.$a",
		"function()<" + strings.Repeat("n?", 60) + "s>{1}(" + strings.Repeat("1,", 30) + "1)",
		"($a := [1..30000]; $a.($a[()]))",
		"($a := [1..9000]; $b := $append($a, 'x'); $a[$b])",
		"[1..90000].[1..90000]",
		"$event.l.($event.l)",
		"$event.l[$ in $event.l]",
		"$distinct($event.l)",
		"($a := [1..1000]; $b := $a.($a); $b.($a))",
		"($a := $event.s & $event.s; $b := $a & $a & $a; $c := $b & $b; $c & $c)",
		"($a := $string($event.l); $b := $string([$a,$a,$a]); $c := $string([$b,$b,$b]); $string([$c,$c,$c]))",
		"$split($event.s, '')",
		"$count(" + strings.Repeat("$append([1..20000],", 20) + "1" + strings.Repeat(")", 21),
	} {
		if v, err := eval(text, values); !errors.Is(err, ErrTooMuch) {
			t.Errorf("%.60s: %T, %v", text, v, err)
		}
	}
	for _, text := range []string{strings.Repeat("(", 2000) + "1" + strings.Repeat(")", 2000), "1" + strings.Repeat("+1", 2000), strings.Repeat("-", 4000) + "$event.l", strings.Repeat("[", 4096)} {
		_, _ = eval(text, values) // it ends
	}
}

// Stored expressions rely on these, although the reference implementation differs.
func TestDeviations(t *testing.T) {
	for text, want := range map[string]any{
		"($max := $max([1, 2]); $max + $max([3]))": 5.0,
		"{'a': 1} in [{'a': 1}]":                   true,
		"$join($keys($event))":                     "abc",
	} {
		if got, err := eval(text, map[string]any{"event": map[string]any{"c": nil, "a": nil, "b": nil}}); got != want {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}

// Stored expressions over large events must keep fitting into the budget.
func TestCapacity(t *testing.T) {
	for text, n := range map[string]int{"$sum($event.v)": 21_000, "$event.(v * 2)": 14_000, "$event.$abs($round(v))": 21_000, "$event.(v > 1 ? v : -v)": 11_000} {
		if _, err := eval(text, map[string]any{"event": slices.Repeat([]any{map[string]any{"v": 2.0}}, n)}); err != nil {
			t.Errorf("%s over %d values: %v", text, n, err)
		}
	}
}

func TestPaths(t *testing.T) {
	e, err := Compile("$event.d.t + ($x := 1; $x) + $state.`a b`[0].c + $count($instance)", variables...)
	if err != nil {
		t.Fatal(err)
	}
	want := []Path{{"event", []string{"d", "t"}}, {"state", []string{"a b"}}, {"instance", nil}}
	if got := e.Paths(); !reflect.DeepEqual(got, want) {
		t.Errorf("it reads %v", got)
	}
}

// FuzzEval compiles any text. What compiles ends, does not change its values and has the
// same result again, which is JSON.
func FuzzEval(f *testing.F) {
	ref := readReference(f)
	for _, c := range ref.Cases {
		f.Add(c.Expression)
	}
	for _, c := range readSuite(f) {
		f.Add(c.Expr)
	}
	before, err := json.Marshal(ref.Values)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, text string) {
		e, err := Compile(text, variables...)
		if errors.Is(err, errInternal) {
			t.Fatal(err)
		}
		if err != nil {
			return
		}
		v, err := e.Eval(NewBudget(), ref.Values)
		again, errAgain := e.Eval(NewBudget(), ref.Values)
		if errors.Is(err, errInternal) || (err == nil) != (errAgain == nil) || !reflect.DeepEqual(v, again) {
			t.Fatalf("%q yields %v, %v and then %v, %v", text, v, err, again, errAgain)
		}
		if _, err := json.Marshal(v); err != nil {
			t.Fatalf("%q yields %v: %v", text, v, err)
		}
		if after, err := json.Marshal(ref.Values); err != nil || string(after) != string(before) {
			t.Fatalf("%q has changed its values", text)
		}
	})
}
