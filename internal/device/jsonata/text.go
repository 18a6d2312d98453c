package jsonata

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"
)

// text casts v to a string: arrays and objects as JSON, indented if pretty.
func (r *run) text(v any, pretty bool) string {
	switch v := v.(type) {
	case Nothing, *function:
		return ""
	case string:
		return v
	}
	w := jsonWriter{r: r, pretty: pretty}
	w.value(v, 0)
	return w.out.String()
}

type jsonWriter struct {
	r      *run
	out    strings.Builder
	pretty bool
}

func (w *jsonWriter) put(s string) { w.r.put(&w.out, s) }

func (w *jsonWriter) value(v any, depth int) {
	w.r.step(1)
	switch x := v.(type) {
	case nil, Nothing:
		w.put("null")
	case bool:
		w.put(strconv.FormatBool(x))
	case float64:
		w.put(numeralOf(w.r.convert(x)))
	case json.Number:
		w.put(string(x))
	case *function:
		w.put(`""`)
	case string:
		var b strings.Builder
		e := json.NewEncoder(&b)
		e.SetEscapeHTML(false)
		_ = e.Encode(x) // a string always encodes
		w.put(strings.TrimSuffix(b.String(), "\n"))
	case []any, row:
		w.put("[")
		for i, element := range elements(v) {
			w.member(i, depth+1)
			w.value(element, depth+1)
		}
		w.close("]", len(elements(v)), depth)
	default:
		w.put("{")
		n := 0
		for name, field := range w.r.entries(v) {
			w.member(n, depth+1)
			w.value(name, 0)
			if w.put(":"); w.pretty {
				w.put(" ")
			}
			w.value(field, depth+1)
			n++
		}
		w.close("}", n, depth)
	}
}

// member writes what comes before member i of an array or object.
func (w *jsonWriter) member(i, depth int) {
	if i > 0 {
		w.put(",")
	}
	if w.pretty {
		w.put("\n" + strings.Repeat("  ", depth))
	}
}

func (w *jsonWriter) close(bracket string, members, depth int) {
	if members > 0 {
		w.member(0, depth)
	}
	w.put(bracket)
}

// numeralOf writes a number as JavaScript does, a fraction with 15 digits at most: what
// is 0.3 for people is not 0.30000000000000004.
func numeralOf(f float64) string {
	if f != math.Trunc(f) {
		if short, err := strconv.ParseFloat(strconv.FormatFloat(f, 'g', 15, 64), 64); err == nil {
			f = short
		}
	}
	if f == 0 {
		return "0" // not -0
	}
	b, err := json.Marshal(f)
	if err != nil {
		return "null"
	}
	return string(b)
}
