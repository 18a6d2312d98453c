package twin

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/regexcost"
)

// maxWeight is how many schemas a schema may be made of, each counted as often as it is
// referred to: a value is compared with all of them.
const maxWeight = 2000

// maxNesting is how deep the JSON of a schema may be. Checking it takes quadratic memory.
const maxNesting = 200

// What a compiled schema takes, in bytes, at most.
const (
	bytesPerByte = 50   // of its text
	bytesPerPart = 1000 // of its weight
)

// A schema is the form of an event or of a state, which is an object.
type schema struct {
	document map[string]any
	form     *jsonschema.Schema
	weight   int // of how many parts it is made
	size     int // estimated bytes of memory

	mu       sync.Mutex // guards patterns, which form charges while it validates
	patterns patternMeter
}

// parseSchema reads a JSON Schema. It may refer to its own parts and to nothing outside.
// The result has no form, so it cannot check values.
func parseSchema(text string) (*schema, error) {
	if len(text) > maxSchema {
		return nil, errs.E(errs.Invalid, "a schema must have at most %d bytes, has %d", maxSchema, len(text))
	}
	s := new(schema)
	if err := json.Unmarshal([]byte(text), &s.document); err != nil || s.document == nil {
		return nil, errs.Wrap(errs.Invalid, err, "a schema must be a JSON object")
	}
	if t, ok := s.document["type"]; ok && t != "object" {
		return nil, errs.E(errs.Invalid, "the schema must describe an object")
	}
	if _, depth := measure(s.document); depth > maxNesting {
		return nil, errs.E(errs.Invalid, "the schema is nested more than %d deep", maxNesting)
	}
	delete(s.document, "id")
	delete(s.document, "$id")
	w := weigher{document: s.document, known: map[string]int{}}
	weight, err := w.weigh(s.document)
	if err != nil {
		return nil, errs.Wrap(errs.Invalid, err, "the schema is not allowed: "+err.Error())
	}
	s.weight = weight
	return s, nil
}

// compile reads a JSON Schema that can check values.
func compile(text string) (*schema, error) {
	s, err := parseSchema(text)
	if err != nil {
		return nil, err
	}
	// What is required is missing until an event has brought it.
	form := map[string]any{}
	for k, v := range s.document {
		if k != "required" {
			form[k] = v
		}
	}
	const place = "urn:schema"
	c := jsonschema.NewCompiler()
	c.DefaultDraft(jsonschema.Draft4)
	c.UseLoader(nowhere{})
	c.UseRegexpEngine(s.patterns.compile)
	if err = c.AddResource(place, form); err == nil {
		s.form, err = c.Compile(place)
	}
	if s.patterns.err != nil {
		err = s.patterns.err
	}
	if err != nil {
		return nil, errs.Wrap(errs.Invalid, err, "the schema is invalid: "+brief(err))
	}
	s.size = len(text)*bytesPerByte + s.weight*bytesPerPart + s.patterns.parts*regexcost.BytesPerPart
	return s, nil
}

// nowhere has no schemas: nothing is fetched or read for a stranger.
type nowhere struct{}

func (nowhere) Load(string) (any, error) {
	return nil, errors.New("a schema must not refer to another document")
}

// brief is the first thing that is wrong, in a line.
func brief(err error) string {
	var v *jsonschema.ValidationError
	for errors.As(err, &v) && len(v.Causes) > 0 {
		err = v.Causes[0]
	}
	lines := strings.Split(strings.TrimSpace(err.Error()), "\n")
	text := strings.TrimPrefix(strings.TrimSpace(lines[len(lines)-1]), "- ")
	return strings.ToValidUTF8(text[:min(len(text), 200)], "")
}

// fits refuses a value that has another form, or that would take too long to check.
func (s *schema) fits(v map[string]any) error {
	// Events meet a stricter limit. This one is for defaults, and for states that were kept
	// under an earlier schema.
	if n, _ := measure(v); n*s.weight > 4*maxFits {
		return errTooManyValues
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.patterns.reset()
	defer s.patterns.reset() // drops what "format": "regex" has compiled
	err := s.form.Validate(v)
	if s.patterns.err != nil {
		return s.patterns.err
	}
	if err != nil {
		return errors.New(brief(err))
	}
	return nil
}

// initial is a state of which nothing is known yet: what is required and has a default.
func (s *schema) initial() map[string]any {
	state := map[string]any{}
	required, _ := s.document["required"].([]any)
	properties, _ := s.document["properties"].(map[string]any)
	for name, p := range properties {
		if p, ok := p.(map[string]any); ok && slices.Contains(required, any(name)) {
			if v, ok := p["default"]; ok {
				state[name] = v
			}
		}
	}
	return state
}

// has reports whether there can be a value at a path of names. Only a schema that
// lists its properties, and no others by another word, knows that there cannot.
func (s *schema) has(names []string) bool {
	at := s.document
	for _, name := range names {
		properties, ok := at["properties"].(map[string]any)
		if !ok {
			return true
		}
		for _, word := range []string{"$ref", "allOf", "anyOf", "oneOf", "patternProperties"} {
			if at[word] != nil {
				return true
			}
		}
		if additional, ok := at["additionalProperties"]; ok && additional != false {
			return true
		}
		if at, ok = properties[name].(map[string]any); !ok {
			return properties[name] != nil
		}
	}
	return true
}

// A weigher counts what a value is compared with. A schema that refers to itself, or
// twice to what refers twice to another and so on, is small to write and never ends.
type weigher struct {
	document map[string]any
	known    map[string]int // by reference; -1: it is being weighed
}

// within are the words of a schema that have schemas in them: one, a list or, under any
// names, several. Definitions count where they are referred to.
var within = strings.Fields(`properties patternProperties dependencies dependentSchemas allOf anyOf oneOf not if then else items prefixItems
	additionalItems additionalProperties contains propertyNames unevaluatedItems unevaluatedProperties contentSchema`)

// anchors are words that change what a reference means.
var anchors = strings.Fields(`id $id $anchor $dynamicRef $dynamicAnchor $recursiveRef $recursiveAnchor`)

func (w *weigher) weigh(v map[string]any) (n int, err error) {
	n = 1
	var all []any
	for k, x := range v {
		if k == "dependencies" || k == "dependentRequired" {
			n += listed(x)
		}
		switch {
		case k == "$ref":
			text, _ := x.(string)
			more, err := w.follow(text)
			if err != nil {
				return 0, err
			}
			n += more
		case slices.Contains(anchors, k):
			return 0, fmt.Errorf("%q is not supported here", k)
		case k == "enum" || k == "required":
			l, _ := x.([]any)
			n += len(l)
		case slices.Contains(within, k):
			if l, ok := x.([]any); ok {
				all = append(all, l...)
				continue
			}
			m, _ := x.(map[string]any)
			if slices.Contains(within[:4], k) {
				for _, x := range m {
					all = append(all, x)
				}
				continue
			}
			all = append(all, m)
		}
	}
	for _, x := range all {
		m, _ := x.(map[string]any)
		more, err := w.weigh(m)
		if err != nil {
			return 0, err
		}
		if n += more; n > maxWeight {
			break
		}
	}
	if n > maxWeight {
		return 0, fmt.Errorf("it is made of more than %d parts", maxWeight)
	}
	return n, nil
}

// listed counts the names in the lists of an object such as {"a": ["b", "c"]}.
func listed(v any) (n int) {
	lists, _ := v.(map[string]any)
	for _, x := range lists {
		names, _ := x.([]any)
		n += len(names)
	}
	return n
}

// follow weighs what a reference means.
func (w *weigher) follow(ref string) (int, error) {
	if n, ok := w.known[ref]; n < 0 {
		return 0, errors.New("it contains itself")
	} else if ok {
		return n, nil
	}
	pointer, err := url.PathUnescape(strings.TrimPrefix(ref, "#"))
	if err != nil || !strings.HasPrefix(ref, "#") || pointer != "" && pointer[0] != '/' {
		return 0, fmt.Errorf("$ref must be #/ and a place in it, not %.100q", ref)
	}
	var at any = w.document
	for name := range strings.SplitSeq(strings.TrimPrefix(pointer, "/"), "/") {
		if pointer == "" {
			break
		}
		switch x := at.(type) {
		case map[string]any:
			at = x[strings.NewReplacer("~1", "/", "~0", "~").Replace(name)]
		case []any:
			i, err := strconv.Atoi(name)
			if err != nil || i < 0 || i >= len(x) {
				return 0, fmt.Errorf("there is nothing at %.100q", ref)
			}
			at = x[i]
		}
	}
	m, _ := at.(map[string]any)
	w.known[ref] = -1
	n, err := w.weigh(m)
	w.known[ref] = n
	return n, err
}
