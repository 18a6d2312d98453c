package plan

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
)

// maxNumber is the history's limit.
const maxNumber = 1e100

// Convert scales a raw number, and says what is wrong with the result, if anything.
// exponent is that of Sample. A whole result of up to 64 bits keeps all its digits.
func (p *Point) Convert(raw any, exponent int) (v any, fault string) {
	size, _ := Float(raw)
	if math.IsNaN(size) {
		return raw, "the value is NaN; if the machine means that it has none, add no_value: nan"
	}
	v = raw
	if !math.IsInf(size, 0) && (p.Scale != nil || p.Offset != 0 || exponent != 0) {
		v = round(p.scale(raw, exponent))
		size, _ = Float(v)
	}
	switch {
	case math.Abs(size) > maxNumber:
		return v, "the value is infinite or beyond ±1e100"
	case p.Min != nil && size < float64(*p.Min):
		return v, fmt.Sprintf("the value is below min %v", *p.Min)
	case p.Max != nil && size > float64(*p.Max):
		return v, fmt.Sprintf("the value is above max %v", *p.Max)
	}
	return v, ""
}

// LosesDigits reports whether Convert rounded a long counter to get v.
func (p *Point) LosesDigits(raw any, exponent int, v any) bool {
	_, wasFloat := raw.(float64)
	size, _ := Float(raw)
	if wasFloat || math.Abs(size) < 1e15 { // a float64 keeps 15 digits
		return false
	}
	return p.scale(raw, exponent).Cmp(decimal(v)) != 0
}

// scale returns raw × 10^exponent × scale + offset. It calculates with the decimal
// numbers that were written, so that 3 × 0.1 is 0.3.
func (p *Point) scale(raw any, exponent int) *big.Rat {
	exact := decimal(raw)
	if exponent != 0 {
		exact.Mul(exact, decimal(math.Pow10(exponent)))
	}
	if p.Scale != nil {
		exact.Mul(exact, decimal(float64(*p.Scale)))
	}
	return exact.Add(exact, decimal(float64(p.Offset)))
}

// round returns an int64 or a uint64 if one holds the number, and else the nearest float64.
func round(exact *big.Rat) any {
	switch {
	case exact.IsInt() && exact.Num().IsInt64():
		return exact.Num().Int64()
	case exact.IsInt() && exact.Num().IsUint64():
		return exact.Num().Uint64()
	}
	nearest, _ := exact.Float64()
	return nearest
}

// decimal returns the shortest decimal number that stands for a finite number.
func decimal(number any) *big.Rat {
	exact, _ := new(big.Rat).SetString(Format(number))
	return exact
}

// Float returns a value of a Sample as a float64, if it is a number.
func Float(v any) (number float64, ok bool) {
	switch v := v.(type) {
	case float64:
		return v, true
	case int64:
		return float64(v), true
	case uint64:
		return float64(v), true
	}
	return 0, false
}

// Format returns a value as people read it: with all its digits, and without an exponent
// if it has an everyday size.
func Format(v any) string {
	number, ok := v.(float64)
	if !ok {
		return fmt.Sprint(v)
	}
	if size := math.Abs(number); size != 0 && (size < 1e-9 || size >= 1e21) {
		return strconv.FormatFloat(number, 'g', -1, 64)
	}
	return strconv.FormatFloat(number, 'f', -1, 64)
}
