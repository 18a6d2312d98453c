package mapping

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// Watson is the table of an organisation that has standard topics only.
var Watson = &Table{standard: auth.StandardTopics{All: true}, onlyStandard: true}

// Standard returns the organisation's standard topics, such as iot-2/type/TYPE/id/DEVICE/evt/EVENT/fmt/FORMAT.
// They name their type, and no template applies to them.
func (t *Table) Standard() auth.StandardTopics {
	if t == nil {
		return auth.StandardTopics{}
	}
	return t.standard
}

// OnlyStandard reports whether the organisation has no topics of its own.
func (t *Table) OnlyStandard() bool { return t != nil && t.onlyStandard }

// IsStandard reports whether a topic is a standard one.
func (t *Table) IsStandard(name topic.Name) bool { return t.Standard().Has(name.String()) }

// UsesStandard reports whether the devices of a type get their commands and desired state on standard topics.
// Those of a type with a mapping get them where that says, but may still send standard events.
func (t *Table) UsesStandard(typ string) bool { return t.Of(typ) == nil && t.Standard().HasType(typ) }

// giveStandard gives types the standard topics, unless a template has claimed some of them.
func (t *Table) giveStandard(types []string) {
	claims := slices.DeleteFunc(slices.Clone(t.entries), func(e entry) bool { return !e.isBelowStandardRoot() })
	free := slices.DeleteFunc(slices.Clone(types), func(typ string) bool {
		own := topic.MustFilters("+/type/"+typ+"/", "#")[0]
		return slices.ContainsFunc(claims, func(e entry) bool { return e.filter.Overlaps(own) })
	})
	t.standard.Types = nameset.Of(free...)
}

func (t template) isBelowStandardRoot() bool {
	root, fixed := t.root()
	return fixed && auth.IsStandardRoot(root) && t.role != Ignore
}

// checkStandard refuses a template that could never apply, because all its topics are standard ones.
func (t *Table) checkStandard(e entry) error {
	if !t.standard.All || !e.isBelowStandardRoot() {
		return nil
	}
	return errs.E(errs.Invalid, "%s: %s is among the standard topics, which every type has without a template; leave it out", e.role, safetext.Quote(e.text))
}

// standardEvents returns the filter of the standard events of a type or, with "+", of all types.
func (t *Table) standardEvents(typ string) []string {
	if typ == "+" && !t.Standard().Empty() || t.Standard().HasType(typ) {
		return []string{"iot-2/type/" + typ + "/id/+/evt/+/fmt/+"}
	}
	return nil
}

// StandardEventFilters returns the filters to subscribe to for all standard events.
func (t *Table) StandardEventFilters() []string { return t.standardEvents("+") }

// matchStandard reads iot-2/type/TYPE/id/DEVICE/evt/EVENT/fmt/FORMAT.
func matchStandard(name string) (Match, bool) {
	var l [9]string
	more := true
	for i := range l {
		if !more {
			return Match{}, false
		}
		l[i], name, more = strings.Cut(name, "/")
	}
	if more || l[0] != "iot-2" || l[5] != "evt" {
		return Match{}, false
	}
	return Match{Type: l[2], Role: Events, Device: l[4], Name: l[6], Format: l[8]}, true
}

// IsStandard reports whether the match is that of a standard event. Only those state their format.
func (m Match) IsStandard() bool { return m.Format != "" }
