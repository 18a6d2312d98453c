// Package eventschema checks the events of device types against their JSON Schemas.
package eventschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safeschema"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

// Limits.
const (
	MaxText  = 32 << 10 // bytes of a schema
	MaxTypes = 100      // with a schema, in one organisation

	maxNames = 20        // of events that one schema is for
	maxEvent = 256 << 10 // bytes
	// maxWork bounds the parts of a schema times the values of an event. Every bytesPerValue bytes count as another value.
	maxWork       = 500_000
	bytesPerValue = 100
)

// ErrInvalid is wrapped by the error for an event that is refused.
var ErrInvalid = errors.New("invalid event")

// A Definition is a schema as the owner of a device type configures it.
type Definition struct {
	Text   string   `json:"text"`             // the JSON Schema
	Refuse bool     `json:"refuse,omitempty"` // otherwise an invalid event is accepted and reported
	Events []string `json:"events,omitempty"` // the names of the events that it is for; none: all
}

// The ways to handle an invalid event, as the API names them.
const (
	Report = "report"
	Refuse = "refuse"
)

// OnInvalid returns Report or Refuse.
func (d Definition) OnInvalid() string {
	if d.Refuse {
		return Refuse
	}
	return Report
}

// Check reports what is wrong with d.
func (d Definition) Check() error {
	badName := func(name string) bool {
		return name == "" || !safetext.IsLine(name, 100) || strings.ContainsAny(name, "+#")
	}
	if len(d.Events) > maxNames || slices.ContainsFunc(d.Events, badName) {
		return errs.E(errs.Invalid, "events must be at most %d names of 1 to 100 characters, without wildcards; leave it out for all events", maxNames)
	}
	_, err := compile(d.Text)
	return err
}

// Warnings describes the parts of d that are valid, but likely a mistake.
func (d Definition) Warnings() []string {
	s, err := safeschema.Parse(d.Text)
	if err != nil {
		return nil // Check reports it
	}
	unknown := s.UnknownKeywords()
	if len(unknown) == 0 {
		return nil
	}
	return []string{"These are no keywords of JSON Schema, and check nothing: " + safetext.Line(strings.Join(unknown, ", "), 200)}
}

func compile(text string) (*safeschema.Schema, error) {
	if len(text) > MaxText {
		return nil, errs.E(errs.Invalid, "a schema must have at most %d bytes, has %d", MaxText, len(text))
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal([]byte(text), new(json.RawMessage))); ok {
		return nil, errs.E(errs.Invalid, "the schema is not JSON in line %d: %v", 1+strings.Count(text[:syntax.Offset], "\n"), syntax)
	}
	if !utf8.ValidString(text) {
		return nil, errs.E(errs.Invalid, "the schema is not valid UTF-8; save it in that encoding")
	}
	s, err := safeschema.Parse(text)
	if err != nil {
		return nil, err
	}
	if s.Rebased {
		return nil, errs.E(errs.Invalid, "the schema is not allowed: only its top may have an $id")
	}
	err = s.Compile(jsonschema.Draft2020)
	if strings.HasSuffix(errs.Message(err), "/type': got string, want array") { // the library names the wrong alternative
		place := strings.TrimSuffix(errs.Message(err), "got string, want array")
		return nil, errs.Wrap(errs.Invalid, err, place+"it must be object, array, string, number, integer, boolean or null")
	}
	return s, err
}

// FindProblem returns why a payload does not fit the text of a schema, or "" if it does. It compiles
// the schema each time, so it is for commands and other rare messages.
func FindProblem(schema string, payload []byte) (string, error) {
	s, err := compile(schema)
	if err != nil {
		return "", err
	}
	return findProblem(s, payload), nil
}

// findProblem returns why a payload does not fit a schema, or "" if it does. That goes to logs,
// and to people who may not read events, so it names fields and never quotes their values.
func findProblem(s *safeschema.Schema, payload []byte) string {
	if len(payload) > maxEvent {
		return fmt.Sprintf("it has %d bytes, and at most %d can be checked", len(payload), maxEvent)
	}
	if !utf8.Valid(payload) {
		return "it is not JSON in UTF-8"
	}
	var value any
	err := json.Unmarshal(payload, &value)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Sprintf("it is not JSON at byte %d", syntax.Offset)
	}
	if err != nil {
		return "it has a number that is too large"
	}
	values, _ := safeschema.Measure(value)
	if (values+len(payload)/bytesPerValue)*s.Weight > maxWork {
		return fmt.Sprintf("its %d values in %d bytes are too many for a schema of %d parts", values, len(payload), s.Weight)
	}
	err = s.Validate(value)
	if mismatch, ok := errors.AsType[*jsonschema.ValidationError](err); ok {
		return safetext.Line(describe(mismatch), 200)
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

// describe returns the text for one of the mismatches in e.
func describe(e *jsonschema.ValidationError) string {
	place := "/" + strings.Join(e.InstanceLocation, "/")
	if place == "/" {
		place = "it"
	}
	switch k := e.ErrorKind.(type) {
	case *kind.Schema, *kind.Group, *kind.Reference, *kind.AllOf:
		if len(e.Causes) > 0 {
			// The library walks an object in random order, and the same event should get the same reason.
			return describe(slices.MinFunc(e.Causes, func(a, b *jsonschema.ValidationError) int {
				return slices.Compare(a.InstanceLocation, b.InstanceLocation)
			}))
		}
	case *kind.Type:
		return fmt.Sprintf("%s must be of the type %s, not %s", place, strings.Join(k.Want, " or "), k.Got)
	case *kind.Required:
		return fmt.Sprintf("%s lacks %s", place, strings.Join(k.Missing, ", "))
	case *kind.AdditionalProperties:
		return fmt.Sprintf("%s must not have %s", place, slices.Min(k.Properties))
	case *kind.Minimum:
		return place + " must be at least " + number(k.Want)
	case *kind.Maximum:
		return place + " must be at most " + number(k.Want)
	case *kind.FalseSchema:
		return place + " is not allowed"
	case *kind.Not:
		return place + ` breaks the rule "not"`
	}
	return fmt.Sprintf("%s breaks the rule %q", place, strings.Join(e.ErrorKind.KeywordPath(), "/"))
}

func number(r *big.Rat) string {
	f, _ := r.Float64()
	return strconv.FormatFloat(f, 'f', -1, 64)
}
