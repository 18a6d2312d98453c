package quota

import "testing"

// Every preset can be set, and says for each kind only what a kind can have.
func TestPresets(t *testing.T) {
	for _, name := range Presets() {
		p, ok := Preset(name)
		if !ok || len(p) == 0 {
			t.Errorf("%s is empty", name)
		}
		for kind, change := range p {
			set, err := (Limits{}).Change(change)
			if err != nil || set == (Limits{}) != (name == Installation) {
				t.Errorf("%s, %q: %v", name, kind, err)
			}
			for limit := range change {
				if l, _ := Named(limit); kind != "" && l.OfOrg() {
					t.Errorf("%s, %q: %s is of an organisation", name, kind, limit)
				}
			}
		}
	}
	// Nothing that anybody can set is left.
	p, _ := Preset(Installation)
	if set, err := Defaults().Change(p[""]); err != nil || set != (Limits{}) {
		t.Errorf("%s leaves %v, %v", Installation, set.Map(), err)
	}
	if _, ok := Preset("x"); ok {
		t.Error("there is a preset x")
	}
}
