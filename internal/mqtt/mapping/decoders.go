package mapping

import (
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/decoder"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// WithDecoders returns a table like t, which has none, whose types have these decoders.
func (t *Table) WithDecoders(decoders decoder.Set) *Table {
	if t == nil || len(decoders) == 0 {
		return t
	}
	with := *t
	with.decoders = decoders
	return &with
}

// Decoders returns the decoders of the types. Do not modify them.
func (t *Table) Decoders() decoder.Set {
	if t == nil {
		return nil
	}
	return t.decoders
}

// PresetOf returns the name of a type's preset, or "".
func (t *Table) PresetOf(typ string) string {
	if m := t.Of(typ); m != nil {
		return m.Preset
	}
	return ""
}

// Decodes reports whether a decoder reads the messages on a topic.
func (t *Table) Decodes(m Match) bool {
	d := t.Decoders()[m.Type]
	return d != nil && m.Role == Events && d.Covers(m.EventName()) && decoder.Suits(t.presetFor(m))
}

// presetFor returns the preset that reads a topic. A standard event has none.
func (t *Table) presetFor(m Match) string {
	if m.IsStandard() {
		return ""
	}
	return t.PresetOf(m.Type)
}

// Decode returns a payload as JSON if a decoder reads its topic. Otherwise, and with an error, it returns the payload itself.
// An empty payload is a Protobuf message of zeros, unless it has the retain flag, which makes it a deletion.
func (t *Table) Decode(name topic.Name, payload []byte, retain bool) ([]byte, error) {
	if len(t.Decoders()) == 0 {
		return payload, nil
	}
	match, _ := t.Match(name)
	return t.DecodeMatch(match, payload, retain)
}

// DecodeMatch is Decode for a caller who has matched the topic.
func (t *Table) DecodeMatch(m Match, payload []byte, retain bool) ([]byte, error) {
	if !t.Decodes(m) || retain && len(payload) == 0 {
		return payload, nil
	}
	decoded, err := t.decoders[m.Type].Decode(payload, t.presetFor(m))
	if err != nil {
		return payload, errs.Wrap(errs.Invalid, err, "the payload does not decode: "+errs.Message(err))
	}
	return decoded, nil
}

// Declared is a reading.Decoder.
type Declared interface {
	IsText(path string) bool
	SignedBits(path string) (bits int, known bool)
}

// DecoderOf returns the decoder that reads a topic, or nil.
func (t *Table) DecoderOf(m Match) Declared {
	if !t.Decodes(m) {
		return nil
	}
	return t.decoders[m.Type]
}
