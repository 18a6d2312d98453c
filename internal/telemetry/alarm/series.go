package alarm

import (
	"iter"
	"sync"

	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A grouping is scratch space for grouping the readings of a batch by name.
type grouping struct {
	last   map[tsdb.Name]int // the index in links of each name's last reading
	links  []link
	series []tsdb.Reading
}

// A link stands for one reading that a rule watches.
type link struct {
	reading int  // its index in the batch
	next    int  // the index in links of the next one with its name; 0: none
	first   bool // no earlier one has its name
}

var groupings = sync.Pool{New: func() any { return &grouping{last: map[tsdb.Name]int{}} }}

// watched yields the readings of each name whose channel has rules, keeping their order.
// A slice is valid until the next is yielded.
func (b *board) watched(readings []tsdb.Reading) iter.Seq[[]tsdb.Reading] {
	return seriesOf(readings, b.rules)
}

// events yields the readings of a series that arrived together.
func events(series []tsdb.Reading) iter.Seq[[]tsdb.Reading] {
	return func(yield func([]tsdb.Reading) bool) {
		for rest := series; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].Arrived == rest[0].Arrived {
				n++
			}
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// seriesOf is the generic form of watched, for any map of rules by channel.
func seriesOf[R any](readings []tsdb.Reading, rules map[string][]R) iter.Seq[[]tsdb.Reading] {
	return func(yield func([]tsdb.Reading) bool) {
		if len(rules) == 0 {
			return
		}
		g := groupings.Get().(*grouping)
		defer g.release()
		for i := range readings {
			if rules[readings[i].Channel] != nil {
				g.add(readings[i].Name, i)
			}
		}
		for i, l := range g.links {
			if l.first && !yield(g.seriesAt(i, readings)) {
				return
			}
		}
	}
}

func (g *grouping) add(name tsdb.Name, reading int) {
	previous, seen := g.last[name]
	if seen {
		g.links[previous].next = len(g.links)
	}
	g.last[name] = len(g.links)
	g.links = append(g.links, link{reading: reading, first: !seen})
}

// seriesAt returns the readings of a link and of those that follow it.
func (g *grouping) seriesAt(i int, readings []tsdb.Reading) []tsdb.Reading {
	g.series = append(g.series[:0], readings[g.links[i].reading])
	for i = g.links[i].next; i != 0; i = g.links[i].next {
		g.series = append(g.series, readings[g.links[i].reading])
	}
	return g.series
}

func (g *grouping) release() {
	clear(g.last)
	g.links = g.links[:0]
	groupings.Put(g)
}
