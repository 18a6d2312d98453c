package ca

import (
	"math/big"
	"strings"
	"time"
)

// A ListVersion says where a revocation list stands among those of its CA. The zero value is an unknown version.
type ListVersion struct {
	Number *big.Int // the CRL number (RFC 5280, 5.2.3); nil if the list has none, as in version 1
	Issued time.Time
}

// ParseListVersion reads what String has written. Any other text is the unknown version.
func ParseListVersion(text string) ListVersion {
	when, digits, _ := strings.Cut(text, ", number ")
	issued, err := time.Parse(time.RFC3339, when)
	if err != nil {
		return ListVersion{}
	}
	number, _ := new(big.Int).SetString(digits, 10) // nil without digits
	return ListVersion{Number: number, Issued: issued}
}

// IsKnown reports whether v is not the zero value.
func (v ListVersion) IsKnown() bool { return !v.Issued.IsZero() }

// String returns v as it is stored and shown.
func (v ListVersion) String() string {
	if !v.IsKnown() {
		return ""
	}
	text := v.Issued.UTC().Format(time.RFC3339)
	if v.Number != nil {
		text += ", number " + v.Number.String()
	}
	return text
}

// Compare is negative if v is older than other, and positive if it is newer. The numbers decide, and then the times.
// The unknown version is older than all others.
func (v ListVersion) Compare(other ListVersion) int {
	if v.Number != nil && other.Number != nil && v.Number.Cmp(other.Number) != 0 {
		return v.Number.Cmp(other.Number)
	}
	return v.Issued.Compare(other.Issued)
}
