package dashboard

// How a timeline is drawn
//
// A state that is shorter than a slot still fills one, so that a single short stop can be seen. Many such stops would cover
// the state between them. So a column of slots that has several is divided in height instead, by the time of each state.
const (
	columnSlots = 10
	// minShare is the height that keeps a rare state visible in a column.
	minShare = 0.06
)

// A Share is the part of some slots that one state has. Top and Bottom are between 0 and 1.
type Share struct {
	Span
	Top, Bottom float64
}

// A timeSpan is a time in Unix milliseconds.
type timeSpan struct{ from, to int64 }

func (s timeSpan) length() int64 { return s.to - s.from }

// A stateRun is a time in which the channel had one state without a break.
type stateRun struct {
	timeSpan
	state int
}

// A timelineColumn sums up the runs in columnSlots slots.
type timelineColumn struct {
	timeSpan         // from the start of its first run to the end of its last
	held     []int64 // milliseconds, by the index of the state
	short    int     // the runs that begin in it and are shorter than a slot
}

func (c *timelineColumn) isCrowded() bool { return c.short > 1 && len(c.held) > 0 }

func (c *timelineColumn) add(from, to int64, state int) {
	if len(c.held) == 0 {
		c.from = from
	}
	c.to = max(c.to, to)
	for len(c.held) <= state {
		c.held = append(c.held, 0)
	}
	c.held[state] += to - from
}

// extendRun adds a time in the present state.
func (t *timeline) extendRun(from, to int64) {
	if t.run != nil && t.run.state == t.state && t.run.to >= from {
		t.run.to = max(t.run.to, to)
		return
	}
	t.drawRun()
	t.run = &stateRun{timeSpan{from, max(from, to)}, t.state}
}

// drawRun adds the latest run to the spans of its state, and to the columns.
func (t *timeline) drawRun() {
	run := t.run
	if run == nil {
		return
	}
	t.run = nil
	span := Span{From: min(t.slot(run.from), Slots-1), To: t.slot(run.to)}
	span.To = max(span.To, span.From+1)
	state := &t.line.States[run.state]
	state.Spans = appendSpan(state.Spans, span)

	first := span.From / columnSlots
	if run.length()*Slots < t.to-t.from {
		t.columns[first].short++
	}
	for i := first; i < len(t.columns) && t.columnStart(i) < run.to; i++ {
		from, to := max(run.from, t.columnStart(i)), min(run.to, t.columnStart(i+1))
		if from < to {
			t.columns[i].add(from, to, run.state)
		}
	}
}

// columnStart returns the first millisecond of a column.
func (t *timeline) columnStart(i int) int64 {
	return t.from + (int64(i)*columnSlots*(t.to-t.from)+Slots-1)/Slots
}

// appendSpan adds a span that starts no earlier than the others, and joins it to the last one if they touch.
func appendSpan(spans []Span, span Span) []Span {
	if n := len(spans); n > 0 && spans[n-1].To >= span.From {
		spans[n-1].To = max(spans[n-1].To, span.To)
		return spans
	}
	return append(spans, span)
}

// shareCrowdedColumns replaces the spans in crowded columns by shares.
func (t *timeline) shareCrowdedColumns() {
	for i := range t.line.States {
		state := &t.line.States[i]
		var kept []Span
		for _, span := range state.Spans {
			for slot := span.From; slot < min(span.To, Slots); slot++ {
				if !t.columns[slot/columnSlots].isCrowded() {
					kept = appendSpan(kept, Span{slot, slot + 1})
				}
			}
		}
		state.Spans = kept
	}
	for i := range t.columns {
		if t.columns[i].isCrowded() {
			t.addShares(&t.columns[i])
		}
	}
}

// addShares stacks the states of a column. The time without a state stays empty.
func (t *timeline) addShares(c *timelineColumn) {
	heights := make([]float64, len(c.held))
	var total float64
	for i, held := range c.held {
		if held > 0 {
			heights[i] = max(float64(held)/float64(c.length()), minShare)
			total += heights[i]
		}
	}
	share := Share{Span: Span{t.slot(c.from), t.slot(c.to-1) + 1}}
	for i, height := range heights {
		if height > 0 {
			share.Top = share.Bottom
			share.Bottom += height / max(total, 1)
			t.line.States[i].Shares = append(t.line.States[i].Shares, share)
		}
	}
}
