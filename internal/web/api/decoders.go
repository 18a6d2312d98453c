package api

import (
	"context"
	"encoding/hex"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/decoder"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// Routes whose bodies may be larger than maxBody.
const (
	decoderRoute      = "/orgs/{org}/types/{type}/decoder"
	decoderTrialRoute = decoderRoute + "/preview"
)

func (s *server) decoderRoutes(r router) {
	single(r, decoderRoute, "get-decoder", "Show how a device type's binary payloads are decoded", s.getDecoder)
	replace(r, decoderRoute, "put-decoder", "Decode a device type's payloads by a layout or a Protobuf schema", s.putDecoder)
	remove(r, decoderRoute, "delete-decoder", "Stop decoding a device type's payloads", s.deleteDecoder)
	act(r, decoderTrialRoute, "preview-decoder", "Show what a decoder makes of a payload", s.previewDecoder)
	get(r, decoderRoute+"/failures", "list-decoder-failures", "List recent payloads that did not decode", s.listDecoderFailures)
}

// Decoder turns the payloads of a device type into JSON. It has one of layout, files and descriptor_set.
type Decoder struct {
	Layout        string            `json:"layout,omitempty" doc:"The fields of packed bytes, such as: celsius:i16be, humidity:u8"`
	Files         map[string]string `json:"files,omitempty" doc:"The texts of .proto files, by the names that import them. At most 256 KiB in all."`
	DescriptorSet string            `json:"descriptor_set,omitempty" doc:"A Protobuf FileDescriptorSet of at most 256 KiB, in Base64."`
	Message       string            `json:"message,omitempty" maxLength:"400" doc:"The Protobuf message that the devices send, if the schema has several."`

	Field     string   `json:"field,omitempty" doc:"The path of the JSON field that has the bytes, with dots. Default: the whole payload."`
	Encoding  string   `json:"encoding,omitempty" enum:"hex,base64" doc:"How the field or the payload writes the bytes, if it is a text."`
	PortField string   `json:"port_field,omitempty" doc:"The path of the JSON field that has the LoRaWAN port."`
	Events    []string `json:"events,omitempty" doc:"The names of the events that it is for. Default: all."`
}

// DecoderTrial is a payload to decode.
type DecoderTrial struct {
	Decoder *Decoder `json:"decoder,omitempty" doc:"Default: the type's own."`
	Hex     string   `json:"hex,omitempty" doc:"The payload or, of a JSON message, only the bytes inside. Default: an empty payload."`
	Port    int      `json:"port,omitempty" minimum:"0" maximum:"255" doc:"The LoRaWAN port of bytes without their JSON message."`
}

// DecoderPreview is a decoded payload.
type DecoderPreview struct {
	Decoded string `json:"decoded" doc:"The JSON as a text, so that 64-bit integers stay exact."`
}

// DecoderFailure is a recent payload of a device that did not decode.
type DecoderFailure struct {
	Device     string    `json:"device" doc:"TYPE:ID."`
	Count      int       `json:"count" doc:"How many of its payloads have failed since it came on this list."`
	ReceivedAt time.Time `json:"received_at"`
	Reason     string    `json:"reason"`
	Hex        string    `json:"hex" doc:"The first 4 KiB of the payload."`
	Size       int       `json:"size" doc:"The bytes of the whole payload."`
	DataHex    string    `json:"data_hex,omitempty" doc:"The device's own bytes, if the payload is a JSON message around them."`
	Port       int       `json:"port,omitempty" doc:"Their LoRaWAN port."`
}

func (s *server) getDecoder(ctx context.Context, actor iam.Actor, in *InType) (*body[Decoder], error) {
	d, err := s.registry.Devices.Decoder(ctx, actor, in.org(), in.Type)
	if err != nil {
		return nil, err
	}
	if d == nil {
		return nil, errs.E(errs.NotFound, "device type %q has no decoder", in.Type)
	}
	return &body[Decoder]{Body: Decoder(d.Definition)}, nil
}

func (s *server) putDecoder(ctx context.Context, actor iam.Actor, in *struct {
	InType
	Body Decoder
}) (*body[Decoder], error) {
	if err := s.registry.Devices.SetDecoder(ctx, actor, in.org(), in.Type, (*decoder.Definition)(&in.Body)); err != nil {
		return nil, err
	}
	return &body[Decoder]{Body: in.Body}, nil
}

func (s *server) deleteDecoder(ctx context.Context, actor iam.Actor, in *InType) error {
	return s.registry.Devices.SetDecoder(ctx, actor, in.org(), in.Type, nil)
}

func (s *server) previewDecoder(ctx context.Context, actor iam.Actor, in *struct {
	InType
	Body DecoderTrial
}) (*body[DecoderPreview], error) {
	raw, err := decoder.ParseBytes(in.Body.Hex, decoder.Hex)
	if err != nil {
		return nil, errs.E(errs.Invalid, "hex: %s", errs.Message(err))
	}
	trial := devices.DecoderTrial{Definition: (*decoder.Definition)(in.Body.Decoder), Payload: raw, Port: in.Body.Port}
	decoded, err := s.registry.Devices.TryDecoder(ctx, actor, in.org(), in.Type, trial)
	if err != nil {
		return nil, err
	}
	return &body[DecoderPreview]{Body: DecoderPreview{Decoded: string(decoded)}}, nil
}

func (s *server) listDecoderFailures(ctx context.Context, actor iam.Actor, in *InType) (*body[list[DecoderFailure]], error) {
	all, err := s.History.Undecoded(ctx, actor, in.org(), in.Type)
	return replyPage(all, "", err, func(u history.Undecoded) DecoderFailure {
		return DecoderFailure{
			Device: u.Device, Count: u.Count, ReceivedAt: time.UnixMilli(u.Received).UTC(), Reason: u.Reason, Hex: hex.EncodeToString(u.Payload), Size: u.Size,
			DataHex: hex.EncodeToString(u.Data), Port: u.Port,
		}
	})
}

func (s *server) eventSchemaRoutes(r router) {
	single(r, "/orgs/{org}/types/{type}/schema", "get-event-schema", "Show the JSON Schema of a device type's events", s.getEventSchema)
	replace(r, "/orgs/{org}/types/{type}/schema", "put-event-schema", "Check a device type's events against a JSON Schema", s.putEventSchema)
	remove(r, "/orgs/{org}/types/{type}/schema", "delete-event-schema", "Stop checking a device type's events", s.deleteEventSchema)
}

// EventSchema says what the events of a device type must look like.
type EventSchema struct {
	Schema    string   `json:"schema" doc:"The text of a JSON Schema, of at most 32 KiB. It may refer only to its own parts."`
	OnInvalid string   `json:"on_invalid,omitempty" enum:"report,refuse" doc:"report, the default, accepts an invalid event and lists it among the refusals."`
	Events    []string `json:"events,omitempty" doc:"The names of the events that it is for. Default: all."`
	Warnings  []string `json:"warnings,omitempty" readOnly:"true" doc:"What is likely a mistake."`
}

func eventSchemaOf(d *eventschema.Definition) *body[EventSchema] {
	return &body[EventSchema]{Body: EventSchema{Schema: d.Text, OnInvalid: d.OnInvalid(), Events: d.Events, Warnings: d.Warnings()}}
}

func (s *server) getEventSchema(ctx context.Context, actor iam.Actor, in *InType) (*body[EventSchema], error) {
	d, err := s.registry.Devices.EventSchema(ctx, actor, in.org(), in.Type)
	if err != nil {
		return nil, err
	}
	if d == nil {
		return nil, errs.E(errs.NotFound, "device type %q has no schema", in.Type)
	}
	return eventSchemaOf(d), nil
}

func (s *server) putEventSchema(ctx context.Context, actor iam.Actor, in *struct {
	InType
	Body EventSchema
}) (*body[EventSchema], error) {
	d := &eventschema.Definition{Text: in.Body.Schema, Refuse: in.Body.OnInvalid == eventschema.Refuse, Events: in.Body.Events}
	if err := s.registry.Devices.SetEventSchema(ctx, actor, in.org(), in.Type, d); err != nil {
		return nil, err
	}
	return eventSchemaOf(d), nil
}

func (s *server) deleteEventSchema(ctx context.Context, actor iam.Actor, in *InType) error {
	return s.registry.Devices.SetEventSchema(ctx, actor, in.org(), in.Type, nil)
}

func (s *server) formulaRoutes(r router) {
	act(r, "/orgs/{org}/types/{type}/formulas/preview", "preview-formula", "Try a formula on a device's latest readings", s.previewFormula)
	get(r, "/orgs/{org}/types/{type}/formulas/backfills", "list-backfills", "Show how far the past of computed channels has been computed", s.listBackfills)
	act(r, "/orgs/{org}/types/{type}/formulas/backfills", "start-backfill", "Compute the past of a computed channel, without raising alarms", s.startBackfill)
	act(r, "/orgs/{org}/types/{type}/formulas/replacement", "preview-replace", "Count the values that computing the past anew would delete", s.previewReplace)
}

// FormulaDraft is a formula to try.
type FormulaDraft struct {
	Channel string `json:"channel" minLength:"1" maxLength:"200"`
	Formula string `json:"formula" minLength:"1"`
	MaxAge  string `json:"max_age,omitempty" doc:"As in the channel."`
	Unit    string `json:"unit,omitempty" doc:"Of the result. Default: that of the channel."`
	Device  string `json:"device" minLength:"1" maxLength:"200" doc:"One of the type, as ID or TYPE:ID."`
}

func (s *server) previewFormula(ctx context.Context, actor iam.Actor, in *struct {
	InType
	Body FormulaDraft
}) (*body[history.FormulaTrial], error) {
	b := in.Body
	draft := history.Display{Unit: b.Unit, Formula: &reading.Formula{Text: b.Formula, MaxAge: b.MaxAge}}
	trial, err := s.History.TryFormula(ctx, actor, in.org(), in.Type, b.Channel, draft, b.Device)
	return reply(trial, err, same)
}

func (s *server) listBackfills(ctx context.Context, actor iam.Actor, in *InType) (*body[list[history.Backfill]], error) {
	all, err := s.History.Backfills(ctx, actor, in.org(), in.Type)
	return replyPage(all, "", err, same)
}

// NewBackfill is the request to compute a channel's past.
type NewBackfill struct {
	Channel string    `json:"channel" minLength:"1" maxLength:"200"`
	Since   time.Time `json:"since"`
	Replace bool      `json:"replace,omitempty" doc:"Delete each device's values first, unless it has some from before since."`
}

func (s *server) startBackfill(ctx context.Context, actor iam.Actor, in *struct {
	InType
	Body NewBackfill
}) (*body[history.Backfill], error) {
	job, err := s.History.StartBackfill(ctx, actor, in.org(), in.Type, in.Body.Channel, in.Body.Since, in.Body.Replace)
	return reply(job, err, same)
}

func (s *server) previewReplace(ctx context.Context, actor iam.Actor, in *struct {
	InType
	Body NewBackfill
}) (*body[history.ReplacePreview], error) {
	preview, err := s.History.PreviewReplace(ctx, actor, in.org(), in.Type, in.Body.Channel, in.Body.Since)
	return reply(preview, err, same)
}
