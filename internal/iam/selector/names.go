package selector

import "slices"

// EmptyValue is the Field of a Name that is missing, as in region = "" or id like "*". That always counts as Negated.
const EmptyValue = "empty"

// A Name is something that a condition expects to exist, and that may be misspelt.
type Name struct {
	Field string // type, gateway, id, metadata or EmptyValue
	Text  string // the value that the field is compared with; for metadata the key, as a condition writes it
	// Negated says that it is under an odd number of negations, so that a misspelling chooses more devices.
	Negated bool

	path []string // into the metadata
}

// LastKey returns the innermost key of a Name in the metadata.
func (n Name) LastKey() string { return n.path[len(n.path)-1] }

// IsKeyOf reports whether a device has a value at a Name in the metadata.
func (n Name) IsKeyOf(d *Device) bool { return exists(field{name: n.Field, path: n.path})(d) }

// Names returns the types, gateways, ids and keys of the metadata that the condition compares.
// It leaves out a key that the condition also tests with exists.
func (c Condition) Names() []Name {
	return slices.DeleteFunc(slices.Clone(c.names), func(n Name) bool {
		return n.Field == "metadata" && slices.Contains(c.optionalKeys, n.Text)
	})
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
		return other.Field == n.Field && other.Text == n.Text && other.Negated == n.Negated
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
