package api

import (
	"context"
	"encoding/hex"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/decoder"
	"github.com/keepmq/keepmq/internal/telemetry/history"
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
