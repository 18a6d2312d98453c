package mapping

import (
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/decoder"
)

// A TableSpec is a Table in a form that can be sent to another node.
type TableSpec struct {
	// Watson says that all types have standard topics, and that nothing else is below their roots.
	Watson bool
	// OwnTopics says that there are other topics beside those of Watson. Without Watson, there always are.
	OwnTopics bool `cbor:",omitempty" json:",omitempty"`
	// Standard are the types that have standard topics without Watson.
	Standard []string `cbor:",omitempty" json:",omitempty"`

	Types    map[string]*Mapping
	Decoders decoder.Spec `cbor:",omitempty"`
}

// Spec returns the table as a TableSpec, which must not be modified.
func (t *Table) Spec() TableSpec {
	if t == nil {
		return TableSpec{}
	}
	return TableSpec{
		Watson: t.standard.All, OwnTopics: t.standard.All && !t.onlyStandard, Standard: slices.Collect(t.standard.Types.All()),
		Types: t.types, Decoders: t.decoders.Spec(),
	}
}

// Table returns a table that is equal to the original.
func (s TableSpec) Table() (*Table, error) {
	if s.Watson && !s.OwnTopics {
		return Watson.WithDecoders(s.Decoders.Set()), nil
	}
	t, err := NewTable(s.Types)
	if err != nil {
		return nil, err
	}
	t.standard.All = s.Watson
	if !s.Watson {
		t.giveStandard(s.Standard)
	}
	return t.WithDecoders(s.Decoders.Set()), nil
}
