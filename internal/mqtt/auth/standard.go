package auth

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// standardRoots are the first levels of the standard topics.
var standardRoots = [...]string{"iot-2", "iotdevice-1", "iotdm-1", "$keepmq"}

// IsStandardRoot reports whether standard topics can have this first level.
func IsStandardRoot(level string) bool { return slices.Contains(standardRoots[:], level) }

// StandardTopics are the topics whose meaning KeepMQ defines, such as iot-2/type/TYPE/id/ID/evt/EVENT/fmt/FORMAT.
// All others are the organisation's own topics. The zero value has none.
type StandardTopics struct {
	All   bool        `cbor:",omitempty"` // everything below the standard roots
	Types nameset.Set // otherwise, everything below ROOT/type/TYPE/ for these types
}

// Empty reports whether there are no standard topics.
func (t StandardTopics) Empty() bool { return !t.All && t.Types.Len() == 0 }

// HasType reports whether a device type has standard topics.
func (t StandardTopics) HasType(typ string) bool { return t.All || t.Types.Has(typ) }

// Has reports whether a topic is a standard one, or whether all that a filter matches are.
func (t StandardTopics) Has(s string) bool {
	root, rest, _ := strings.Cut(s, "/")
	if !IsStandardRoot(root) {
		return false
	}
	if t.All {
		return true
	}
	rest, hasType := strings.CutPrefix(rest, "type/")
	typ, _, _ := strings.Cut(rest, "/")
	return hasType && t.Types.Has(typ)
}

// MayOverlap reports whether a filter can match a standard topic. It errs towards true.
func (t StandardTopics) MayOverlap(f topic.Filter) bool {
	root, _, _ := strings.Cut(f.String(), "/")
	return !t.Empty() && (root == "+" || root == "#" || IsStandardRoot(root))
}

// Filters returns filters that together match the standard topics.
func (t StandardTopics) Filters() []topic.Filter {
	var all []topic.Filter
	for _, root := range standardRoots {
		if t.All {
			all = append(all, topic.MustFilters(root+"/", "#")...)
		}
		for typ := range t.Types.All() {
			all = append(all, topic.MustFilters(root+"/type/"+typ+"/", "#")...)
		}
	}
	return all
}

// StandardRights divide a grant in two. On the standard topics, a client may publish and receive only what these Rules,
// Spec.Common and Spec.PerDevice allow. Spec.Rules decide about all other topics. A subscription needs the consent of either part.
//
// For example, an MQTT user with the rule "allow #" may use every topic of the organisation's own, but can
// neither send the events of a device on iot-2/ nor read its commands there.
type StandardRights struct {
	Topics StandardTopics
	Rules  []Rule `cbor:",omitempty"`
}

func sameStandardRights(a, b *StandardRights) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Topics.All == b.Topics.All && a.Topics.Types.Same(b.Topics.Types) && slices.Equal(a.Rules, b.Rules)
}

// ownTopics is the part of a divided grant for the organisation's own topics.
type ownTopics struct {
	except  StandardTopics
	rules   *ruleSets
	guarded []topic.Filter
}

// onOwnTopic reports whether the grant is divided, and its part for the organisation's own topics decides about s.
func (g *Grant) onOwnTopic(s string) bool { return g.beside != nil && !g.beside.except.Has(s) }

// RetainsOn is Retain for one topic. On the standard topics, only the server sets retained messages.
func (g *Grant) RetainsOn(n topic.Name) bool {
	return g.retain && (g.beside == nil || g.onOwnTopic(n.String()))
}

// isPlanted reports whether a client with topic rules has published on what is now a standard topic. It could do
// that before the type existed, and so leave a retained command for a future device.
func (g *Grant) isPlanted(from Principal, n topic.Name) bool {
	if from.Kind != User && from.Kind != External {
		return false
	}
	return (g.own != nil || g.beside != nil) && !g.onOwnTopic(n.String())
}
