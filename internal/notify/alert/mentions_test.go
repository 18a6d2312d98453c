package alert

import "testing"

func TestMentionsOfIDsWithColons(t *testing.T) {
	d := deletedDevices{formerNames: map[string]bool{"pump:02:56": true}, types: []string{"pump", "fan"}}
	for text, want := range map[string]bool{
		"pump:02:56: too hot":          true,
		"by device:plant1:pump:02:56.": true,
		"pump:02:56:57":                false,
		"device:fan:hall:pump:02:56":   false,
	} {
		if got := d.mentionedIn(text, 0); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}
