package payload

import (
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// A valueTemplate is the part of Jinja that Home Assistant's discovery commonly has: the
// payload or a field of it, followed by filters. The zero value is the payload itself.
type valueTemplate struct {
	unknown bool // it cannot be evaluated
	isJSON  bool
	path    []pathStep
	filters []templateFilter
}

type pathStep struct {
	name  string
	index bool // it is a number without quotes
}

type templateFilter struct {
	name   string
	digits int // of round
}

var (
	templateStart = regexp.MustCompile(`^\{\{-?\s*value(_json)?\b`)
	templateStep  = regexp.MustCompile(`^(?:\.([A-Za-z_]\w*)|\[\s*'([^'\\]*)'\s*\]|\[\s*"([^"\\]*)"\s*\]|\[(\d{1,6})\]|\.(\d{1,6}))`)
	// A default stands in for a missing value. That is not a reading, so its argument does not matter.
	templateCall = regexp.MustCompile(`^\s*\|\s*(?:(float|int|default)\b(?:\(\s*(?:default\s*=\s*)?(?:[-\w.]*|'[^']*'|"[^"]*")\s*\))?` +
		`|(round)\b(?:\(\s*(\d?)\s*\))?|(is_defined|trim|lower|upper|abs)\b(?:\(\))?)`)
	templateEnd = regexp.MustCompile(`^\s*-?\}\}$`)
)

func parseValueTemplate(text string) valueTemplate {
	text = strings.TrimSpace(text)
	if text == "" {
		return valueTemplate{}
	}
	if len(text) > maxNameSize {
		return valueTemplate{unknown: true}
	}
	next := func(pattern *regexp.Regexp) []string {
		groups := pattern.FindStringSubmatch(text)
		if groups != nil {
			text = text[len(groups[0]):]
		}
		return groups
	}
	start := next(templateStart)
	if start == nil {
		return valueTemplate{unknown: true}
	}
	t := valueTemplate{isJSON: start[1] != ""}
	for g := next(templateStep); g != nil; g = next(templateStep) {
		t.path = append(t.path, pathStep{name: strings.Join(g[1:], ""), index: g[4]+g[5] != ""})
	}
	for g := next(templateCall); g != nil; g = next(templateCall) {
		digits, _ := strconv.Atoi(g[3]) // 0 without an argument
		t.filters = append(t.filters, templateFilter{name: g[1] + g[2] + g[4], digits: digits})
	}
	if next(templateEnd) == nil || !t.isJSON && len(t.path) > 0 {
		return valueTemplate{unknown: true}
	}
	return t
}

// channel returns the name that the template's field has when the whole payload is recorded.
func (t valueTemplate) channel() string {
	name := ""
	for _, step := range t.path {
		if step.index {
			name += "[" + step.name + "]"
		} else {
			name = joinChannel(name, step.name)
		}
	}
	return name
}

// A document is a payload that is decoded at most once, however many templates read it.
type document struct {
	payload        []byte
	decoded, valid bool
	value          any
}

// evaluate returns the template's value, which is nil if the payload has none. It reports
// false if the template does not apply to the payload.
func (t valueTemplate) evaluate(doc *document) (any, bool) {
	if t.unknown {
		return nil, false
	}
	var v any
	if t.isJSON {
		if !doc.decoded {
			doc.value, doc.valid = reading.DecodeJSON(doc.payload)
			doc.decoded = true
		}
		if !doc.valid {
			return nil, false
		}
		v = t.field(doc.value)
	} else {
		v = bareText(doc.payload)
	}
	if v == nil || v == "" || v == "None" || v == "unknown" || v == "unavailable" {
		return nil, true
	}
	for _, f := range t.filters {
		var ok bool
		v, ok = f.apply(v)
		if !ok {
			return nil, false
		}
	}
	return v, true
}

func (t valueTemplate) field(v any) any {
	for _, step := range t.path {
		if !step.index {
			v = asObject(v)[step.name]
			continue
		}
		items, _ := v.([]any)
		i, _ := strconv.Atoi(step.name)
		if i >= len(items) {
			return nil
		}
		v = items[i]
	}
	return v
}

func (f templateFilter) apply(v any) (any, bool) {
	switch f.name {
	case "is_defined", "default":
		return v, true
	case "trim":
		return strings.TrimSpace(rendered(v)), true
	case "lower":
		return strings.ToLower(rendered(v)), true
	case "upper":
		return strings.ToUpper(rendered(v)), true
	}
	if _, isBool := v.(bool); isBool {
		return v, true // it is recorded as 1 or 0 anyway
	}
	n, ok := numberOf(v)
	switch f.name {
	case "int":
		if n == math.Trunc(n) && math.Abs(n) >= 1<<53 {
			return v, ok // with all its digits
		}
		n = math.Trunc(n)
	case "abs":
		n = math.Abs(n)
	case "round": // to the even digit, like Python
		n, _ = numberOf(strconv.FormatFloat(n, 'f', f.digits, 64))
	}
	return n, ok
}

// rendered returns a value as Jinja prints it.
func rendered(v any) string {
	switch v {
	case true:
		return "True"
	case false:
		return "False"
	}
	return textOf(v)
}
