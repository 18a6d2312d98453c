package selector

import (
	"math"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/duration"
	"github.com/keepmq/keepmq/internal/base/errs"
)

// SeenNow is the LastSeen of a device that is online.
const SeenNow int64 = math.MaxInt64

// lastSeen reads what follows the field last_seen. A device that was never seen is neither before nor after any time.
func (p *parser) lastSeen() (predicate, error) {
	p.result.UsesLastSeen = true
	switch {
	case p.accept("not"):
		test, err := p.lastSeen()
		return negate(test), err
	case p.accept("exists"):
		return func(d *Device) bool { return d.LastSeen != 0 }, nil
	case p.accept("<", "<="):
		bound, err := p.instant()
		return func(d *Device) bool { return d.LastSeen != 0 && d.LastSeen < bound }, err
	case p.accept(">", ">="):
		bound, err := p.instant()
		return func(d *Device) bool { return d.LastSeen != 0 && d.LastSeen >= bound }, err
	}
	return nil, p.expected(`<, > or exists, as in last_seen < "30d ago"`)
}

// instant reads a time, and returns it in Unix microseconds. A duration needs its "ago",
// because last_seen > "30d" would read as "silent for more than 30 days" and mean the opposite.
func (p *parser) instant() (int64, error) {
	text := p.tokens[0].text
	for _, layout := range []string{time.DateOnly, time.RFC3339} {
		at, err := time.Parse(layout, text)
		if err == nil {
			p.next()
			return at.UnixMicro(), nil
		}
	}
	length, isRelative := strings.CutSuffix(text, " ago")
	ago, err := duration.Parse(length)
	if !isRelative || err != nil || ago < 0 {
		return 0, p.expected(`a time such as "30d ago", "2026-12-31" or "2026-12-31T08:00:00Z"`)
	}
	p.next()
	return time.Now().Add(-ago).UnixMicro(), nil
}

// ParseStanding is Parse for the condition of a group, an alarm rule or a dashboard. Those follow the changes
// of devices, so they cannot use last_seen, whose result changes with time alone.
func ParseStanding(text string) (Condition, error) {
	condition, err := Parse(text)
	if condition.UsesLastSeen {
		return Condition{}, errs.E(errs.Invalid,
			"where: last_seen is for lists, jobs, commands and rollouts; to watch for silent devices, use an alarm rule with --silent")
	}
	return condition, err
}
