package plant

import (
	"cmp"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// starting is the health of a source that has neither answered nor failed.
const starting = "no answer yet"

// warnFor is how long a warning is shown after it was last reported.
const warnFor = time.Minute

// A fault is why a source or a channel has no good value.
type fault struct {
	text  string
	since time.Time
}

// set reports whether the fault began or ended.
func (f *fault) set(text string, now time.Time) (changed bool) {
	if changed = (text == "") != (f.text == ""); changed {
		f.since = now
	}
	f.text = safetext.Printable(text, 300)
	return changed
}

// A warning is a problem that ends by itself.
type warning struct {
	fault
	last time.Time
}

// raise reports whether the warning is new.
func (w *warning) raise(text string, now time.Time) (began bool) {
	w.fault = w.current(now)
	w.last = now
	return w.set(text, now)
}

func (w *warning) current(now time.Time) fault {
	if now.Sub(w.last) > warnFor {
		return fault{}
	}
	return w.fault
}

// works reports whether the machine has the point, and it or one of its members is not failing.
func (p *point) works() bool {
	if p.own.fault.text != "" {
		return false
	}
	for _, c := range p.members {
		if c.fault.text == "" {
			return true
		}
	}
	return p.own.answered && len(p.members) == 0
}

// health returns why the source gives no values, or "" if it does.
func (b *board) health() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.up {
		return cmp.Or(b.fault.text, starting)
	}
	for i := range b.points {
		if b.points[i].works() {
			return ""
		}
	}
	first := &b.points[0]
	why := first.own.fault.text
	switch {
	case why != "":
	case len(first.members) > 0:
		why = first.members[0].fault.text
	case b.source.MQTT():
		why = "no message has had it; check topic and field, or raise trial if the device sends rarely"
	default:
		why = "no value yet"
	}
	return b.source.Points[0].Place() + ": " + why
}

func (b *board) problems() (all []link.EdgeProblem) {
	b.mu.Lock()
	defer b.mu.Unlock()
	add := func(point, place string, f fault) {
		if f.text != "" && len(all) < link.MaxProblems {
			all = append(all, link.EdgeProblem{Source: b.source.Name, Point: point, Place: place, Problem: f.text, Since: f.since.UTC()})
		}
	}
	if b.fault.text != "" {
		add("", b.place(), b.fault)
		return all
	}
	now := time.Now()
	add("", b.place(), b.warning.current(now))
	for i := range b.points {
		p := &b.points[i]
		warned := p.warning.current(now)
		if p.own.fault.text == "" && warned.text == "" && len(p.members) == 0 {
			continue
		}
		place := b.source.Points[i].Place()
		add(p.own.name, place, p.own.fault)
		add(p.own.name, place, warned)
		for _, c := range p.members {
			add(c.name, place, c.fault)
		}
	}
	return all
}

// values appends the latest value of each channel that the machine has.
func (b *board) values(all []link.EdgeValue) []link.EdgeValue {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.points {
		p := &b.points[i]
		for _, c := range append([]*channel{&p.own}, p.members...) {
			if c.at.IsZero() {
				continue
			}
			v := link.EdgeValue{Channel: b.source.Name + "." + c.name, Value: "no value", Time: c.at.UTC()}
			if c.value != nil {
				v.Value, v.Unit = plan.Format(c.value), b.source.Points[i].Unit
			}
			v.Bad = !b.up || c.fault.text != "" || p.own.fault.text != ""
			all = append(all, v)
		}
	}
	return all
}
