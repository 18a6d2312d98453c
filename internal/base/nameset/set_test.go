package nameset

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func someNames(random *rand.Rand, n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprint("t:", random.IntN(1500))
	}
	return names
}

func TestAgainstMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var set Set
	model := map[string]bool{}
	for round := range 60 {
		add, remove := someNames(random, random.IntN(1<<(round%10))), someNames(random, random.IntN(1<<(round%13)))
		before, old := set, maps.Clone(model)
		set = set.With(add, remove)
		for _, name := range remove {
			delete(model, name)
		}
		for _, name := range add {
			model[name] = true
		}
		var changed []string
		withPrefix := 0
		for i := range 1500 {
			name := fmt.Sprint("t:", i)
			if set.Has(name) != model[name] || before.Has(name) != old[name] {
				t.Fatalf("round %d: wrong about %s", round, name)
			}
			if old[name] != model[name] {
				changed = append(changed, name)
			}
			if model[name] && strings.HasPrefix(name, "t:12") {
				withPrefix++
			}
		}
		slices.Sort(changed)
		if !slices.Equal(set.Diff(before), changed) || set.Same(before) != (len(changed) == 0) {
			t.Fatalf("round %d: the difference is %v, want %v", round, set.Diff(before), changed)
		}
		if !slices.Equal(slices.Collect(set.All()), slices.Sorted(maps.Keys(model))) || set.Len() != len(model) || set.CountPrefix("t:12") != withPrefix {
			t.Fatalf("round %d: wrong names or counts", round)
		}
	}
}

func FuzzBinary(f *testing.F) {
	f.Add([]byte("a\nb\n"))
	f.Add([]byte("b\na\n"))
	f.Add([]byte("a\nb"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var set Set
		if set.UnmarshalBinary(data) != nil {
			return
		}
		again, err := Of(slices.Collect(set.All())...).MarshalBinary()
		if err != nil || !bytes.Equal(again, data) {
			t.Errorf("%q became %q, %v", data, again, err)
		}
	})
}

// A table is a Source that can fail.
type table struct {
	set   Set
	err   error
	loads int
}

func (s *table) Next(context.Context, string) ([]string, string, error) {
	s.loads++
	return slices.Collect(s.set.All()), "", s.err
}

func (s *table) Among(_ context.Context, names []string) ([]string, error) {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !s.set.Has(name) }), s.err
}

func TestCacheMissesNoChange(t *testing.T) {
	stored := &table{set: Of("a", "b")}
	cache := NewCache(stored)
	expect := func(loads int) {
		t.Helper()
		got, err := cache.Get(t.Context())
		if err != nil || len(got.Diff(stored.set)) > 0 || stored.loads != loads {
			t.Fatalf("differs in %v after %d loads: %v", got.Diff(stored.set), stored.loads, err)
		}
	}
	expect(1)
	stored.set, stored.err = Of("b", "c"), errors.New("away")
	cache.MarkStale("a", "c")
	if _, err := cache.Get(t.Context()); err == nil {
		t.Fatal("an outdated set was returned")
	}
	stored.err = nil
	expect(1)
	stored.set = Of("d")
	cache.MarkStale(make([]string, maxStale+1)...)
	expect(2)
}
