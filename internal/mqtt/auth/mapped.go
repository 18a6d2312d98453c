package auth

import (
	"errors"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A Direction says who publishes on the topics of a Template.
type Direction byte

// The directions. They are sent between nodes: never renumber them.
const (
	Ignored    Direction = iota // the template takes its topics away from the later ones of its type
	FromDevice                  // events, presence and metadata
	ToDevice                    // commands and desired state
	Answer                      // replies to commands, and reported state
)

// A Template is a template of a type's mapping, with as much as a grant needs to find a topic's device. The first that applies decides.
type Template struct {
	Filter    topic.Filter
	Except    []string `cbor:",omitempty"` // first levels to which it does not apply
	Direction Direction
	// Types are those of which the device may be. The first one has the template.
	Types []string
	// Levels, from 0, name the device. With Rest, the last of them goes on to the end of the topic.
	Levels     []int `cbor:",omitempty"`
	Rest       bool  `cbor:",omitempty"`
	ConvertIDs bool  `cbor:",omitempty"` // see DeviceID
}

func sameTemplate(a, b Template) bool {
	return a.Filter == b.Filter && a.Direction == b.Direction && a.Rest == b.Rest && a.ConvertIDs == b.ConvertIDs &&
		slices.Equal(a.Except, b.Except) && slices.Equal(a.Types, b.Types) && slices.Equal(a.Levels, b.Levels)
}

// A MappedTopic is what templates say of one topic. In the zero value, the topic belongs to no device.
type MappedTopic struct {
	Types     []string
	ID        string
	Direction Direction
}

// MapTopic returns the device that a topic belongs to.
func MapTopic(templates []Template, n topic.Name) MappedTopic {
	root, _, _ := strings.Cut(n.String(), "/")
	ignoredBy := ""
	for _, t := range templates {
		if t.Types[0] == ignoredBy || !t.Filter.Match(n) || slices.Contains(t.Except, root) {
			continue
		}
		if t.Direction == Ignored {
			ignoredBy = t.Types[0]
			continue
		}
		id, valid := DeviceID(t.deviceName(n), t.ConvertIDs)
		if !valid {
			return MappedTopic{}
		}
		return MappedTopic{Types: t.Types, ID: id, Direction: t.Direction}
	}
	return MappedTopic{}
}

// deviceName returns the levels that name the device in a topic that the template matches.
func (t Template) deviceName(n topic.Name) string {
	if len(t.Levels) == 0 {
		return ""
	}
	count := t.Levels[len(t.Levels)-1] + 1
	if !t.Rest {
		count++
	}
	levels := strings.SplitN(n.String(), "/", count)
	var name []string
	for _, at := range t.Levels {
		name = append(name, levels[at])
	}
	return strings.Join(name, "/")
}

// In reports whether the topic's device is in a set of TYPE:ID.
func (m MappedTopic) In(has func(string) bool) bool {
	return slices.ContainsFunc(m.Types, func(typ string) bool { return has(typ + ":" + m.ID) })
}

// MappedRights let a client receive the messages of some devices on the topics of their types' mappings.
type MappedRights struct {
	Events   bool `cbor:",omitempty"` // what the devices send
	Commands bool `cbor:",omitempty"` // what is sent to them, and what they answer
}

func (r MappedRights) covers(d Direction) bool {
	return d == FromDevice && r.Events || (d == ToDevice || d == Answer) && r.Commands
}

// receivesMapped reports whether the grant has a topic because of the device that it belongs to.
func (g *Grant) receivesMapped(n topic.Name) bool {
	m := MapTopic(g.templates, n)
	if g.allMapped.covers(m.Direction) {
		return true
	}
	return slices.ContainsFunc(g.perDevice, func(d DeviceRules) bool { return d.Mapped.covers(m.Direction) && m.In(d.Devices.Has) })
}

// Barred are the devices for which a client may not act, although its rules allow their topics: it can neither
// publish what they would send, nor receive what is sent to them.
type Barred struct {
	Devices nameset.Set // as TYPE:ID
	Types   []string    `cbor:",omitempty"` // all of whose devices are barred
}

// Empty reports whether no device is barred.
func (b *Barred) Empty() bool { return b == nil || b.Devices.Len()+len(b.Types) == 0 }

// Has reports whether a device, named TYPE:ID, is barred.
func (b *Barred) Has(name string) bool {
	typ, _, _ := strings.Cut(name, ":")
	return b != nil && (b.Devices.Has(name) || slices.Contains(b.Types, typ))
}

func sameBarred(a, b *Barred) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Devices.Same(b.Devices) && slices.Equal(a.Types, b.Types)
}

// ErrBarred is the cause when a message is refused because of its device. Its sender may speak for many
// other devices, and must not lose its connection.
var ErrBarred = errors.New("barred device")

const whyBarred = "the device of this topic is disabled or locked out"

// bars reports whether an action on a topic would be that of a barred device.
func (g *Grant) bars(a Action, n topic.Name) bool {
	if g.barred == nil {
		return false
	}
	m := MapTopic(g.templates, n)
	actsAsDevice := a == Publish && (m.Direction == FromDevice || m.Direction == Answer) || a == Receive && m.Direction == ToDevice
	if !actsAsDevice {
		return false
	}
	// Among types that share topics, a grant cannot tell a device's type. The recorder does.
	allTypes := !slices.ContainsFunc(m.Types, func(typ string) bool { return !slices.Contains(g.barred.Types, typ) })
	return allTypes || m.In(g.barred.Devices.Has)
}

// mayBar reports whether bars can hold for a message that a subscription to f delivers.
func (g *Grant) mayBar(f topic.Filter) bool {
	return g.barred != nil && slices.ContainsFunc(g.templates, func(t Template) bool { return t.Direction == ToDevice && t.Filter.Overlaps(f) })
}

func errBarred(n topic.Name) error {
	return errs.Wrap(errs.Denied, ErrBarred, "not allowed to use topic "+topic.Clip(n.String())+": "+whyBarred)
}

// mappedRules writes out the rights that receivesMapped gives, as far as a device's topics follow from its ID.
func (g *Grant) mappedRules() []Rule {
	var rules []Rule
	for _, t := range g.templates {
		if g.allMapped.covers(t.Direction) {
			rules = append(rules, Rule{Action: Receive, Filter: t.Filter})
			continue
		}
		for _, d := range g.perDevice {
			if d.Mapped.covers(t.Direction) {
				rules = append(rules, t.receiveRules(d.Devices)...)
			}
		}
	}
	return rules
}

func (t Template) receiveRules(devices nameset.Union) []Rule {
	var rules []Rule
	for name := range devices.All() {
		typ, id, _ := strings.Cut(name, ":")
		parts := strings.SplitN(id, ".", len(t.Levels))
		if !slices.Contains(t.Types, typ) || len(parts) != len(t.Levels) {
			continue
		}
		levels := strings.Split(t.Filter.String(), "/")
		for i, at := range t.Levels {
			levels[at] = parts[i]
		}
		if f, err := topic.ParseFilter(strings.Join(levels, "/")); err == nil {
			rules = append(rules, Rule{Action: Receive, Filter: f})
		}
	}
	return rules
}
