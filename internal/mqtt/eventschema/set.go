package eventschema

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safeschema"
	"github.com/keepmq/keepmq/internal/mqtt/decoder"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A Spec is all that a broker needs to check the events of one organisation. It travels between processes.
type Spec struct {
	Digest   string                      // changes with the rest; "" if no type has a schema
	Types    map[string]Definition       // those with a schema
	Mappings map[string]*mapping.Mapping // of all types that have one: they limit each other's topics

	// These are as in mapping.TableSpec.
	Watson    bool
	OwnTopics bool     `json:",omitempty"`
	Standard  []string `json:",omitempty"` // of the types with a schema

	Decoders decoder.Spec `json:",omitempty"` // of the types with a schema
}

// NewSpec returns the Spec of an organisation with these schemas and topics.
func NewSpec(types map[string]Definition, topics *mapping.Table) Spec {
	table := topics.Spec()
	s := Spec{Types: types, Watson: table.Watson, OwnTopics: table.OwnTopics, Mappings: map[string]*mapping.Mapping{}}
	for _, typ := range table.Standard {
		if _, hasSchema := types[typ]; hasSchema {
			s.Standard = append(s.Standard, typ)
		}
	}
	for _, typ := range topics.Mapped() {
		s.Mappings[typ] = topics.Of(typ)
	}
	decoders := decoder.Set{}
	for typ := range types {
		if d := topics.Decoders()[typ]; d != nil {
			decoders[typ] = d
		}
	}
	s.Decoders = decoders.Spec()
	text, _ := json.Marshal(s) // texts and numbers always marshal
	digest := sha256.Sum256(text)
	s.Digest = hex.EncodeToString(digest[:12])
	return s
}

// A Set is the schemas of one organisation. It is safe for concurrent use.
type Set struct {
	digest  string
	topics  *mapping.Table
	schemas map[string]*Schema
}

// A Schema checks the events of one device type.
type Schema struct {
	Definition
	Type string

	compiled func() (*safeschema.Schema, error) // at its first event
	decode   func([]byte) ([]byte, error)       // nil on a topic without a decoder
}

// NewSet returns the Set that s describes.
func NewSet(s Spec) (*Set, error) {
	set := &Set{digest: s.Digest, schemas: map[string]*Schema{}}
	for typ, d := range s.Types {
		set.schemas[typ] = &Schema{Definition: d, Type: typ, compiled: sync.OnceValues(func() (*safeschema.Schema, error) { return compile(d.Text) })}
	}
	var err error
	set.topics, err = mapping.TableSpec{Watson: s.Watson, OwnTopics: s.OwnTopics, Standard: s.Standard, Types: s.Mappings, Decoders: s.Decoders}.Table()
	return set, err
}

// Digest returns the digest of the set's Spec.
func (s *Set) Digest() string { return s.digest }

// For returns the schema for what is published on a topic of the organisation, or nil if there is none.
func (s *Set) For(name topic.Name) *Schema {
	match, ok := s.topics.Match(name)
	if !ok || match.Role != mapping.Events {
		return nil
	}
	schema := s.schemas[match.Type]
	if schema == nil || len(schema.Events) > 0 && !slices.Contains(schema.Events, match.EventName()) {
		return nil
	}
	if s.topics.Decodes(match) {
		return schema.decoding(s.topics, match)
	}
	return schema
}

// decoding returns a copy of s that decodes the payloads of a topic first.
func (s *Schema) decoding(topics *mapping.Table, match mapping.Match) *Schema {
	with := *s
	with.decode = func(payload []byte) ([]byte, error) { return topics.DecodeMatch(match, payload, false) }
	return &with
}

// problemOf returns why an event is invalid, or "".
func (s *Schema) problemOf(payload []byte) string {
	compiled, err := s.compiled()
	if err != nil {
		return errs.Message(err) // a newer version has accepted it
	}
	if s.decode != nil {
		payload, err = s.decode(payload)
		if err != nil {
			return errs.Message(err)
		}
	}
	return findProblem(compiled, payload)
}

// Validate returns nil for a valid event, and otherwise an errs.Invalid with the reason and ErrInvalid.
func (s *Schema) Validate(payload []byte) error {
	problem := s.problemOf(payload)
	if problem == "" {
		return nil
	}
	return errs.Wrap(errs.Invalid, ErrInvalid, "the event does not fit the schema of type "+s.Type+": "+problem)
}
