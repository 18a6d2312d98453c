// Package corruption describes damage that was found in the data folder, and keeps
// those reports until the operator removes them.
//
// It finds nothing itself: each store checks its own files when it opens.
package corruption

import (
	"fmt"
	"strings"
	"time"
)

// A Report is one damaged file and what the damage cost.
type Report struct {
	File    string    `json:"file"`
	Problem string    `json:"problem"`       // what was wrong, and what was done about it
	From    time.Time `json:"from,omitzero"` // start of the affected period; zero if unknown
	To      time.Time `json:"to,omitzero"`   // its end; zero if unknown
	Losses  []Loss    `json:"losses,omitempty"`
}

// A Loss is what one organisation is missing.
type Loss struct {
	Org  string `json:"org"` // empty if any organisation may be affected
	What string `json:"what"`
}

// Period names the affected period, as in "between A and B".
func (r Report) Period() string {
	const layout = "2006-01-02 15:04:05 UTC"
	from, to := r.From.UTC().Format(layout), r.To.Add(time.Second-1).UTC().Format(layout)
	switch {
	case r.From.IsZero() && r.To.IsZero():
		return "at an unknown time"
	case r.From.IsZero():
		return "before " + to
	case r.To.IsZero():
		return "after " + from
	}
	return "between " + from + " and " + to
}

// For returns what org is told, or "" if it lost nothing. It names no other organisation.
func (r Report) For(org string) string {
	var what string
	for _, l := range r.Losses {
		if l.Org == org || l.Org == "" && what == "" {
			what = l.What
		}
	}
	if what == "" {
		return ""
	}
	return fmt.Sprintf("Missing from the data stored %s: %s.", r.Period(), what)
}

// String returns the whole report for the operator.
func (r Report) String() string {
	if len(r.Losses) == 0 {
		return fmt.Sprintf("%s: %s. Nothing is missing.", r.File, r.Problem)
	}
	parts := make([]string, len(r.Losses))
	for i, l := range r.Losses {
		parts[i] = "organisation " + l.Org + ": " + l.What
		if l.Org == "" {
			parts[i] = "any organisation: " + l.What
		}
	}
	return fmt.Sprintf("%s: %s. Missing from the data stored %s: %s.", r.File, r.Problem, r.Period(), strings.Join(parts, "; "))
}
