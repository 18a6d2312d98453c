package plant

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

const (
	// maxChannelName is the history's limit, in bytes.
	maxChannelName = 200
	// unitEvery is how often a unit is sent again, for a history that was off or deleted.
	unitEvery = time.Hour
)

// A channel is the state of one series of values: of a point, or of one of its members.
type channel struct {
	name     string // within the source
	answered bool   // the machine has it, whether or not it has a value
	fault    fault

	value   any       // the latest one, also if it was not recorded; nil if there is none
	at      time.Time // of value
	numeric bool      // the last value that there was is a number

	kept   any       // the latest recorded value; nil after a gap
	keptAt time.Time // when it is recorded
	given  time.Time // the time that the machine gave for it, if it did
	unitAt time.Time // when the unit was last sent
}

// convert turns a raw value into the one to record, which may be none.
func (c *channel) convert(p *plan.Point, x plan.Sample) plan.Sample {
	if x.Value == nil {
		return x
	}
	raw := x.Value
	text, isText := raw.(string)
	_, isNumber := plan.Float(raw)
	var fault string
	switch {
	case p.IsMarker(raw):
		x.Value = nil
	case isText && text == "" && (c.numeric || p.Numeric()):
		x.Value = nil // a sensor that has no number
	case isText:
		x.Value, fault = checkText(p, text)
	case isNumber:
		x.Value, fault = p.Convert(raw, x.Exponent)
		if fault == "" && p.LosesDigits(raw, x.Exponent, x.Value) {
			x.Warning = "the scaled value is rounded to 16 digits; without scale and offset it keeps all"
		}
	}
	if x.Fault == "" {
		x.Fault = fault
	}
	if p.States != nil && x.Value != nil && x.Fault == "" {
		x.Value = p.States.Name(x.Value)
	}
	if x.Value != raw {
		x.Spelling = ""
	}
	return x
}

func checkText(p *plan.Point, text string) (shown, fault string) {
	text = strings.ToValidUTF8(text, "?")
	shown = safetext.Bytes(text, plan.MaxText)
	switch {
	case len(text) > plan.MaxText:
		return shown, fmt.Sprintf("the text is longer than %d bytes", plan.MaxText)
	case p.Numeric():
		return shown, "the value is text, not a number"
	}
	return shown, ""
}

// show makes a sample the channel's latest value, unless it is late. After a sample that has only a
// fault, the last value is still shown.
func (c *channel) show(x plan.Sample, now time.Time) {
	late := !x.Time.IsZero() && x.Time.Before(c.keptAt) && !x.Time.Equal(c.given)
	if late || x.Value == nil && x.Fault != "" {
		return
	}
	c.value, c.at = x.Value, cmp.Or(x.Time, now)
	_, isNumber := plan.Float(x.Value)
	c.numeric = isNumber || c.numeric && x.Value == nil
}

// record decides whether a good value goes into the history, and at what time.
func (c *channel) record(p *plan.Point, heartbeat time.Duration, x plan.Sample, now time.Time) (f Field, ok bool) {
	f = Field{Value: x.Value, Spelling: x.Spelling, Time: c.timeOf(x, now)}
	late := !x.Time.IsZero() && f.Time.Before(c.keptAt)
	repeated := !x.Time.IsZero() && x.Time.Equal(c.given) && x.Value == c.kept
	// A driver's own heartbeat may come a little early.
	due := f.Time.Sub(c.keptAt).Abs() >= heartbeat*19/20
	if repeated || !late && !due && !moved(p, c.kept, x.Value) {
		return f, false
	}
	if !late {
		c.kept, c.keptAt, c.given = x.Value, f.Time, x.Time
	}
	if p.Unit != "" && now.Sub(c.unitAt) >= unitEvery {
		f.Unit, c.unitAt = p.Unit, now
	}
	return f, true
}

// timeOf returns the time of a sample. Values with the same time get distinct times, because the
// history keeps a value only once for each time, and so would lose the last of 1, 0 and 1.
func (c *channel) timeOf(x plan.Sample, now time.Time) time.Time {
	if !x.Time.IsZero() {
		if x.Time.Equal(c.given) {
			return c.keptAt.Add(time.Nanosecond)
		}
		return x.Time
	}
	at := now.Truncate(time.Millisecond)
	if behind := c.keptAt.Sub(at); behind >= 0 && behind < time.Second {
		return c.keptAt.Add(time.Microsecond)
	}
	return at
}

// moved reports whether a value has left the point's deadband, if it has one.
func moved(p *plan.Point, from, to any) bool {
	if p.Deadband == nil {
		return true
	}
	a, wasNumber := plan.Float(from)
	b, isNumber := plan.Float(to)
	if wasNumber && isNumber && *p.Deadband > 0 {
		return math.Abs(a-b) > float64(*p.Deadband)
	}
	return plan.Format(from) != plan.Format(to) || wasNumber != isNumber
}

// channelNames are the channels of a configuration. Those of arrays, structures and
// wildcards are known only when their values arrive.
type channelNames struct {
	mu    sync.Mutex // guards taken
	taken map[string]bool
}

// claim reserves a name. If it cannot, it says why.
func (n *channelNames) claim(name string) (refusal string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case len(name) > maxChannelName || !safetext.IsLine(name, maxChannelName):
		return fmt.Sprintf("a member is left out, because a channel's name must be one line of at most %d bytes", maxChannelName)
	case n.taken[name]:
		return fmt.Sprintf("the member %s is left out, because another point has that channel; rename one of them", name)
	case len(n.taken) >= plan.MaxPoints:
		return fmt.Sprintf("members are left out, because a configuration may have %d channels; read fewer", plan.MaxPoints)
	}
	n.taken[name] = true
	return ""
}
