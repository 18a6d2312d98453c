package document

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Equal reports whether the reported JSON value have matches the desired value want. An empty text stands for no value.
func Equal(want, have string) bool {
	if want == have || want == "" || have == "" {
		return want == have
	}
	return equal(decode(want), decode(have))
}

// decode returns a valid JSON value, with its numbers as json.Number.
func decode(text string) (v any) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	_ = decoder.Decode(&v) // Parse has checked it
	return v
}

func equal(want, have any) bool {
	switch want := want.(type) {
	case json.Number:
		have, ok := have.(json.Number)
		return ok && (decimalOf(want) == decimalOf(have) || isFloat32Of(want, have))
	case []any:
		have, ok := have.([]any)
		return ok && slices.EqualFunc(want, have, equal)
	case map[string]any:
		have, ok := have.(map[string]any)
		return ok && maps.EqualFunc(want, have, equal)
	default:
		return want == have
	}
}

// isFloat32Of reports whether have is what a device prints after it has stored want in a 32-bit float.
// For 21.7 that is 21.700000762939453, or that number rounded to enough digits to identify the float, such as 21.700001.
//
// Both must have a fraction. Whole numbers are counters, ids and timestamps, whose neighbours share one float above 2^24.
func isFloat32Of(want, have json.Number) bool {
	printed := decimalOf(have)
	if decimalOf(want).isWhole() || printed.isWhole() {
		return false
	}
	stored, err := strconv.ParseFloat(string(want), 32)
	if err != nil {
		return false
	}
	readBack, err := strconv.ParseFloat(string(have), 32)
	if err != nil || readBack != stored {
		return false
	}
	rounded := strconv.FormatFloat(stored, 'e', len(printed.digits)-1, 64)
	return decimalOf(json.Number(rounded)) == printed
}

// A decimal is digits × 10^exponent. Its digits neither begin nor end with 0, so that equal numbers
// have equal decimals.
type decimal struct {
	negative bool
	digits   string
	exponent int
}

func (d decimal) isWhole() bool { return d.exponent >= 0 }

func decimalOf(n json.Number) decimal {
	mantissa, power, _ := strings.Cut(strings.ToLower(string(n)), "e")
	mantissa, negative := strings.CutPrefix(mantissa, "-")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	significant := strings.TrimRight(digits, "0")
	if significant == "" {
		return decimal{}
	}
	exponent, _ := strconv.Atoi(power) // 0 without one; Parse has checked its size
	return decimal{negative, significant, exponent - len(fraction) + len(digits) - len(significant)}
}
