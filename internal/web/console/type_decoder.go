package console

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/decoder"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

const (
	decoderPath = "/devices/types/decoder"
	// maxDecoderForm leaves room for a form's encoding, and for a sample.
	maxDecoderForm = 4 * decoder.MaxSchema
	// protoFileMark begins the line that names each of several .proto files in one text.
	protoFileMark = "//// file: "
)

// A decoderPage edits and tries the decoder of a device type.
type decoderPage struct {
	frame
	said
	Type                 string
	Stored               *decoder.Decoder // nil if the type has none
	Form, Options, Trial []input
	HasOptions           bool
	Decoded              string // the result of a trial
	Failures             []decoderFailure
	HistoryOff           bool
}

type decoderFailure struct {
	history.Undecoded
	At time.Time
}

func (s *server) decoderPage(r *http.Request, actor iam.Actor) (p decoderPage, err error) {
	p.said, p.Type = newSaid(r), r.FormValue("type")
	p.frame, err = s.frame(r, actor)
	if err != nil {
		return p, err
	}
	p.Stored, err = s.registry.Devices.Decoder(r.Context(), actor, p.Org.ID, p.Type)
	if err != nil {
		return p, err
	}
	settings, err := s.History.SettingsOf(r.Context(), p.Org.ID)
	if err != nil {
		return p, err
	}
	p.HistoryOff = !settings.Enabled
	all, err := s.History.Undecoded(r.Context(), actor, p.Org.ID, p.Type)
	for _, u := range all {
		p.Failures = append(p.Failures, decoderFailure{u, time.UnixMilli(u.Received)})
	}
	return p, optional(err)
}

func (s *server) typeDecoder(w http.ResponseWriter, r *http.Request, _ iam.Actor, p decoderPage) error {
	var shown decoder.Definition
	if p.Stored != nil {
		shown = p.Stored.Definition
	}
	return s.showDecoder(w, r, p, shown)
}

// changeTypeDecoder tries, saves or removes a decoder.
func (s *server) changeTypeDecoder(w http.ResponseWriter, r *http.Request, actor iam.Actor, p decoderPage) (err error) {
	entered, done := postedDecoder(r), ""
	switch posted(r, "do") {
	case "save":
		done = "saved"
		err = s.registry.Devices.SetDecoder(r.Context(), actor, p.Org.ID, p.Type, &entered)
	case "remove":
		done = "deleted"
		err = s.registry.Devices.SetDecoder(r.Context(), actor, p.Org.ID, p.Type, nil)
	default:
		p.Decoded, err = s.tryDecoder(r, actor, p, entered)
	}
	if err == nil && done != "" {
		return leadTo(w, r, decoderPath, p.Org.ID, done, "type", p.Type)
	}
	if err := p.refused(err); err != nil {
		return err
	}
	return s.showDecoder(w, r, p, entered)
}

func (s *server) tryDecoder(r *http.Request, actor iam.Actor, p decoderPage, entered decoder.Definition) (string, error) {
	raw, err := decoder.ParseBytes(posted(r, "payload"), posted(r, "written"))
	if err != nil {
		return "", errs.E(errs.Invalid, "payload: %s", errs.Message(err))
	}
	port, err := strconv.ParseUint(cmp.Or(posted(r, "port"), "0"), 10, 8)
	if err != nil {
		return "", errs.E(errs.Invalid, "port must be a number from 1 to 255")
	}
	trial := devices.DecoderTrial{Payload: raw, Port: int(port)}
	if p.MayForAll("type:write") {
		trial.Definition = &entered
	}
	decoded, err := s.registry.Devices.TryDecoder(r.Context(), actor, p.Org.ID, p.Type, trial)
	return string(decoded), err
}

func postedDecoder(r *http.Request) decoder.Definition {
	d := decoder.Definition{
		Message: posted(r, "message"), Field: posted(r, "field"), Encoding: posted(r, "encoding"),
		PortField: posted(r, "port_field"), Events: postedLines(r, "events"),
	}
	text := strings.ReplaceAll(r.PostFormValue("definition"), "\r\n", "\n")
	switch posted(r, "kind") {
	case "files":
		d.Files = splitProtoFiles(text)
	case "descriptor_set":
		d.DescriptorSet = text
	default:
		d.Layout = text
	}
	return d
}

func splitProtoFiles(text string) map[string]string {
	parts := strings.Split("\n"+text, "\n"+protoFileMark)
	files := map[string]string{}
	if strings.TrimSpace(parts[0]) != "" {
		files["main.proto"] = parts[0][1:]
	}
	for _, part := range parts[1:] {
		name, content, _ := strings.Cut(part, "\n")
		files[strings.TrimSpace(name)] += content
	}
	return files
}

func joinProtoFiles(files map[string]string) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(files)) {
		parts = append(parts, protoFileMark+name+"\n"+files[name])
	}
	return strings.Join(parts, "\n")
}

func (s *server) showDecoder(w http.ResponseWriter, r *http.Request, p decoderPage, d decoder.Definition) error {
	kind, text := "layout", d.Layout
	if d.Files != nil {
		kind, text = "files", joinProtoFiles(d.Files)
	} else if d.DescriptorSet != "" {
		kind, text = "descriptor_set", d.DescriptorSet
	}
	p.Form = []input{
		{Name: "kind", Label: "Format", Value: kind,
			Choices: []choice{
				{"layout", "Packed bytes: a layout"}, {"files", "Protobuf: .proto files"}, {"descriptor_set", "Protobuf: a descriptor set in Base64"},
			}},
		{Name: "definition", Label: "Layout or schema", Type: "area", Rows: 10, Max: 2 * decoder.MaxSchema, Value: text, Called: "layout,files,descriptor_set",
			Hint:    "Put a line such as “" + protoFileMark + "units.proto” before each imported file.",
			Example: "celsius:i16be, humidity:u8, battery:u16le"},
		{Name: "message", Label: "Protobuf message", Optional: true, Value: d.Message, Hint: "The one that the devices send, if the schema has several."},
	}
	p.HasOptions = d.Field+d.Encoding+d.PortField != "" || len(d.Events) > 0
	p.Options = []input{
		{Name: "encoding", Label: "The bytes arrive", Value: d.Encoding,
			Choices: []choice{{"", "as they are, or by a LoRaWAN preset"}, {decoder.Hex, "as a text in hex"}, {decoder.Base64, "as a text in Base64"}}},
		{Name: "field", Label: "JSON field with that text", Optional: true, Value: d.Field, Hint: "A path with dots. Without one, it is the whole payload."},
		{Name: "port_field", Label: "JSON field with the LoRaWAN port", Optional: true, Value: d.PortField},
		{Name: "events", Label: "Only events with these names", Type: "area", Rows: 2, Max: 2100, Optional: true,
			Value: strings.Join(d.Events, "\n"), Hint: "One a line."},
	}
	p.Trial = []input{
		{Name: "payload", Label: "Payload to try", Type: "area", Rows: 2, Max: 3 * decoder.MaxPayload, Optional: true, Value: posted(r, "payload"),
			Example: "00 e7 37 b8 0b"},
		{Name: "written", Label: "Written as", Value: posted(r, "written"),
			Choices: []choice{{decoder.Hex, "hex"}, {decoder.Base64, "Base64"}, {"text", "JSON or another text"}}},
		{Name: "port", Label: "LoRaWAN port", Type: "whole", Optional: true, Value: posted(r, "port")},
	}
	return s.render(w, r, p.status(), "type_decoder.html", p)
}
