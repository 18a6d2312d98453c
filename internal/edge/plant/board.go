package plant

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/clip"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

const (
	maxText   = 100 // bytes; the history's limit
	starting  = "no answer yet"
	leastRest = 250 * time.Millisecond
	mostRest  = 15 * time.Second
)

// A board runs one source, and holds its state.
type board struct {
	source plan.Source
	read   func(context.Context, plan.Report) error
	keep   Keep
	log    *slog.Logger

	mu     sync.Mutex // guards the fields below
	up     bool
	fault  fault // of the whole source
	points []point
	last   time.Time // of the last reading
}

type fault struct {
	text  string
	since time.Time
}

// set reports whether the fault began or ended.
func (f *fault) set(text string, now time.Time) (changed bool) {
	if changed = (text == "") != (f.text == ""); changed {
		f.since = now
	}
	f.text = clip.Printable(text, 300)
	return changed
}

type point struct {
	value, kept any
	at, keptAt  time.Time
	fault       fault
}

// localPort is the part of a network error that differs with each attempt.
var localPort = regexp.MustCompile(`\S+:\d+->`)

// run reads the source, and starts over after a rest when it fails.
func (b *board) run(ctx context.Context) {
	for rest := leastRest; ctx.Err() == nil; rest = min(2*rest, mostRest) {
		err := guarded(func() error { return b.read(ctx, b.report) })
		if ctx.Err() != nil {
			return
		}
		b.mu.Lock()
		if b.up {
			b.up, rest = false, leastRest
		}
		began := b.fault.set(localPort.ReplaceAllString(err.Error(), ""), time.Now())
		b.mu.Unlock()
		if began {
			b.log.Warn("a source is failing; the others are still being read", "address", b.place(), "err", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(rest):
		}
	}
}

func (b *board) place() string {
	if b.source.Modbus() {
		return fmt.Sprint(b.source.Address, " unit ", *b.source.Unit)
	}
	return b.source.Address
}

func (b *board) report(samples []plan.Sample) {
	now, fields := time.Now(), make(map[string]any, len(samples))
	var failing []plan.Sample
	b.mu.Lock()
	b.up = true
	back := b.fault.set("", now)
	for _, x := range samples {
		p, state := &b.source.Points[x.Point], &b.points[x.Point]
		if x = convert(p, x); x.Value != nil {
			state.value, state.at = x.Value, now
		}
		if state.fault.set(x.Fault, now) && x.Fault != "" {
			failing = append(failing, x)
		}
		// A driver's own heartbeat may come a little early.
		if x.Fault == "" && (moved(p, state.kept, x.Value) || now.Sub(state.keptAt) >= b.source.Heartbeat*19/20) {
			fields[p.Name], state.kept, state.keptAt = x.Value, x.Value, now
		}
	}
	at := now.Truncate(time.Millisecond)
	if len(fields) > 0 {
		if behind := b.last.Sub(at); behind >= 0 && behind < time.Second {
			at = b.last.Add(time.Millisecond) // the history holds one reading per millisecond
		}
		b.last = at
	}
	b.mu.Unlock()
	if back {
		b.log.Info("a source works again")
	}
	for _, x := range failing[:min(len(failing), 10)] {
		p := &b.source.Points[x.Point]
		b.log.Warn("a point is failing; the others are still being read", "point", p.Name, "place", p.Place(), "err", x.Fault)
	}
	if len(fields) > 0 {
		b.keep(b.source.Name, at, fields)
	}
}

func convert(p *plan.Point, x plan.Sample) plan.Sample {
	var bad string
	switch v := x.Value.(type) {
	case float64:
		x.Value, bad = p.Convert(v)
	case string:
		if x.Value = clip.Bytes(strings.ToValidUTF8(v, "?"), maxText); len(v) > maxText {
			bad = fmt.Sprintf("the text is longer than %d bytes", maxText)
		} else if cmp.Or(p.Scale, p.Min, p.Max) != nil || p.Offset != 0 {
			bad = "the value is text, not a number"
		}
	}
	x.Fault = cmp.Or(x.Fault, bad)
	return x
}

// moved reports whether a value has left the point's deadband, if it has one.
func moved(p *plan.Point, from, to any) bool {
	if p.Deadband == nil {
		return true
	}
	a, ok := from.(float64)
	if b, both := to.(float64); ok && both {
		return math.Abs(a-b) > float64(*p.Deadband)
	}
	return from != to
}

func (b *board) health() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case !b.up:
		return cmp.Or(b.fault.text, starting)
	case slices.ContainsFunc(b.points, func(p point) bool { return p.fault.text == "" }):
		return ""
	}
	return b.source.Points[0].Place() + ": " + b.points[0].fault.text
}

func (b *board) problems() (all []link.EdgeProblem) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if f := b.fault; f.text != "" {
		return []link.EdgeProblem{{Source: b.source.Name, Place: b.place(), Problem: f.text, Since: f.since.UTC()}}
	}
	for i := range b.points {
		if f, p := b.points[i].fault, &b.source.Points[i]; f.text != "" && len(all) < link.MaxProblems {
			all = append(all, link.EdgeProblem{Source: b.source.Name, Point: p.Name, Place: p.Place(), Problem: f.text, Since: f.since.UTC()})
		}
	}
	return all
}

func (b *board) values(all []link.EdgeValue) []link.EdgeValue {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, x := range b.points {
		if p := &b.source.Points[i]; x.value != nil {
			all = append(all, link.EdgeValue{Channel: b.source.Name + "." + p.Name, Value: Format(x.value), Unit: p.Unit, Time: x.at.UTC(), Bad: !b.up || x.fault.text != ""})
		}
	}
	return all
}

// Format returns a value as people read it: a meter's count has no exponent.
func Format(v any) string {
	if f, ok := v.(float64); ok {
		return strconv.FormatFloat(f, 'g', 15, 64)
	}
	return fmt.Sprint(v)
}
