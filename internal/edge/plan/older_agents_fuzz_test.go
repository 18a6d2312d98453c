package plan

import "testing"

// An agent stores the result of WithoutClientIDs for an older agent, which must be able to read it.
func FuzzWithoutClientIDs(f *testing.F) {
	f.Add(clean)
	f.Add("sources:\n  - name: a\n    address: mqtt://x\n    client_id: c # a comment\n    points:\n      - {name: w, topic: t}\n")
	f.Add("sources: [&a {name: a, address: 'mqtt://x', client_id: c, points: [{name: w, topic: t}]}, {<<: *a, name: b, client_id: d}]")
	f.Add("sources: [{client_id: &c a, name: *c, address: 'mqtt://x', points: [{name: *c, topic: t}]}]")
	f.Fuzz(func(t *testing.T, text string) {
		stripped, found := WithoutClientIDs(text)
		if !found {
			if stripped != text {
				t.Errorf("%q is changed to %q", text, stripped)
			}
			return
		}
		before, err := Parse(text)
		if err != nil {
			return
		}
		after, err := Parse(stripped)
		if err != nil || len(after.Sources) != len(before.Sources) {
			t.Errorf("%q becomes %q, with %d sources: %v", text, stripped, len(after.Sources), err)
		}
	})
}
