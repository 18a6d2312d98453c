package mapping

// A TableSpec is a Table in a form that can be sent to another node.
type TableSpec struct {
	Watson bool
	Types  map[string]*Mapping
}

// Spec returns the table as a TableSpec, which must not be modified.
func (t *Table) Spec() TableSpec { return TableSpec{Watson: t.watson, Types: t.types} }

// Table returns a table that is equal to the original.
func (s TableSpec) Table() (*Table, error) {
	if s.Watson {
		return Watson, nil
	}
	return NewTable(s.Types)
}
