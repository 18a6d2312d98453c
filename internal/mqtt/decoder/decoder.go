// Package decoder turns the binary payloads of a device type into JSON, by a Protobuf schema or a layout.
//
// Messages are stored and delivered as they were published. Each reader that needs fields decodes for itself,
// with the Decoder in its organisation's mapping.Table. The package does no I/O.
//
// The reason why a payload does not decode reaches alerts and logs, so it names fields and never quotes values.
package decoder

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"weak"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

// Limits of decoders and payloads.
const (
	MaxSchema   = 256 << 10 // bytes of all .proto files, or of a descriptor set
	MaxFiles    = 100       // of one schema
	MaxLayout   = 8 << 10   // bytes
	MaxPayload  = 64 << 10  // bytes
	MaxTypes    = 100       // with a decoder, in one organisation
	MaxOrgBytes = 2 << 20   // of all stored decoders of one organisation

	maxEvents = 20  // names that one decoder is for
	maxName   = 128 // bytes of an identifier or a path
	maxDepth  = 16  // of declarations, of the messages in a payload, and of a field's path
)

// A Definition is a decoder as the owner of a device type configures it. It has one of Layout, Files and DescriptorSet.
type Definition struct {
	Layout        string            `json:"layout,omitempty"`
	Files         map[string]string `json:"files,omitempty"`          // .proto files, by the names that import them
	DescriptorSet string            `json:"descriptor_set,omitempty"` // a FileDescriptorSet in Base64
	Message       string            `json:"message,omitempty"`        // may be left out if there is only one

	Field     string   `json:"field,omitempty"`      // the path of the JSON field that has the bytes
	Encoding  string   `json:"encoding,omitempty"`   // of that field, or else of the whole payload: Hex or Base64
	PortField string   `json:"port_field,omitempty"` // the path of the JSON field that has the LoRaWAN port
	Events    []string `json:"events,omitempty"`     // the names of the events that it is for; none: all
}

func invalid(format string, a ...any) error { return errs.E(errs.Invalid, format, a...) }

func (d Definition) checkOptions() error {
	badName := func(name string) bool {
		return name == "" || !safetext.IsLine(name, 100) || strings.ContainsAny(name, "+#")
	}
	switch {
	case len(d.Events) > maxEvents || slices.ContainsFunc(d.Events, badName):
		return invalid("events must be at most %d names of 1 to 100 characters, without wildcards; leave it out for all events", maxEvents)
	case d.Encoding != "" && d.Encoding != Hex && d.Encoding != Base64:
		return invalid("encoding must be hex or base64")
	case d.Field != "" && d.Encoding == "":
		return invalid("encoding: say whether the field has hex or base64")
	case d.Field != "" && !isPath(d.Field):
		return invalid("field must be a path such as uplink.data")
	case d.PortField != "" && (d.Field == "" || !isPath(d.PortField)):
		return invalid("port_field must be a path such as uplink.port, and needs the field with the bytes too")
	}
	return nil
}

func isPath(path string) bool {
	names := strings.Split(path, ".")
	return safetext.IsLine(path, maxName) && len(names) <= maxDepth && !slices.Contains(names, "")
}

// A format makes a JSON object of bare bytes. The port is 0 if there is none.
type format interface {
	decode(raw []byte, port int) ([]byte, error)
	isText(path string) bool
}

func (d Definition) compile() (format, error) {
	if err := d.checkOptions(); err != nil {
		return nil, err
	}
	hasFiles, hasSet := len(d.Files) > 0, d.DescriptorSet != ""
	switch {
	case d.Layout == "" && hasFiles != hasSet:
		return compileProtobuf(d)
	case d.Layout == "" || hasFiles || hasSet:
		return nil, invalid("give either a layout, or .proto files, or a descriptor set")
	case d.Message != "":
		return nil, invalid("message is only for Protobuf; leave it out with a layout")
	}
	return parseLayouts(d.Layout)
}

// A Decoder decodes payloads. It is immutable, and safe for concurrent use.
type Decoder struct {
	Definition
	text, digest string
	compiled     func() (format, error) // at its first payload
}

// loaded has a weak pointer to each Decoder in use, by digest. Tables are read again for many requests
// and in each worker, and this lets all of them share one compiled schema.
var loaded sync.Map

// New checks a definition, and returns its Decoder.
func New(def Definition) (*Decoder, error) {
	text, err := json.Marshal(def)
	if err != nil {
		return nil, errs.While("encode decoder", err)
	}
	d := Load(string(text))
	if _, err := d.compiled(); err != nil {
		return nil, err
	}
	return d, nil
}

// Load returns the Decoder for a result of Decoder.Text. If this version cannot compile it, each payload fails with the reason.
func Load(text string) *Decoder {
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte(text)))
	if d := Cached(digest); d != nil {
		return d
	}
	d := &Decoder{text: text, digest: digest}
	err := json.Unmarshal([]byte(text), &d.Definition)
	d.compiled = sync.OnceValues(func() (format, error) {
		if err != nil {
			return nil, errs.Wrap(errs.Invalid, err, "the stored decoder cannot be read; set it again")
		}
		return d.compile()
	})
	pointer := weak.Make(d)
	loaded.Store(digest, pointer)
	runtime.AddCleanup(d, func(key string) { loaded.CompareAndDelete(key, pointer) }, digest)
	return d
}

// Cached returns the Decoder with a Digest if this process has it, or else nil.
func Cached(digest string) *Decoder {
	pointer, ok := loaded.Load(digest)
	if !ok {
		return nil
	}
	return pointer.(weak.Pointer[Decoder]).Value()
}

// Text returns the form in which d is stored, and sent to other nodes.
func (d *Decoder) Text() string { return d.text }

// Digest returns the SHA-256 of the Text.
func (d *Decoder) Digest() string { return d.digest }

// Covers reports whether d is for the events with a name.
func (d *Decoder) Covers(event string) bool {
	return len(d.Events) == 0 || slices.Contains(d.Events, event)
}

// CheckPreset refuses a decoder that could not work for a type with the given preset, which may be empty.
func (d *Decoder) CheckPreset(preset string) error {
	f, err := d.compiled()
	if err != nil {
		return err
	}
	all, _ := f.(layouts)
	needsPort := slices.ContainsFunc(all, func(l layout) bool { return l.port != 0 })
	switch {
	case !Suits(preset):
		return invalid("the preset %s reads its own payloads; use a type with topic templates or a LoRaWAN preset", preset)
	case preset != "" && d.Encoding != "":
		return invalid("field: the preset %s knows where an uplink has its bytes; leave out the field and the encoding", preset)
	case preset == "" && needsPort && d.PortField == "":
		return invalid("port_field: the layout chooses by port, so name the JSON field that has it, or give the type a LoRaWAN preset")
	}
	return nil
}

// Decode returns the JSON for an event of a type with the given preset, which may be empty. A JSON object that has
// no bytes to decode is returned as it is, so that a type can send both binary and JSON payloads.
func (d *Decoder) Decode(payload []byte, preset string) ([]byte, error) {
	if e := d.envelopeFor(preset); e.field != "" {
		return d.decodeInside(payload, e)
	}
	if isObject(payload) {
		return payload, nil
	}
	if d.Encoding == "" {
		return d.decodeBare(payload, 0)
	}
	if err := checkSize(payload); err != nil {
		return nil, err
	}
	raw, err := ParseBytes(string(payload), d.Encoding)
	if err != nil {
		return nil, err
	}
	return d.decodeBare(raw, 0)
}

// Try is Decode for a sample that a person supplies. In place of a JSON message, it also accepts the bytes inside, and their port.
func (d *Decoder) Try(payload []byte, preset string, port int) ([]byte, error) {
	field := d.envelopeFor(preset).field
	if field != "" && !isObject(bytes.TrimSpace(payload)) {
		return d.decodeBare(payload, port)
	}
	decoded, err := d.Decode(payload, preset)
	if field != "" && bytes.Equal(decoded, payload) {
		return nil, invalid("it has no bytes to decode in the field %s, and would pass as it is", field)
	}
	return decoded, err
}

func (d *Decoder) decodeBare(raw []byte, port int) ([]byte, error) {
	if err := checkSize(raw); err != nil {
		return nil, err
	}
	f, err := d.compiled()
	if err != nil {
		return nil, err
	}
	return f.decode(raw, port)
}

func checkSize(payload []byte) error {
	if len(payload) > MaxPayload {
		return invalid("it has %d bytes, and at most %d can be decoded", len(payload), MaxPayload)
	}
	return nil
}

// isObject reports whether a payload is a JSON object with a field. It is strict, because "{}" is
// also a 16-bit number, and Protobuf often begins with the byte of a line break.
func isObject(payload []byte) bool {
	return bytes.HasPrefix(payload, []byte("{")) && bytes.Contains(payload, []byte(":")) && json.Valid(bytes.TrimRight(payload, "\x00"))
}

// A Set has the decoders of an organisation, by device type.
type Set map[string]*Decoder

// A Spec is a Set in a form that can be sent to another node.
type Spec map[string]string

// Spec returns s as a Spec, which is nil if s is empty.
func (s Set) Spec() Spec {
	if len(s) == 0 {
		return nil
	}
	spec := Spec{}
	for typ, d := range s {
		spec[typ] = d.text
	}
	return spec
}

// Equal reports whether both sets have the same definitions.
func (s Set) Equal(other Set) bool {
	return maps.EqualFunc(s, other, func(a, b *Decoder) bool { return a.digest == b.digest })
}

// Set returns a Set that is equal to the original.
func (s Spec) Set() Set {
	set := Set{}
	for typ, text := range s {
		set[typ] = Load(text)
	}
	return set
}
