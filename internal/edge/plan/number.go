package plan

import (
	"math"
	"math/big"
	"regexp"
	"strconv"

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

// scaled returns raw × scale + offset. It calculates with the decimal numbers that were
// written, and rounds once, so that 3 × 0.1 is 0.3 and a long counter keeps its digits.
func (p *Point) scaled(raw float64) float64 {
	if p.Scale == nil && p.Offset == 0 || math.IsNaN(raw) || math.IsInf(raw, 0) {
		return raw
	}
	exact := decimal(raw)
	if p.Scale != nil {
		exact.Mul(exact, decimal(float64(*p.Scale)))
	}
	exact.Add(exact, decimal(float64(p.Offset)))
	v, _ := exact.Float64()
	return v
}

// decimal returns the shortest decimal number that stands for a finite v.
func decimal(v float64) *big.Rat {
	exact, _ := new(big.Rat).SetString(strconv.FormatFloat(v, 'g', -1, 64))
	return exact
}
