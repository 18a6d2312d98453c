package twin

import (
	"encoding/json"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/device/jsonata"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// repeat joins n items with commas. A %d in item is its number.
func repeat(item string, n int) string {
	items := make([]string, n)
	for i := range items {
		items[i] = strings.ReplaceAll(item, "%d", fmt.Sprint(i))
	}
	return strings.Join(items, ",")
}

func TestHeavySchemas(t *testing.T) {
	// often applies a schema 600 times to the property x.
	often := func(schema string) string {
		return `{"definitions":{"a":` + schema + `},"properties":{"x":{"allOf":[` + repeat(`{"$ref":"#/definitions/a"}`, 600) + `]}}}`
	}
	long := `{"x":"` + strings.Repeat("a", 30_000) + `"}`
	for _, c := range []struct{ name, schema, value, want string }{
		{"repeats", `{"pattern":"` + strings.Repeat(".{1000}", 3000) + `"}`, ``, "100000 parts"},
		{"many patterns", `{"patternProperties":{` + repeat(`"%d.{1000}":{}`, 1000) + `}}`, ``, "100000 parts"},
		{"unused patterns", `{"definitions":{` + repeat(`"%d":{"pattern":"%d.{1000}"}`, 900) + `}}`, ``, "100000 parts"},
		{"nesting", `{"definitions":{"a":` + strings.Repeat(`{"items":`, 3000) + `1` + strings.Repeat(`}`, 3002), ``, "200 deep"},
		{"dependencies", often(`{"dependencies":{"a":[` + repeat(`"%d"`, 1900) + `]}}`), ``, "2000 parts"},
		{"huge number", `{"minimum":1e1000000000}`, ``, "JSON object"},
		{"slow pattern", `{"properties":{"x":{"pattern":"(?:a?){1000}b"}}}`, long, "too long for the patterns"},
		{"slow pattern negated", `{"properties":{"x":{"not":{"pattern":"(?:a?){1000}"}}}}`, long, "too long for the patterns"},
		{"pattern used often", often(`{"pattern":"^bb[a-z]{10}"}`), long, "too long for the patterns"},
		{"a value as a pattern", `{"properties":{"x":{"format":"regex"}}}`, `{"x":"` + strings.Repeat(".{1000}", 3000) + `"}`, "100000 parts"},
		{"an error for each value", often(`{"items":{"type":"string"}}`), `{"x":[` + repeat("1", 8000) + `]}`, "too many values"},
	} {
		s, err := compile(c.schema)
		if c.value != "" {
			require.OK(t, err)
			var v map[string]any
			require.OK(t, json.Unmarshal([]byte(c.value), &v))
			err = s.fits(v)
			if err := s.fits(map[string]any{}); err != nil {
				t.Errorf("%s: the next value is refused too: %v", c.name, err)
			}
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
	}
}

// heldBy returns the bytes that the result of build keeps alive, averaged over several.
func heldBy(build func() any) int {
	var before, after runtime.MemStats
	var all [5]any
	runtime.GC()
	runtime.ReadMemStats(&before)
	for i := range all {
		all[i] = build()
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(all)
	return (int(after.HeapAlloc) - int(before.HeapAlloc)) / len(all)
}

func TestSizesCoverMemory(t *testing.T) {
	for _, text := range []string{
		`{"allOf":[` + repeat(`{}`, 1900) + `]}`,
		`{"default":[` + repeat(`{"":0}`, 4500) + `]}`,
		`{"properties":{` + repeat(`"%d":{"pattern":"^%d[a-z]*$"}`, 800) + `}}`,
	} {
		s, err := compile(text)
		require.OK(t, err)
		if held := heldBy(func() any { s, _ := compile(text); return s }); held > s.Size*5/4 {
			t.Errorf("%.30s is estimated at %d bytes, and holds %d", text, s.Size, held)
		}
	}
	for _, text := range []string{"a" + strings.Repeat(".a", 2000), "[" + repeat("a", 2000) + "]", "[" + repeat("/a/", 1000) + "]", "/.{1000}.{1000}/"} {
		x, err := jsonata.Compile(text)
		require.OK(t, err)
		if held := heldBy(func() any { x, _ := jsonata.Compile(text); return x }); held > x.Size()*5/4 {
			t.Errorf("%.30s is estimated at %d bytes, and holds %d", text, x.Size(), held)
		}
	}
}

// heavy returns n expressions that are each estimated at almost 1 MB.
func heavy(n int) map[string]string {
	all := map[string]string{}
	for i := range n {
		all[fmt.Sprint("p", i)] = `$contains("", /a{1000}b{1000}c{490}/)`
	}
	return all
}

func TestActiveTypesAreBoundedInMemory(t *testing.T) {
	w := start(t)
	ctx := t.Context()
	refused := func(err error, want string) {
		t.Helper()
		if errs.CodeOf(err) != errs.Invalid || !strings.Contains(errs.Message(err), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	x := w.configure(ours, Never, nil)
	open, err := w.Create(ctx, root, ours, Schema, Item{Name: "open", Content: "{}"})
	require.OK(t, err)
	// add gives a type a new logical interface with n heavy expressions.
	add := func(typ string, n int) error {
		logical, err := w.Create(ctx, root, ours, Logical, Item{Name: "heavy", Schema: open.ID})
		require.OK(t, err)
		_, err = w.AddLogical(ctx, root, ours, typ, logical.ID)
		require.OK(t, err)
		_, err = w.PutMapping(ctx, root, ours, typ, Mapping{Logical: logical.ID, Events: map[string]map[string]string{"e": heavy(n)}}, false)
		return err
	}
	refused(add("t", 100), "a type may take 64 MiB")
	require.OK(t, add("t", 40))
	require.OK(t, add("t", 40))
	refused(w.Activate(ctx, root, ours, Target{Type: "t"}), "a type may take 64 MiB")

	for i := range 5 {
		typ := fmt.Sprint("heavy", i)
		_, err := w.Devices.CreateDeviceType(ctx, root, records.DeviceType{Org: ours, ID: typ})
		require.OK(t, err)
		_, err = w.SetPhysical(ctx, root, ours, typ, x.physical)
		require.OK(t, err)
		require.OK(t, add(typ, 60))
		if i < 4 {
			require.OK(t, w.Activate(ctx, root, ours, Target{Type: typ}))
		}
	}
	refused(w.Activate(ctx, root, ours, Target{Type: "heavy4"}), "together may take 256 MiB")
	w.noteFootprints(ours, nil) // as on a server that has not compiled them
	refused(w.Activate(ctx, root, ours, Target{Type: "heavy4"}), "together may take 256 MiB")
	require.OK(t, w.Activate(ctx, root, ours, Target{Type: "heavy0"})) // it replaces itself
	require.OK(t, w.Deactivate(ctx, root, ours, Target{Type: "heavy0"}))
	require.OK(t, w.Activate(ctx, root, ours, Target{Type: "heavy4"}))
}

func TestValidationListsAHundredProblems(t *testing.T) {
	w := start(t)
	w.configure(ours, Never, map[string]string{"temperature": "[" + repeat("$event.x%d", 300) + "]"})
	problems, err := w.Validate(t.Context(), root, ours, Target{Type: "t"})
	require.OK(t, err)
	if len(problems) != maxProblems+1 || !strings.Contains(problems[maxProblems], "more problems") {
		t.Errorf("%d problems: %.200q", len(problems), problems)
	}
}
