package console

import "testing"

// Pages are parsed when they are first asked for: that each can be is known from here.
func TestPagesParse(t *testing.T) {
	all, err := parsePages()
	if err != nil {
		t.Fatal(err)
	}
	if len(all) < 20 {
		t.Errorf("there are only %d pages", len(all))
	}
	for name, parse := range all {
		if _, err := parse(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
