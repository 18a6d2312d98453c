package jsonata

import (
	"encoding/json"
	"math"
	"math/big"
	"strings"
)

// JSONata computes with float64, which rounds serial numbers and 64-bit counters. In an expression
// from CompileExact, an integer of 2^53 or more is a json.Number instead. It keeps its digits, or the evaluation fails.

// firstLong is the least integer that shares its float64 with another.
const firstLong = 1 << 53

var errRounds = fail("this would round an integer of more than 15 digits; make it a text with $string(), or divide it first")

// Number returns the value that a number in JSON has in an exact expression.
func Number(text json.Number) (any, error) {
	f, err := text.Float64()
	if err != nil || math.Abs(f) < firstLong || strings.ContainsAny(string(text), ".eE") {
		return f, err
	}
	return text, nil
}

func isLong(v any) bool {
	_, long := v.(json.Number)
	return long
}

// rational converts a float64 or a json.Number to a big.Rat.
func (r *run) rational(v any) *big.Rat {
	r.step(10)
	if f, ok := v.(float64); ok {
		return new(big.Rat).SetFloat64(f)
	}
	n, _ := new(big.Rat).SetString(string(v.(json.Number))) // Number has parsed it
	return n
}

// fromRational rounds a fraction as JSONata always does, unless that would reach its whole digits.
func fromRational(n *big.Rat) any {
	f, _ := n.Float64()
	switch {
	case math.Abs(finite(f)) < firstLong:
		return f
	case n.IsInt():
		return json.Number(n.Num().String())
	}
	panic(errRounds)
}

func isShortInteger(v any) bool {
	f, ok := v.(float64)
	return ok && f == math.Trunc(f) && math.Abs(f) < firstLong
}

// calculate does arithmetic, exactly if an operand or the result is a long integer.
func (r *run) calculate(operator string, left, right any) any {
	result := calculate(operator, approximate(left), approximate(right)) // which also refuses what has no result
	f, ok := result.(float64)
	if !ok || !r.exact {
		return result
	}
	overflows := math.Abs(f) >= firstLong && isShortInteger(left) && isShortInteger(right)
	if !overflows && !isLong(left) && !isLong(right) {
		if r.inputs != nil && (operator == "+" || operator == "-") {
			return decimalSum(f, left.(float64), right.(float64))
		}
		return result
	}
	a, b := r.rational(left), r.rational(right)
	switch operator {
	case "+":
		a.Add(a, b)
	case "-":
		a.Sub(a, b)
	case "*":
		a.Mul(a, b)
	case "/":
		a.Quo(a, b)
	default:
		if !a.IsInt() || !b.IsInt() {
			panic(errRounds)
		}
		a.SetInt(new(big.Int).Rem(a.Num(), b.Num()))
	}
	return fromRational(a)
}

// approximate returns the float64 of a long integer, and any other value as it is.
func approximate(v any) any {
	if n, ok := v.(json.Number); ok {
		f, _ := n.Float64() // Number has parsed it
		return f
	}
	return v
}

// comparesExactly reports whether two values are numbers, of which one or both are long integers.
func comparesExactly(a, b any) bool {
	return (isLong(a) || isLong(b)) && typeOf(a) == typeOf(b)
}

// keepsLong wraps a function that rounds to a whole number or to decimals, so that it leaves a long integer unchanged.
func keepsLong(do native) native {
	return func(r *run, a arguments) any {
		if isLong(a[0]) && a.number(1, 0) >= 0 {
			return a[0]
		}
		return do(r, a)
	}
}

// refusesLong wraps a function that reads an integer digit by digit into a float64, so that it fails for a long integer.
func refusesLong(do native) native {
	return func(r *run, a arguments) any {
		v := do(r, a)
		if f, ok := v.(float64); ok && r.exact && math.Abs(f) >= firstLong {
			panic(errRounds)
		}
		return v
	}
}
