package exposure

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam/ledger"
)

// A Table is part of an answer in words. The command line, the console and the report all
// show these.
type Table struct {
	Title string
	Head  []string
	Rows  [][]string
	More  int // rows that were left out
}

// Summary returns the totals in a sentence.
func (o OrgReach) Summary() string {
	count := func(n int64, noun string) string {
		if n != 1 {
			noun += "s"
		}
		return fmt.Sprint(n, " ", noun)
	}
	return count(o.Connections, "connection") + ", " + count(o.Changes, "change") + ", " + count(o.Derived, "credential") + " made with it."
}

// Tables describes one of r's credentials, with times in zone. The parameter most limits the rows of each table.
func (r Reach) Tables(x Exposure, zone *time.Location, most int) []Table {
	at := func(t time.Time) string { return t.In(zone).Format(time.DateTime) }
	could := Table{Title: "What it could do", Head: []string{"Right", "When", "On"}}
	merged := map[string]int{} // permissions with the same limits share a row
	for _, right := range x.Could {
		var times []string
		for _, p := range right.When {
			switch start, end := p.From.Sub(x.Since) < time.Second, p.Until.Equal(r.Until); {
			case start && end:
				times = append(times, "throughout")
			case end:
				times = append(times, "since "+at(p.From))
			case start:
				times = append(times, "until "+at(p.Until))
			default:
				times = append(times, at(p.From)+" to "+at(p.Until))
			}
		}
		verb, when, what := verbOf(right), strings.Join(times, ", "), right.What
		if len(right.Except) > 0 {
			what += " except " + strings.Join(right.Except, ", ")
		}
		if len(right.Groups) > 0 {
			verb += " in groups " + strings.Join(right.Groups, ", ")
		}
		if i, ok := merged[verb+when]; ok && right.Action == "use" && len(could.Rows[i][2]) < 60 {
			could.Rows[i][2] += ", " + what
			continue
		}
		merged[verb+when] = len(could.Rows)
		could.Rows = append(could.Rows, []string{verb, when, what})
	}
	// The many topics of device management go last, so that a cut list keeps the others.
	rank := func(row []string) string { return fmt.Sprint(strings.HasPrefix(row[2], "iotd"), row[0]) }
	slices.SortStableFunc(could.Rows, func(a, b []string) int { return cmp.Compare(rank(a), rank(b)) })

	from := Table{Title: "Where it was used", Head: []string{"Address", "With", "Connections", "Sent", "Received", "First", "Last"}}
	for _, o := range x.Sources {
		last, more := at(o.Last), ""
		if o.Open > 0 {
			last, more = "still connected", "+" // messages are counted when a connection ends
		}
		row := []string{o.Address, cmp.Or(o.Proof, "API"), fmt.Sprint(o.Connections), fmt.Sprint(o.Sent, more), fmt.Sprint(o.Received, more), at(o.First), last}
		from.Rows = append(from.Rows, row)
	}
	did := Table{Title: "What it did", Head: []string{"Action", "What", "From", "First", "Last"}}
	for _, d := range x.Did {
		if d.Count > 1 {
			d.What += fmt.Sprintf(" (%d times)", d.Count)
		}
		did.Rows = append(did.Rows, []string{d.Action, d.What, d.Address, at(d.First), at(d.Last)})
	}
	var all []Table
	for _, t := range []Table{could, plantTable(x.Plant), from, did} {
		if n := min(len(t.Rows), most); n > 0 {
			t.Rows, t.More = t.Rows[:n], len(t.Rows)-n
			all = append(all, t)
		}
	}
	return all
}

// verbOf classifies a right as reading, writing or changing.
func verbOf(r ledger.Right) string {
	if r.Action != "use" {
		return r.Action
	}
	switch _, verb, _ := strings.Cut(r.What, ":"); verb {
	case "", "read", "receive", "payload":
		return "read"
	case "publish":
		return "write"
	}
	return "change"
}
