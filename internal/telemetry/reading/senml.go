package reading

import (
	"cmp"
	"encoding/json"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
)

// cborLabels has the fields of a SenML record (RFC 8428) by their keys in CBOR.
var cborLabels = map[string]string{
	"-1": "bver", "-2": "bn", "-3": "bt", "-4": "bu", "-5": "bv", "-6": "bs",
	"0": "n", "1": "u", "2": "v", "3": "vs", "4": "vb", "5": "s", "6": "t", "7": "ut", "8": "vd",
}

var (
	senMLValues = []string{"v", "vs", "vb", "vd", "vlo"} // vlo is LwM2M's link to an object
	senMLTexts  = []string{"bn", "n", "bu", "u", "l", "ct", "bct"}
	senMLOthers = []string{"bt", "t", "bv", "bs", "s", "ut", "bver"} // all are numbers
)

// relativeTimes is the smallest SenML time that counts seconds from 1970. Smaller times count from now.
const relativeTimes = 1 << 28

// maxSenMLDigits bounds a number that is kept as it is written. A base is read again for each record.
const maxSenMLDigits = 40

// A senMLRecord has the fields of one record by their names in JSON.
type senMLRecord map[string]any

// senMLRecords returns the records of a list if it is a SenML pack. A pack has a name for every value, and only
// SenML's fields, unless a base field proves that it is SenML. labels translates keys, and may be nil.
func senMLRecords(list []any, labels map[string]string) (records []senMLRecord, ok bool) {
	named, hasBase, extended := false, false, false
	for _, item := range list {
		r, valid := newSenMLRecord(item, labels)
		if !valid {
			return nil, false
		}
		hasBase = hasBase || r["bn"] != nil || r["bt"] != nil || r["bu"] != nil || r["bver"] != nil
		extended = extended || len(r) < len(item.(map[string]any))
		named = named || r["bn"] != nil
		if r.hasValue() {
			if !named && r["n"] == nil {
				return nil, false
			}
			ok = true
		}
		records = append(records, r)
	}
	return records, ok && (hasBase || !extended)
}

func newSenMLRecord(item any, labels map[string]string) (senMLRecord, bool) {
	fields, ok := item.(map[string]any)
	if !ok {
		return nil, false
	}
	r := senMLRecord{}
	for key, v := range fields {
		if label, ok := labels[key]; ok {
			key = label
		}
		_, isText := v.(string)
		known := slices.Contains(senMLValues, key) || isText && slices.Contains(senMLTexts, key) || isNumber(v) && slices.Contains(senMLOthers, key)
		if !known && (slices.Contains(senMLTexts, key) || slices.Contains(senMLOthers, key) || strings.HasSuffix(key, "_")) {
			return nil, false
		}
		if !known {
			continue // an extension that need not be understood (RFC 8428, 4.4)
		}
		if digits, _ := v.(json.Number); len(digits) > maxSenMLDigits {
			v = floatOf(v)
		}
		r[key] = v
	}
	return r, true
}

func (r senMLRecord) hasValue() bool {
	return r["s"] != nil || slices.ContainsFunc(senMLValues, func(field string) bool { return r[field] != nil })
}

func (r senMLRecord) text(field string) string {
	s, _ := r[field].(string)
	return s
}

// addSenML adds the records of a pack. A base field holds until a later record replaces it.
func (e *Event) addSenML(records []senMLRecord) {
	base := senMLRecord{}
	for _, r := range records {
		for _, field := range [...]string{"bn", "bt", "bu", "bv", "bs"} {
			if r[field] != nil {
				base[field] = r[field]
			}
		}
		if !r.hasValue() {
			continue
		}
		name := r.channel(base)
		at := e.senMLTime(addNumbers(base["bt"], r["t"]))
		for _, field := range senMLValues {
			switch v := r[field]; {
			case v == nil:
			case field == "vd":
				e.add(name, opaque{}, at)
			case field == "vs" && r.text(field) != "":
				e.add(name, verbatim(r.text(field)), at)
			case field == "v" && isNumber(v):
				first := len(e.Values)
				number, unit := e.inExpectedUnit(name, addNumbers(base["bv"], v), r.unit(base))
				e.add(name, number, at)
				if m := e.meanings.Of(name); m == nil || !m.Scales() { // a scaled number is no longer in that unit
					e.setUnit(e.Values[first:], unit)
				}
			default:
				e.add(name, v, at)
			}
		}
		if r["s"] != nil {
			e.add(name+".sum", addNumbers(base["bs"], r["s"]), at)
		}
	}
}

// unit returns the record's unit as people write it.
func (r senMLRecord) unit(base senMLRecord) string {
	unit := cmp.Or(r.text("u"), base.text("bu"))
	if unit == "Cel" {
		return "°C"
	}
	return unit
}

// channel returns the record's name. Records without their own name may differ only in
// their units, as in the RFC's example of a humidity with a position.
func (r senMLRecord) channel(base senMLRecord) string {
	shorten := func(s string) string { return s[:min(len(s), MaxName+1)] } // still too long, but cheap to repeat
	name := shorten(base.text("bn")) + r.text("n")
	if r.text("n") != "" {
		return name
	}
	unit := r.text("u")
	if unit == "" {
		unit = shorten(base.text("bu"))
	}
	if unit == "" {
		return name
	}
	return name + "[" + unit + "]"
}

// senMLTime returns the time of a record, or the zero time for now.
func (e *Event) senMLTime(v any) time.Time {
	seconds := floatOf(v)
	if seconds == 0 {
		return time.Time{}
	}
	var t time.Time
	if seconds < relativeTimes {
		t = e.arrived.Add(time.Duration(math.Round(max(seconds, -1e9) * 1e9)))
	} else {
		t, _ = epochTime(v)
	}
	return e.plausible("t", t, math.NaN())
}

func isNumber(v any) bool {
	switch v.(type) {
	case float64, json.Number:
		return true
	}
	return false
}

// floatOf returns a number, or 0 for anything else.
func floatOf(v any) float64 {
	if text, ok := v.(json.Number); ok {
		n, _ := text.Float64() // a number that is too large becomes infinite
		return n
	}
	n, _ := v.(float64)
	return n
}

// addNumbers returns the sum of two numbers, of which each may be nil. It adds them as the
// decimals that they were written as, so that 0.1 and 0.2 make 0.3.
func addNumbers(a, b any) any {
	if a == nil {
		return b
	}
	if b == nil {
		return a
	}
	x, y := decimalOf(a), decimalOf(b)
	if x == nil || y == nil {
		return floatOf(a) + floatOf(b)
	}
	digits, _ := x.Add(x, y).FloatPrec()
	return json.Number(x.FloatString(digits))
}

// decimalOf returns a number exactly, or nil if it is not of an everyday size.
func decimalOf(v any) *big.Rat {
	text, isText := v.(json.Number)
	n := floatOf(v)
	if size := math.Abs(n); math.IsNaN(n) || size < 1e-20 || size > 1e20 {
		return nil
	}
	if !isText {
		text = json.Number(strconv.FormatFloat(n, 'f', -1, 64))
	}
	exact, _ := new(big.Rat).SetString(string(text))
	return exact
}
