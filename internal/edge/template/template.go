// Package template fills variables into an edge configuration.
//
// A template is a configuration with ${name} in its values, and defaults under the key
// "variables". It is parsed once, to learn where each variable stands in the YAML tree.
// Rendering then only joins strings, keeps the comments, and quotes each value as its
// place demands, so that a value can never add a key or an item.
package template

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// The variables that every device has.
const (
	DeviceID   = "device.id"
	DeviceType = "device.type"
)

// A marker is a number between two private-use characters. While a template is parsed, it
// replaces a reference, because YAML does not allow ${ inside { }. In a skeleton, it
// stands for a slot. Skeletons are stored, so this form must not change.
const (
	markerStart = "\uE000"
	markerEnd   = "\uE001"
)

const (
	defaultsKey   = "variables"
	literalDollar = "$${" // stands for ${
	maxReferences = 10_000
)

var (
	markerPattern    = regexp.MustCompile(markerStart + `(\d{1,6})` + markerEnd)
	referencePattern = regexp.MustCompile(`\$\$\{|\$\{[\w. -]*\}?`)
	defaultsPattern  = regexp.MustCompile(`(?m)^` + defaultsKey + ` *:`)
)

func marker(n int) string { return markerStart + strconv.Itoa(n) + markerEnd }

// A Template is a parsed template. It is safe for concurrent use.
type Template struct {
	skeleton string
	slots    []slot
	names    []string // of the variables it uses, sorted, without the device's own
	defaults map[string]string

	// The skeleton lacks the lines of the defaults. cutFrom counts from 1.
	cutFrom, cutLines int
}

// A slot is a place that rendering fills: a whole plain scalar, or one reference within
// quotes.
type slot struct {
	style yaml.Style
	text  string // with its references
}

// Is reports whether a text has variables or defaults.
func Is(text string) bool {
	return strings.Contains(text, "${") || defaultsPattern.MatchString(text)
}

// Names returns the variables that the template uses, apart from the device's ID and type.
func (t *Template) Names() []string { return t.names }

// Skeleton returns the text that all devices share. Expand completes it.
func (t *Template) Skeleton() string { return t.skeleton }

func invalid(format string, a ...any) error {
	return errs.E(errs.Invalid, "the template is not valid: %s", safetext.Printable(fmt.Sprintf(format, a...), 400))
}

// Parse reads a template. Whether it gives a valid configuration depends on the values:
// see Check.
func Parse(text string) (*Template, error) {
	if len(text) > plan.MaxSize {
		return nil, invalid("it is larger than %d KiB; use count for rows of registers", plan.MaxSize>>10)
	}
	text = plan.Clean(text)
	if i := strings.IndexAny(text, "\r\u0085\u2028\u2029"+markerStart+markerEnd); i >= 0 {
		return nil, invalid("line %d has an unusual line break or a private-use character; remove it", strings.Count(text[:i], "\n")+1)
	}
	if strings.HasPrefix(text, "%TAG") || strings.Contains(text, "\n%TAG") { // the parser copies it into each tag
		return nil, invalid("remove the %%TAG line")
	}
	p := parser{used: map[string]bool{}, defaults: map[string]string{}}
	p.mask(text)
	if len(p.references) > maxReferences {
		return nil, invalid("it uses variables %d times, and may do so %d times", len(p.references), maxReferences)
	}
	root, err := p.decode()
	if err != nil {
		return nil, err
	}
	t := &Template{defaults: p.defaults}
	for i := 0; i < len(root.Content); i += 2 {
		if root.Content[i].Value == defaultsKey && t.cutLines == 0 {
			t.cutFrom, t.cutLines = p.extent(root, i)
			err = p.readDefaults(root, root.Content[i+1])
		} else {
			err = p.walkPair(root.Content[i], root.Content[i+1])
		}
		if err != nil {
			return nil, err
		}
	}
	t.names = slices.Sorted(maps.Keys(p.used))
	if len(t.names) > MaxVariables {
		return nil, invalid("it has %d variables, and may have %d", len(t.names), MaxVariables)
	}
	for _, name := range slices.Sorted(maps.Keys(p.defaults)) {
		if !p.used[name] {
			return nil, invalid("%s has a default, but ${%[1]s} is used nowhere; correct the name or remove it", name)
		}
	}
	t.skeleton, t.slots = p.build()
	if t.cutLines > 0 {
		lines := strings.SplitAfter(t.skeleton, "\n")
		t.skeleton = strings.Join(slices.Delete(lines, t.cutFrom-1, t.cutFrom-1+t.cutLines), "")
	}
	return t, nil
}

// A parser holds the state of Parse.
type parser struct {
	masked     string      // the text with a marker for each reference
	references []reference // by the marker's number
	spans      []span
	used       map[string]bool
	defaults   map[string]string
}

// A reference is one ${name}, and where its marker starts in the masked text.
type reference struct {
	text   string
	offset int
}

// A span is the part of the masked text that a slot replaces.
type span struct {
	start, end int
	slot       slot
}

func (p *parser) mask(text string) {
	var b strings.Builder
	end := 0
	for i, at := range referencePattern.FindAllStringIndex(text, -1) {
		b.WriteString(text[end:at[0]])
		p.references = append(p.references, reference{text[at[0]:at[1]], b.Len()})
		b.WriteString(marker(i))
		end = at[1]
	}
	p.masked = b.String() + text[end:]
}

// unmask restores the references in a part of the masked text.
func (p *parser) unmask(text string) string {
	return markerPattern.ReplaceAllStringFunc(text, func(m string) string {
		if n := markerNumber(m); n < len(p.references) {
			return p.references[n].text
		}
		return m
	})
}

func markerNumber(m string) int {
	n, _ := strconv.Atoi(m[len(markerStart) : len(m)-len(markerEnd)]) // the pattern admits only digits
	return n
}

// decode returns the top mapping of the masked text.
func (p *parser) decode() (*yaml.Node, error) {
	var document yaml.Node
	d := yaml.NewDecoder(strings.NewReader(p.masked))
	err := d.Decode(&document)
	switch {
	case errors.Is(err, io.EOF):
		return nil, invalid(`it is empty; to read no sources, write "sources: []"`)
	case err != nil:
		return nil, invalid("%s", strings.TrimPrefix(err.Error(), "yaml: "))
	case !errors.Is(d.Decode(new(yaml.Node)), io.EOF):
		return nil, invalid("it has more than one YAML document; remove the line ---")
	case len(document.Content) != 1 || document.Content[0].Kind != yaml.MappingNode:
		return nil, invalid("it must have keys with values, such as sources")
	}
	return document.Content[0], nil
}

// extent returns the lines of the i-th key of root and of its value, without the comment
// above the next key.
func (p *parser) extent(root *yaml.Node, i int) (first, count int) {
	lines := strings.SplitAfter(p.masked, "\n")
	first, last := root.Content[i].Line, len(lines)
	if i+2 < len(root.Content) {
		last = root.Content[i+2].Line - 1
	}
	for last > first && strings.HasPrefix(lines[last-1], "#") {
		last--
	}
	return first, last - first + 1
}

func (p *parser) readDefaults(root, block *yaml.Node) error {
	if root.Style&yaml.FlowStyle != 0 {
		return invalid("line %d: %s must start a line of its own, outside { }", block.Line, defaultsKey)
	}
	if block.Kind != yaml.MappingNode && block.Tag != "!!null" {
		return invalid(`line %d: %s must be names with their defaults, such as "unit: 1"`, block.Line, defaultsKey)
	}
	seen := map[string]bool{}
	for pair := range slices.Chunk(block.Content, 2) {
		name, value := p.unmask(pair[0].Value), pair[1]
		if value.Kind != yaml.ScalarNode || strings.Contains(value.Value, markerStart) {
			return invalid("line %d: the default of %.40s must be one value, without variables", value.Line, name)
		}
		if err := CheckVariable(name, value.Value); err != nil {
			return invalid("line %d: %s", value.Line, errs.Message(err))
		}
		if seen[name] {
			return invalid("line %d: %s has two defaults", value.Line, name)
		}
		seen[name] = true
		if value.Tag != "!!null" {
			p.defaults[name] = value.Value
		}
	}
	return nil
}

func (p *parser) walkPair(key, value *yaml.Node) error {
	if key.Kind != yaml.ScalarNode || strings.Contains(key.Value, markerStart) {
		return invalid("line %d: a key must be written out; variables stand only in values", key.Line)
	}
	return p.walk(value)
}

// walk finds the references below n. It does not follow aliases.
func (p *parser) walk(n *yaml.Node) error {
	switch n.Kind {
	case yaml.ScalarNode:
		return p.scalar(n)
	case yaml.MappingNode:
		for pair := range slices.Chunk(n.Content, 2) {
			if err := p.walkPair(pair[0], pair[1]); err != nil {
				return err
			}
		}
	default:
		for _, item := range n.Content {
			if err := p.walk(item); err != nil {
				return err
			}
		}
	}
	return nil
}

// scalar adds the spans of one value.
func (p *parser) scalar(n *yaml.Node) error {
	style := n.Style &^ yaml.TaggedStyle
	for i, at := range markerPattern.FindAllStringIndex(n.Value, -1) {
		number := markerNumber(n.Value[at[0]:at[1]])
		if number >= len(p.references) || n.Value[at[0]:at[1]] != marker(number) {
			return invalid("line %d has a private-use character; remove it", n.Line)
		}
		r := p.references[number]
		if err := p.use(r.text, n.Line); err != nil {
			return err
		}
		next := span{r.offset, r.offset + at[1] - at[0], slot{style, r.text}}
		if style != yaml.SingleQuotedStyle && style != yaml.DoubleQuotedStyle {
			if i > 0 {
				continue // the first span has the whole scalar
			}
			next.start = r.offset - at[0]
			next.end = next.start + len(n.Value)
			next.slot.text = p.unmask(n.Value)
			if style != 0 || next.start < 0 || !strings.HasPrefix(p.masked[next.start:], n.Value) {
				return invalid("line %d: a value with a variable must be on one line", n.Line)
			}
		}
		if len(p.spans) > 0 && next.start < p.spans[len(p.spans)-1].end { // a marker written as an escape
			return invalid("line %d has a private-use character; remove it", n.Line)
		}
		p.spans = append(p.spans, next)
	}
	return nil
}

// use checks a reference, and notes its variable.
func (p *parser) use(text string, line int) error {
	name := nameIn(text)
	if text == literalDollar {
		return nil
	}
	own := name == DeviceID || name == DeviceType
	if !strings.HasSuffix(text, "}") || !own && !namePattern.MatchString(name) {
		return invalid("line %d: %.50q is no variable; write ${name}, ${%s} or ${%s}, or $${ for the characters ${", line, text, DeviceID, DeviceType)
	}
	if !own {
		p.used[name] = true
	}
	return nil
}

func nameIn(reference string) string { return strings.Trim(reference, "${} ") }

// build returns the text with a marker for each span. Equal slots share a number.
func (p *parser) build() (skeleton string, slots []slot) {
	var b strings.Builder
	numbers := map[slot]int{}
	end := 0
	for _, s := range p.spans {
		n, known := numbers[s.slot]
		if !known {
			n = len(slots)
			numbers[s.slot] = n
			slots = append(slots, s.slot)
		}
		b.WriteString(p.unmask(p.masked[end:s.start]))
		b.WriteString(marker(n))
		end = s.end
	}
	return b.String() + p.unmask(p.masked[end:]), slots
}
