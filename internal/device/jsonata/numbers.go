package jsonata

import (
	"encoding/json"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

func mapNumber(do func(float64) float64) native {
	return given(func(_ *run, a arguments) any { return finite(do(a.number(0, 0))) })
}

// aggregate makes a function of an array that yields nothing for an empty one.
func aggregate(do func(*run, []any) any) native {
	return func(r *run, a arguments) any {
		if l := elements(a[0]); len(l) > 0 {
			return do(r, l)
		}
		return nothing
	}
}

func sum(r *run, l []any) any {
	var v any = 0.0
	for _, x := range l {
		v = r.calculate("+", v, x)
	}
	return v
}

func absolute(r *run, a arguments) any {
	if r.order(a[0], 0.0) > 0 {
		return a[0]
	}
	return r.calculate("-", 0.0, a[0])
}

func isDigit(c rune) bool { return '0' <= c && c <= '9' }

var (
	decimalText = regexp.MustCompile(`^-?[0-9]+(\.[0-9]+)?([Ee][-+]?[0-9]+)?$`)
	radixText   = regexp.MustCompile(`^0([xX][0-9a-fA-F]+|[oO][0-7]+|[bB][01]+)$`)
)

func toNumber(r *run, a arguments) any {
	switch v := a[0].(type) {
	case bool:
		if v {
			return 1.0
		}
		return 0.0
	case string:
		if f, err := strconv.ParseFloat(v, 64); err == nil && decimalText.MatchString(v) {
			if n, err := Number(json.Number(v)); r.exact && err == nil && isLong(n) {
				return fromRational(r.rational(n)) // without leading zeros
			}
			return r.convert(f)
		}
		if len(v) <= maxPicture && radixText.MatchString(v) {
			n, _ := new(big.Int).SetString(v, 0)
			if r.exact {
				return fromRational(new(big.Rat).SetInt(n))
			}
			f, _ := n.Float64()
			return finite(f)
		}
		panic(fail("$number: %.40q is not a number", v))
	}
	return a[0]
}

// round rounds half to even. It shifts in decimal, so that 4.525 is a tie.
func round(v float64, digits int) float64 {
	return shift(math.RoundToEven(shift(v, digits)), -digits)
}

// shift moves the decimal point of v.
func shift(v float64, by int) float64 {
	mantissa, exponent := scientific(v)
	v, _ = strconv.ParseFloat(mantissa+"e"+strconv.Itoa(exponent+by), 64) // infinite if out of range
	return finite(v)
}

func scientific(v float64) (mantissa string, exponent int) {
	mantissa, e, _ := strings.Cut(strconv.FormatFloat(v, 'e', -1, 64), "e")
	exponent, _ = strconv.Atoi(e)
	return mantissa, exponent
}

func formatBase(r *run, a arguments) any {
	radix := math.RoundToEven(a.number(1, 10))
	if radix < 2 || radix > 36 {
		panic(fail("$formatBase: the radix must be 2 to 36"))
	}
	if isLong(a[0]) {
		return r.keep(r.rational(a[0]).Num().Text(int(radix)))
	}
	n, _ := big.NewFloat(math.RoundToEven(a.number(0, 0))).Int(nil)
	return r.keep(n.Text(int(radix)))
}
