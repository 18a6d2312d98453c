package mapping

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Types share their topics if they have the same ones, and all but one of them have a condition. A topic then names only
// the device's ID, which is in at most one of those types. The table has their templates once, under the first type, so
// that is the type of a Match. Whoever needs the device's real type looks it up in the registry.

const (
	// TagPrefix begins each entry of Mapping.Adopt.
	TagPrefix = "tags."

	maxAdopted = 10
)

// WithTopicsOf returns other, with the settings of m in which types that share topics may differ.
func (m Mapping) WithTopicsOf(other Mapping) Mapping {
	other.Where, other.Adopt, other.Register = m.Where, m.Adopt, m.Register
	other.OfflineAfter, other.TimeField = m.OfflineAfter, m.TimeField
	return other
}

// HasTopicsOf reports whether two mappings differ at most in the settings that WithTopicsOf keeps.
func (m Mapping) HasTopicsOf(other Mapping) bool { return m.topicsKey() == other.topicsKey() }

func (m Mapping) topicsKey() string {
	text, _ := json.Marshal(Mapping{}.WithTopicsOf(m)) // texts and numbers always marshal
	return string(text)
}

// checkSharing leaves the syntax of the condition to the registry.
func (m Mapping) checkSharing() (mistakes []error) {
	invalid := func(format string, a ...any) { mistakes = append(mistakes, errs.E(errs.Invalid, format, a...)) }
	if m.Where != "" && m.Preset == "" {
		invalid("where: only the topics of a preset can be shared; give each type templates of its own")
	}
	if m.Where != "" && (m.State != "" || m.AWSShadow) {
		invalid("where: types that share their topics cannot have topics for desired state")
	}
	if preset, _ := PresetNamed(m.Preset); len(m.Adopt) > 0 && !preset.Tags {
		invalid("adopt: only the messages of the preset chirpstack have tags")
	}
	if len(m.Adopt) > maxAdopted {
		invalid("adopt: give at most %d tags, not %d", maxAdopted, len(m.Adopt))
		return mistakes
	}
	for _, path := range m.Adopt {
		if name, isTag := strings.CutPrefix(path, TagPrefix); !isTag || auth.CheckName("", name) != nil {
			invalid("adopt: %s is no tag; write it as in tags.site", safetext.Quote(safetext.Chars(path, 50)))
		}
	}
	return mistakes
}

// findSharing returns the result of Sharing for each type that has a condition, or shares its topics with one.
func (t *Table) findSharing() map[string][]string {
	mapped := t.Mapped()
	byTopics := map[string][]string{}
	for _, typ := range mapped {
		if m := t.types[typ]; m.Where != "" {
			byTopics[m.topicsKey()] = append(byTopics[m.topicsKey()], typ)
		}
	}
	sharing := map[string][]string{}
	for key, types := range byTopics {
		// A second type without a condition stays apart, so that Check finds the overlap.
		i := slices.IndexFunc(mapped, func(typ string) bool { return t.types[typ].Where == "" && t.types[typ].topicsKey() == key })
		if i >= 0 {
			types = slices.Insert(types, 0, mapped[i])
		}
		for _, typ := range types {
			sharing[typ] = types
		}
	}
	return sharing
}

// Sharing returns the types whose devices may appear on the templates of typ, which is one of them. The one without a
// condition is first, and the others are sorted. Do not modify them.
func (t *Table) Sharing(typ string) []string {
	if t.Shares(typ) {
		return t.sharing[typ]
	}
	return []string{typ}
}

// Shares reports whether a type has a condition, or shares its topics with one that has.
func (t *Table) Shares(typ string) bool { return t != nil && t.sharing[typ] != nil }

// AnyShares reports whether Shares holds for any type.
func (t *Table) AnyShares() bool { return t != nil && len(t.sharing) > 0 }

// First returns the first type of Sharing, which a Match names.
func (t *Table) First(typ string) string {
	if t.Shares(typ) {
		return t.sharing[typ][0]
	}
	return typ
}

// Adopted returns the tags that a type's new devices take as metadata: its own, and those of the type without a condition.
func (t *Table) Adopted(typ string) []string {
	adopted := t.Of(typ).Adopt
	if first := t.Of(t.First(typ)); first.Where == "" && first != t.Of(typ) {
		return slices.Concat(first.Adopt, adopted)
	}
	return adopted
}

// overlapRemedy says what to do about templates of two types that overlap.
func (t *Table) overlapRemedy(typ, other string) string {
	if t.PresetOf(typ) == "" || t.PresetOf(typ) != t.PresetOf(other) {
		return "make one of them more specific"
	}
	return "make one of them more specific, or share the topics by a condition with --from " + other + " --where"
}
