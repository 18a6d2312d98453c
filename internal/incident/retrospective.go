package incident

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// A Retrospective is what the timeline says about how the response went.
type Retrospective struct {
	Figures   [][2]string // name and value
	Questions []string
}

// Retrospective prepares the review of an incident.
func (d Dossier) Retrospective() Retrospective {
	x := d.Incident
	var contained time.Time
	var silence time.Duration
	updated, updates, undone := x.Opened, 0, 0
	for _, m := range d.Timeline {
		switch m.Kind {
		case "step":
			contained = cmp.Or(contained, m.Time)
		case "undo":
			undone++
		case "update", "close":
			silence, updated, updates = max(silence, m.Time.Sub(updated)), m.Time, updates+1
		}
	}
	silence = max(silence, d.Reach.Until.Sub(updated))
	after := func(t time.Time) string {
		if t.IsZero() {
			return "not reached"
		}
		return t.Sub(x.Opened).Round(time.Second).String()
	}
	cause := "How did " + x.Credential + " get into the wrong hands?"
	switch x.Kind {
	case KindOutage:
		cause = "What failed, and why did nothing take its place?"
	case KindExploit:
		cause = "Which weakness was used, and where else does it exist?"
	}
	r := Retrospective{
		Figures: [][2]string{
			{"Assumed exposure before opening", x.Opened.Sub(x.Since).Round(time.Minute).String()},
			{"From opening to the first step", after(contained)},
			{"From opening to closing", after(x.Closed)},
			{"Updates sent", strconv.Itoa(updates)},
			{"Longest time without an update", silence.Round(time.Second).String()},
		},
		Questions: []string{cause, "How was it noticed, and what would have noticed it sooner?"},
	}
	ask := func(when bool, format string, args ...any) {
		if when {
			r.Questions = append(r.Questions, fmt.Sprintf(format, args...))
		}
	}
	own := d.Reach.Orgs[0]
	addresses := map[string]bool{}
	if x.Credential == "" {
		r.Figures[0][0] = "From its start to opening"
		r.Figures = slices.Delete(r.Figures, 1, 2) // it has no steps
	} else {
		for _, o := range own.Credentials[0].Sources {
			addresses[o.Address] = true
		}
	}
	ask(len(addresses) > 1, "It was used from %d addresses. Which are yours, and would a network rule have stopped the others?", len(addresses))
	ask(own.Derived > 0, "It could create other credentials, and made %d. Does it need that right?", own.Derived)
	ask(own.Changes > 0, "Containment does not revert changes, and there were %d. Has each been checked?", own.Changes)
	ask(contained.IsZero() && x.Credential != "", "No step of containment was taken. Why not?")
	ask(undone > 0, "Steps undone: %d. What did containment break?", undone)
	ask(silence > RemindEvery, "People waited %v for an update. What got in the way?", silence.Round(time.Minute))
	ask(len(own.Gaps) > 0, "The records have gaps. Do they affect the findings?")
	ask(true, "What will change, who will do it, and by when?")
	return r
}
