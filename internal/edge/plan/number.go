package plan

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// A Number is a decimal number, or a whole one with 0x. YAML would read -040 as octal.
type Number float64

var leadingZero = regexp.MustCompile(`^[-+]?0[0-9_]+$`)

// UnmarshalYAML implements yaml.Unmarshaler.
func (x *Number) UnmarshalYAML(n *yaml.Node) error {
	if !leadingZero.MatchString(n.Value) {
		return n.Decode((*float64)(x))
	}
	asFloat := yaml.Node{Kind: yaml.ScalarNode, Value: n.Value + ".0", Line: n.Line}
	return asFloat.Decode((*float64)(x))
}

// An Int is a whole number, decimal or with 0x. Manuals pad addresses with zeros,
// which YAML would read as octal.
type Int int

// UnmarshalYAML implements yaml.Unmarshaler.
func (i *Int) UnmarshalYAML(n *yaml.Node) error {
	v, err := parseInt(n.Value, 32)
	if err != nil {
		return mistakeAt(n, "%.20q must be a whole number", n.Value)
	}
	*i = Int(v)
	return nil
}

// parseInt reads a decimal number, or one with 0x, of the given size in bits.
func parseInt(text string, size int) (int64, error) {
	if digits, isHex := strings.CutPrefix(strings.ToLower(text), "0x"); isHex {
		return strconv.ParseInt(digits, 16, size)
	}
	return strconv.ParseInt(text, 10, size)
}

// mistakeAt returns an error after which the decoder goes on to find more.
func mistakeAt(n *yaml.Node, format string, a ...any) error {
	message := fmt.Sprintf("line %d: %s", n.Line, fmt.Sprintf(format, a...))
	return &yaml.TypeError{Errors: []string{message}}
}
