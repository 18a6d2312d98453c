package inventory

import (
	"strings"

	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A selection is one caller's filter, ready to be applied to summaries. It is for one query.
type selection struct {
	Filter
	caller    auth.Principal
	terms     []string
	within    devices.Matcher // the caller's reach, the group, and the condition unless the field condition applies it
	condition *summaryCondition
	alarmed   devices.Matcher // the devices whose alarms the caller may see
}

// matches applies the filter, except for its State.
func (s *selection) matches(x *index, d *summary) bool {
	switch {
	case s.Type != "" && d.typ.Value() != s.Type,
		s.Gateway != "" && d.gateway.Value() != records.SplitName(s.Gateway),
		s.Disabled != nil && d.disabled != *s.Disabled,
		s.Prefix != "" && !strings.HasPrefix(d.id(), s.Prefix),
		!d.contains(s.terms):
		return false
	}
	return isWithin(s.within, d) && (s.condition == nil || s.condition.matches(x, d))
}

func isWithin(m devices.Matcher, d *summary) bool {
	return len(m.Within) == 0 || m.Has(d.name().String())
}

func (s *selection) alarmsOf(d *summary) int {
	if d.alarms == 0 || !isWithin(s.alarmed, d) {
		return 0
	}
	return int(d.alarms)
}

// A tally counts devices.
type tally struct {
	byState [len(stateNames)]int32
	inAlarm int32
}

// scan counts the devices of one block that match if the state is ignored, and calls found for each that also matches the state.
func (s *selection) scan(x *index, block int, found func(position)) tally {
	var t tally
	b := x.blocks[block]
	if !b.grams.mayContain(s.terms) {
		return t
	}
	for i := range b.devices {
		d := &b.devices[i]
		if !s.matches(x, d) {
			continue
		}
		l := x.link(d)
		state := l.state()
		t.byState[state]++
		inAlarm := s.alarmsOf(d) > 0
		if inAlarm {
			t.inAlarm++
		}
		if s.State == "" || s.State == stateNames[state] || s.State == InAlarm && inAlarm {
			found(position{block, i})
		}
	}
	return t
}

func (c *Counts) add(t tally) {
	c.Online += int(t.byState[online])
	c.Offline += int(t.byState[offline])
	c.Refused += int(t.byState[refused])
	c.Disabled += int(t.byState[disabled])
	c.Total = c.Online + c.Offline + c.Refused + c.Disabled
	c.InAlarm += int(t.inAlarm)
}
