package topic

// MarshalBinary returns the name's bytes.
func (n Name) MarshalBinary() ([]byte, error) { return []byte(n.s), nil }

// UnmarshalBinary is ParseName, except that no bytes give the zero Name.
func (n *Name) UnmarshalBinary(b []byte) (err error) {
	*n = (Name{})
	if len(b) > 0 {
		*n, err = ParseName(string(b))
	}
	return err
}

// MarshalBinary returns the filter's bytes.
func (f Filter) MarshalBinary() ([]byte, error) { return []byte(f.s), nil }

// UnmarshalBinary is ParseFilter, except that no bytes give the zero Filter.
func (f *Filter) UnmarshalBinary(b []byte) (err error) {
	*f = (Filter{})
	if len(b) > 0 {
		*f, err = ParseFilter(string(b))
	}
	return err
}
