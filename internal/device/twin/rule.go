package twin

import (
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/jsonata"
)

// A When says which of the events for which a condition holds are told.
type When struct {
	When   string `json:"when"`
	Count  int    `json:"count,omitempty"`
	Period int    `json:"timePeriod,omitempty"` // in seconds
}

// When a rule tells that its condition holds. The zero When is EveryTime.
const (
	EveryTime   = "every-time"
	BecomesTrue = "becomes-true" // and not again before it was false
	XInY        = "x-in-y"       // it has held Count times within Period; then from the start
	Persists    = "persists"     // it has held for Period and Count events in a row; not again before it was false
)

const (
	maxCount  = 100
	maxPeriod = 30 * 24 * 60 * 60
)

func (w *When) check() error {
	switch {
	case w.When == "":
		w.When = EveryTime
	case w.When != EveryTime && w.When != BecomesTrue && w.When != XInY && w.When != Persists:
		return errs.E(errs.Invalid, "when must be %s, %s, %s or %s", EveryTime, BecomesTrue, XInY, Persists)
	}
	if w.Count < 0 || w.Count > maxCount || w.Period < 0 || w.Period > maxPeriod || w.When == XInY && w.Count == 0 || w.When == Persists && w.Count+w.Period == 0 {
		return errs.E(errs.Invalid, "%s needs a count of 1 to %d or a timePeriod of at most %d seconds", w.When, maxCount, maxPeriod)
	}
	return nil
}

// A memory is what a rule knows about one device. Times are in microseconds.
type memory struct {
	Held []int64 `json:"held,omitempty"` // when the condition held lately; of Persists and BecomesTrue, since it was false
	Told int64   `json:"told,omitempty"` // when that was told last
	Done bool    `json:"done,omitempty"` // it was told since the condition was false
}

// note remembers whether the condition holds at a time, and reports whether that is to
// be told.
func (w When) note(m memory, holds bool, now int64) (memory, bool) {
	if !holds {
		if w.When != XInY {
			m.Held, m.Done = nil, false
		}
		return m, false
	}
	tell := false
	switch w.When {
	case EveryTime:
		tell = true
	case BecomesTrue:
		tell, m.Done = !m.Done, true
	case XInY:
		var recent []int64
		for _, at := range m.Held {
			if w.Period == 0 || at > now-int64(w.Period)*1e6 {
				recent = append(recent, at)
			}
		}
		if m.Held = append(recent, now); len(m.Held) >= w.Count {
			tell, m.Held = true, nil
		}
	case Persists:
		if len(m.Held) <= maxCount {
			m.Held = append(m.Held, now)
		}
		tell = !m.Done && len(m.Held) >= w.Count && now-m.Held[0] >= int64(w.Period)*1e6
		m.Done = m.Done || tell
	}
	if tell {
		m.Told = now
	}
	return m, tell
}

// A rule is compiled.
type rule struct {
	id        string
	condition *jsonata.Expression
	when      When
}

// holds evaluates the condition, which must yield true or false.
func (r *rule) holds(b *jsonata.Budget, state, instance map[string]any) (bool, error) {
	v, err := r.condition.Eval(b, map[string]any{"state": state, "instance": instance})
	if err != nil {
		return false, err
	}
	yes, ok := v.(bool)
	if !ok {
		return false, fmt.Errorf("the condition yields neither true nor false")
	}
	return yes, nil
}

func stamp(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }
