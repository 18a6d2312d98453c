package selector

import (
	"slices"
	"strings"
)

// EmptyValue is the Field of a Name that is missing, as in region = "" or id like "*". That always counts as Negated.
const EmptyValue = "empty"

// A Name is something that a condition expects to exist, and that may be misspelt.
type Name struct {
	Field string // type, gateway, id, metadata or EmptyValue; for a pattern, any field
	Text  string // the value that the field is compared with; for metadata the key, as a condition writes it
	// Pattern is what follows like, or "". Text is then the field, as a condition writes it.
	Pattern string
	// Negated says that it is under an odd number of negations, so that a misspelling chooses more devices.
	Negated bool

	path []string // into the metadata or the info
}

// LastKey returns the innermost key of a Name in the metadata.
func (n Name) LastKey() string { return n.path[len(n.path)-1] }

// IsOf reports whether a device has a value that matches a pattern, or any value at a Name in the metadata.
func (n Name) IsOf(d *Device) bool {
	f := field{name: n.Field, path: n.path}
	if n.Pattern == "" {
		return exists(f)(d)
	}
	return like(f, n.Pattern)(d)
}

// Names returns the types, gateways, ids, keys of the metadata and patterns that the condition compares.
// It leaves out the key and the patterns of a field that the condition also tests with exists.
func (c Condition) Names() []Name {
	return slices.DeleteFunc(slices.Clone(c.names), func(n Name) bool {
		return (n.Field == "metadata" || n.Pattern != "") && slices.Contains(c.optionalKeys, n.Text)
	})
}

// notePattern records a pattern for types, or one that would choose every device if it were misspelt.
// Other patterns may match nothing, since devices come and go.
func (p *parser) notePattern(f field, pattern string) {
	text := strings.ReplaceAll(pattern, "*", "")
	p.noteKey(f, text)
	if text != "" && (p.negated || f.name == "type") {
		p.note(Name{Field: f.name, Text: f.key(), Pattern: pattern, Negated: p.negated, path: f.path})
	}
}

// noteName records the name in a test whether a field equals a value.
func (p *parser) noteName(f field, value string) {
	p.noteKey(f, value)
	if value != "" && slices.Contains([]string{"type", "gateway", "id"}, f.name) {
		p.note(Name{Field: f.name, Text: value, Negated: p.negated})
	}
}

// noteKey records the names that any comparison may contain: a key of the metadata, and an empty value.
func (p *parser) noteKey(f field, value string) {
	if f.name == "metadata" {
		p.note(Name{Field: f.name, Text: f.key(), Negated: p.negated, path: f.path})
	}
	if value == "" {
		p.note(Name{Field: EmptyValue, Negated: true})
	}
}

func (p *parser) note(n Name) {
	same := func(other Name) bool {
		return other.Field == n.Field && other.Text == n.Text && other.Pattern == n.Pattern && other.Negated == n.Negated
	}
	if !slices.ContainsFunc(p.result.names, same) {
		p.result.names = append(p.result.names, n)
	}
}

// negating reads a part of a condition, and returns its opposite.
func (p *parser) negating(read func() (predicate, error)) (predicate, error) {
	p.negated = !p.negated
	test, err := read()
	p.negated = !p.negated
	return negate(test), err
}
