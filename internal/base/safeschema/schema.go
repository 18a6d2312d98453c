// Package safeschema compiles JSON Schemas that users wrote. A schema may refer to its own parts and to
// nothing else, and its weight bounds the work of a check: at most its weight for each value.
package safeschema

import (
	"encoding/json"
	"errors"
	"maps"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/regexcost"
)

// maxNesting is how deep the JSON of a schema may be. Checking it takes quadratic memory.
const maxNesting = 200

// Upper bounds on the memory of a compiled schema, in bytes.
const (
	bytesPerByte = 50   // of its text
	bytesPerPart = 1000 // of its weight
)

// A Schema is a JSON Schema. Once compiled, it is safe for concurrent use.
type Schema struct {
	Document map[string]any
	Weight   int // the number of parts that it is made of
	Size     int // estimated bytes of memory, once compiled
	// Rebased says that a reference leads into a part with an id of its own. That changes what further
	// references mean, so Weight may be too low.
	Rebased bool

	length int // of its text
	form   *jsonschema.Schema

	mu       sync.Mutex // guards patterns, which form charges while it validates
	patterns patternMeter
}

// Parse reads and weighs a schema. The caller limits the length of text.
func Parse(text string) (*Schema, error) {
	s := &Schema{length: len(text)}
	if err := json.Unmarshal([]byte(text), &s.Document); err != nil || s.Document == nil {
		return nil, errs.Wrap(errs.Invalid, err, "a schema must be a JSON object")
	}
	if _, depth := Measure(s.Document); depth > maxNesting {
		return nil, errs.E(errs.Invalid, "the schema is nested more than %d deep", maxNesting)
	}
	delete(s.Document, "id")
	delete(s.Document, "$id")
	w := weigher{document: s.Document, known: map[string]int{}}
	weight, err := w.weigh(s.Document)
	if err != nil {
		return nil, errs.Wrap(errs.Invalid, err, "the schema is not allowed: "+err.Error())
	}
	s.Weight, s.Rebased = weight, w.rebased
	return s, nil
}

// Compile prepares s for Validate. draft is the default JSON Schema draft. The keywords in without are ignored at the top level.
func (s *Schema) Compile(draft *jsonschema.Draft, without ...string) error {
	form := maps.Clone(s.Document)
	for _, keyword := range without {
		delete(form, keyword)
	}
	const place = "urn:schema"
	c := jsonschema.NewCompiler()
	c.DefaultDraft(draft)
	c.UseLoader(emptyLoader{})
	c.UseRegexpEngine(s.patterns.compile)
	err := c.AddResource(place, form)
	if err == nil {
		s.form, err = c.Compile(place)
	}
	if s.patterns.err != nil {
		err = s.patterns.err
	}
	if err != nil {
		return errs.Wrap(errs.Invalid, err, "the schema is invalid: "+Brief(err))
	}
	s.Size = s.length*bytesPerByte + s.Weight*bytesPerPart + s.patterns.parts*regexcost.BytesPerPart
	return nil
}

// Validate checks decoded JSON. It returns a *jsonschema.ValidationError, or an error that says
// that the patterns would take too long. The caller limits Weight times the number of values.
func (s *Schema) Validate(v any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.patterns.reset()
	defer s.patterns.reset() // drops what "format": "regex" has compiled
	err := s.form.Validate(v)
	if s.patterns.err != nil {
		return s.patterns.err
	}
	return err
}

// emptyLoader is a loader that finds no schemas, so an untrusted schema cannot cause a fetch or a file read.
type emptyLoader struct{}

func (emptyLoader) Load(string) (any, error) {
	return nil, errors.New("a schema must not refer to another document")
}

// Brief returns the first problem in an error of Validate, as one line. It may quote the value.
func Brief(err error) string {
	var v *jsonschema.ValidationError
	for errors.As(err, &v) && len(v.Causes) > 0 {
		err = v.Causes[0]
	}
	lines := strings.Split(strings.TrimSpace(err.Error()), "\n")
	text := strings.TrimPrefix(strings.TrimSpace(lines[len(lines)-1]), "- ")
	return strings.ToValidUTF8(text[:min(len(text), 200)], "")
}

// Measure returns how many values there are in decoded JSON, and how deeply they are nested.
func Measure(v any) (n, depth int) {
	add := func(v any) {
		m, d := Measure(v)
		n, depth = n+m, max(depth, d+1)
	}
	switch v := v.(type) {
	case map[string]any:
		for _, x := range v {
			add(x)
		}
	case []any:
		for _, x := range v {
			add(x)
		}
	}
	return n + 1, depth
}
