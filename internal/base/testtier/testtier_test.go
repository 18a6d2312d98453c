package testtier

import "testing"

func TestMarkSkipsOnlyTheListedTraits(t *testing.T) {
	for _, c := range []struct {
		skip   string
		traits []Trait
		runs   bool
	}{
		{"", []Trait{Slow, Timed, NoRace}, true},
		{"Slow,Timed", []Trait{NoRace}, true},
		{"Slow,Timed", []Trait{Timed}, false},
		{"Slow,Timed", []Trait{NoRace, Slow}, false},
	} {
		t.Setenv(SkipVariable, c.skip)
		ran := false
		t.Run("marked", func(t *testing.T) {
			Mark(t, c.traits...)
			ran = true
		})
		if ran != c.runs {
			t.Errorf("skipping %q, a test with %v ran: %v", c.skip, c.traits, ran)
		}
	}
}
