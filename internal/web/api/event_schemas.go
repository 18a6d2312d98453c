package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
)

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
