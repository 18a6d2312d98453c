package template

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// Limits of variables.
const (
	MaxVariables = 100 // of a template, and of a device
	maxValue     = 300 // characters
)

var (
	namePattern = regexp.MustCompile(`^[A-Za-z_]\w{0,39}$`)
	// plainPattern matches a text that is one scalar anywhere in YAML, also inside { } and [ ].
	plainPattern = regexp.MustCompile(`^[-+.]?\w[\w.+-]*$`)
	linePattern  = regexp.MustCompile(`(: |\| )line \d+`)
)

// CheckVariable checks the name and the value of a variable.
func CheckVariable(name, value string) error {
	if !namePattern.MatchString(name) {
		return errs.E(errs.Invalid, "%.50q is no name for a variable; use up to 40 letters a-z, digits and _, and start with a letter", name)
	}
	hidden := strings.ContainsFunc(value, func(c rune) bool { return !unicode.IsGraphic(c) })
	if hidden || !utf8.ValidString(value) || utf8.RuneCountInString(value) > maxValue {
		return errs.E(errs.Invalid, "the value of %s must be one line of at most %d visible characters", name, maxValue)
	}
	return nil
}

// A Device is the input for rendering a template. Its values have passed CheckVariable.
type Device struct {
	Type, ID string
	Values   map[string]string
}

func (t *Template) value(d Device, name string) (string, bool) {
	switch name {
	case DeviceID:
		return d.ID, true
	case DeviceType:
		return d.Type, true
	}
	if v, ok := d.Values[name]; ok {
		return v, true
	}
	v, ok := t.defaults[name]
	return v, ok
}

// Missing returns the variables that have neither a default nor a value for a device.
func (t *Template) Missing(d Device) (names []string) {
	for _, name := range t.names {
		if _, ok := t.value(d, name); !ok {
			names = append(names, name)
		}
	}
	return names
}

// Fill returns the YAML that stands in each slot of the skeleton for a device. It is cheap.
func (t *Template) Fill(d Device) ([]string, error) {
	if missing := t.Missing(d); len(missing) > 0 {
		return nil, errs.E(errs.Invalid, "it has no value for %s", strings.Join(missing, ", "))
	}
	if err := t.checkCase(d); err != nil {
		return nil, err
	}
	fills := make([]string, len(t.slots))
	size := 0
	for i, s := range t.slots {
		text := referencePattern.ReplaceAllStringFunc(s.text, func(reference string) string {
			if reference == literalDollar {
				return "${"
			}
			v, _ := t.value(d, nameIn(reference))
			return v
		})
		fills[i] = quote(text, s.style)
		size += len(fills[i])
		if size > plan.MaxSize {
			return nil, errs.E(errs.Invalid, "its values make the configuration larger than %d KiB", plan.MaxSize>>10)
		}
	}
	return fills, nil
}

// checkCase refuses a device that would get the default of "unit" although it has a value
// for "Unit". That easily happens with the column titles of a spreadsheet.
func (t *Template) checkCase(d Device) error {
	for _, name := range t.names {
		if _, has := d.Values[name]; has {
			continue
		}
		for _, other := range slices.Sorted(maps.Keys(d.Values)) {
			if strings.EqualFold(other, name) && !slices.Contains(t.names, other) {
				return errs.E(errs.Invalid, "it has the variable %s, and the template uses %s; spell them alike", other, name)
			}
		}
	}
	return nil
}

// quote writes text for a slot. Numbers stay without quotes, so that they can be numbers.
func quote(text string, style yaml.Style) string {
	quoted := strconv.Quote(text) // YAML has all of Go's escapes
	switch {
	case style == yaml.SingleQuotedStyle:
		return strings.ReplaceAll(text, "'", "''")
	case style == yaml.DoubleQuotedStyle:
		return quoted[1 : len(quoted)-1]
	case plainPattern.MatchString(text) && !strings.EqualFold(text, "null"):
		return text
	}
	return quoted
}

// Expand returns the configuration that a skeleton and the result of Fill make. Stored
// versions depend on it, so its result must never change.
func Expand(skeleton string, fills []string) string {
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(skeleton, markerStart)
		b.WriteString(before)
		if !found {
			return b.String()
		}
		digits, after, _ := strings.Cut(rest, markerEnd)
		n, err := strconv.Atoi(digits)
		if err == nil && n >= 0 && n < len(fills) {
			b.WriteString(fills[n])
		}
		skeleton = after
	}
}

// Check returns the configuration for the result of Fill, and its mistakes. They name the
// lines of the template. It costs as much as plan.Parse.
func (t *Template) Check(fills []string) (string, error) {
	text := Expand(t.skeleton, fills)
	_, err := plan.Parse(text)
	if err == nil {
		return text, nil
	}
	message := linePattern.ReplaceAllStringFunc(errs.Message(err), func(place string) string {
		before, digits, _ := strings.Cut(place, "line ")
		line, _ := strconv.Atoi(digits)
		if line >= t.cutFrom {
			line += t.cutLines
		}
		return before + "line " + strconv.Itoa(line)
	})
	return text, errs.E(errs.Invalid, "%s", message)
}

// Render is Fill and Check.
func (t *Template) Render(d Device) (string, error) {
	fills, err := t.Fill(d)
	if err != nil {
		return "", err
	}
	return t.Check(fills)
}
