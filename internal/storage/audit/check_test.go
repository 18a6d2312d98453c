package audit

import (
	"errors"
	"testing"
)

// The server notices that its own record was changed, also by somebody who computes all
// hashes anew.
func TestCheck(t *testing.T) {
	l := newLog(t, 20)
	if l.Checked() != nil {
		t.Error("checked before the first check")
	}
	if c := l.Check(t.Context()); c.Err != nil || c.Records != 20 {
		t.Errorf("an untouched record: %+v", c)
	}
	add(t, l, 20, 30)
	if c := l.Check(t.Context()); c.Err != nil || c.Records != 30 || l.Checked().Records != 30 {
		t.Errorf("after more records: %+v", c)
	}
	run(t, l, `DELETE FROM audit_event WHERE seq > 12`)
	rebuild(t, l)
	add(t, l, 13, 40)
	for range 2 { // it does not get used to it
		if l.Check(t.Context()); !errors.Is(l.Checked().Err, ErrTampered) {
			t.Errorf("after its end was written anew: %v", l.Checked().Err)
		}
	}
}

func TestCheckTail(t *testing.T) {
	for _, damage := range []string{
		`DELETE FROM audit_event WHERE seq = 19`,
		`UPDATE audit_event SET record = record || ' ' WHERE seq = 17`,
		`DELETE FROM audit_hash WHERE idx > 30`,
		`UPDATE audit_head SET size = 18`,
	} {
		l := newLog(t, 20)
		saved, err := l.Checkpoint(t.Context())
		if err = errors.Join(err, l.CheckTail(t.Context(), saved)); err != nil {
			t.Fatal(err)
		}
		run(t, l, damage)
		if err := l.CheckTail(t.Context(), saved); !errors.Is(err, ErrTampered) {
			t.Errorf("%s: %v", damage, err)
		}
	}
}
