package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/telemetry/mapper"
	"github.com/keepmq/keepmq/internal/telemetry/payload"
)

func (s *server) mappingRoutes(r router) {
	single(r, "/orgs/{org}/types/{type}/mapping", "get-mapping", "Show the topics of a device type", s.getMapping)
	replace(r, "/orgs/{org}/types/{type}/mapping", "put-mapping", "Set the topics of a device type", s.putMapping)
	remove(r, "/orgs/{org}/types/{type}/mapping", "delete-mapping", "Take its topics from a device type", s.deleteMapping)
	get(r, "/orgs/{org}/mappings/presets", "list-mapping-presets", "List the presets of mappings", s.listPresets)
	get(r, "/orgs/{org}/mappings/suggestions", "list-mapping-suggestions", "Suggest types for topics that belong to no device", s.suggestMappings)
	act(r, "/orgs/{org}/mappings/preview", "preview-mapping", "Show what a mapping makes of live and retained messages", s.previewMapping)
}

// Mapping says how the devices of a type appear on topics of their own.
type Mapping struct {
	Preset string `json:"preset,omitempty" maxLength:"40" doc:"A well-known firmware or network server. It supplies the lists that are left out."`
	Prefix string `json:"prefix,omitempty" maxLength:"100" doc:"The levels with which the preset's topics begin, if they are not the usual ones."`

	Events   []string `json:"events,omitempty" doc:"Templates such as site/+/{device}/data. They may also have {channel} or {event}."`
	Presence []string `json:"presence,omitempty" doc:"Templates of the topics that say whether a device is online."`
	Commands []string `json:"commands,omitempty" doc:"Templates such as site/cmd/{device}/{command}. Their messages are not recorded."`
	Replies  []string `json:"replies,omitempty" doc:"Templates of the topics on which devices reply to commands, such as site/reply/{device}/{command}."`
	Metadata []string `json:"metadata,omitempty" doc:"Topics from which the preset learns about devices. Their messages are not recorded."`
	Ignore   []string `json:"ignore,omitempty" doc:"Topics that belong to no device, and are not recorded."`

	State     string `json:"state,omitempty" doc:"The template with which the topics of desired state begin, such as site/state/{device}."`
	AWSShadow bool   `json:"aws_shadow,omitempty" doc:"Gives each device the topics of AWS IoT's shadow service, with its id as the thing's name."`

	Online       string `json:"online,omitempty" doc:"The presence payload for online, if it is not a usual one."`
	Offline      string `json:"offline,omitempty" doc:"The presence payload for offline, if it is not a usual one."`
	OfflineAfter int64  `json:"offline_after_seconds,omitempty" minimum:"0" maximum:"7776000" doc:"A device is offline after this much silence, not when its connection ends."`
	TimeField    string `json:"time_field,omitempty" doc:"The path of an event's time, with dots, or none for the time of arrival. Default: ts, time or timestamp."`

	Register   *int     `json:"register,omitempty" doc:"Unknown devices are registered until the type has this many; 0: none. Default: 1000000."`
	Where      string   `json:"where,omitempty" doc:"The condition for the new devices that it takes. With one, types can share a preset."`
	Adopt      []string `json:"adopt,omitempty" doc:"Tags that become metadata of a new device, such as tags.site."`
	KnownOnly  bool     `json:"known_only,omitempty" doc:"No devices are registered."`
	ConvertIDs bool     `json:"convert_ids,omitempty" doc:"Makes ids from names that are not valid ones, such as those with blanks."`
	Confine    bool     `json:"confine,omitempty" doc:"Limits each device's own credential to its own topics. Takes the permission rule:write."`
}

func mappingOf(m *mapping.Mapping) *Mapping {
	if m == nil {
		return nil
	}
	var register *int
	if m.Register != 0 {
		register = &m.Register
	}
	return &Mapping{
		Preset: m.Preset, Prefix: m.Prefix,
		Events: m.Events, Presence: m.Presence, Commands: m.Commands, Replies: m.Replies, Metadata: m.Metadata, Ignore: m.Ignore,
		State: m.State, AWSShadow: m.AWSShadow,
		Online: m.Online, Offline: m.Offline, OfflineAfter: int64(m.OfflineAfter / time.Second), TimeField: m.TimeField,
		Where: m.Where, Adopt: m.Adopt, Register: register, KnownOnly: m.Register == 0, ConvertIDs: m.ConvertIDs, Confine: m.Confine,
	}
}

func (m *Mapping) value() *mapping.Mapping {
	if m == nil {
		return nil
	}
	register := mapping.DefaultRegister
	if m.Register != nil {
		register = *m.Register
	}
	if m.KnownOnly {
		register = 0
	}
	return &mapping.Mapping{
		Preset: m.Preset, Prefix: m.Prefix,
		Events: m.Events, Presence: m.Presence, Commands: m.Commands, Replies: m.Replies, Metadata: m.Metadata, Ignore: m.Ignore,
		State: m.State, AWSShadow: m.AWSShadow,
		Online: m.Online, Offline: m.Offline, OfflineAfter: time.Duration(m.OfflineAfter) * time.Second, TimeField: m.TimeField,
		Where: m.Where, Adopt: m.Adopt, Register: register, ConvertIDs: m.ConvertIDs, Confine: m.Confine,
	}
}

func (s *server) getMapping(ctx context.Context, actor iam.Actor, in *InType) (*body[Mapping], error) {
	t, err := s.registry.Devices.DeviceType(ctx, actor, in.org(), in.Type)
	if err != nil {
		return nil, err
	}
	if t.Mapping == nil {
		return nil, errs.E(errs.NotFound, "device type %q has no mapping", t.ID)
	}
	return &body[Mapping]{Body: *mappingOf(t.Mapping)}, nil
}

func (s *server) putMapping(ctx context.Context, actor iam.Actor, in *struct {
	InType
	Body Mapping
}) (*body[DeviceType], error) {
	t, err := s.registry.Devices.SetMapping(ctx, actor, in.org(), in.Type, in.Body.value())
	return reply(t, err, deviceType)
}

func (s *server) deleteMapping(ctx context.Context, actor iam.Actor, in *InType) error {
	_, err := s.registry.Devices.SetMapping(ctx, actor, in.org(), in.Type, nil)
	return err
}

// MappingPreset is a preset with the mapping that it gives.
type MappingPreset struct {
	Name    string  `json:"name"`
	Title   string  `json:"title"`
	Mapping Mapping `json:"mapping"`
}

func (s *server) listPresets(ctx context.Context, actor iam.Actor, in *InOrg) (*body[list[MappingPreset]], error) {
	if _, err := s.registry.Orgs.Org(ctx, actor, in.org()); err != nil {
		return nil, err
	}
	return newList(mapping.Presets, "", func(p mapping.Preset) MappingPreset {
		m, _ := mapping.Mapping{Preset: p.Name, Register: mapping.DefaultRegister}.WithPreset() // it exists
		return MappingPreset{Name: p.Name, Title: p.Title, Mapping: *mappingOf(&m)}
	}), nil
}

// MappingSuggestion is a type that would turn some unmapped topics into devices.
type MappingSuggestion struct {
	Type     string   `json:"type" doc:"A free name for it."`
	Mapping  Mapping  `json:"mapping"`
	Devices  int      `json:"devices" doc:"How many it finds in the topics that the server has seen."`
	Examples []string `json:"examples" doc:"Some of those topics."`
}

func (s *server) suggestMappings(ctx context.Context, actor iam.Actor, in *InOrg) (*body[list[MappingSuggestion]], error) {
	all, err := s.History.Mapper.Suggest(ctx, actor, in.org())
	return replyPage(all, "", err, func(x mapper.Suggestion) MappingSuggestion {
		m := mappingOf(&x.Mapping)
		m.KnownOnly = false
		return MappingSuggestion{Type: x.Type, Mapping: *m, Devices: x.Devices, Examples: x.Examples}
	})
}

// MappingTrial asks how a mapping would interpret the organisation's messages.
type MappingTrial struct {
	Type    string  `json:"type" minLength:"1" maxLength:"36" doc:"The type that would have it, which need not exist."`
	Mapping Mapping `json:"mapping"`
	Seconds int     `json:"seconds,omitempty" minimum:"0" maximum:"20" doc:"How long to listen. With 0, only retained messages are read."`
}

// MappingPreview shows how a mapping interprets the organisation's messages.
type MappingPreview struct {
	Messages  []MappedMessage `json:"messages" doc:"The latest for each topic and device."`
	Unmatched []string        `json:"unmatched,omitempty" doc:"Some topics that belong to no type."`
	Cut       bool            `json:"cut,omitempty" doc:"There was more than is shown."`
}

// MappedMessage is what one message says about one device.
type MappedMessage struct {
	Topic    string        `json:"topic"`
	Role     string        `json:"role,omitempty" enum:"events,presence,commands,replies,state,metadata,ignore"`
	Retained bool          `json:"retained,omitempty"`
	Device   string        `json:"device,omitempty"`
	Presence string        `json:"presence,omitempty" enum:"online,offline"`
	Values   []MappedValue `json:"values,omitempty"`
	Problems []string      `json:"problems,omitempty"`
}

// MappedValue is one reading in a message.
type MappedValue struct {
	Channel string     `json:"channel"`
	Value   string     `json:"value" doc:"A number or a text, as it would be shown."`
	Unit    string     `json:"unit,omitempty"`
	Time    *time.Time `json:"time,omitempty" doc:"The message's own time, if it has one."`
}

func (s *server) previewMapping(ctx context.Context, actor iam.Actor, in *inOrgBody[MappingTrial]) (*body[MappingPreview], error) {
	b := in.Body
	p, err := s.History.Mapper.Preview(ctx, actor, in.org(), b.Type, *b.Mapping.value(), time.Duration(b.Seconds)*time.Second)
	if err != nil {
		return nil, err
	}
	out := MappingPreview{Messages: []MappedMessage{}, Unmatched: p.Unmatched, Cut: p.Cut}
	for _, row := range p.Rows {
		out.Messages = append(out.Messages, mappedMessage(row))
	}
	return &body[MappingPreview]{Body: out}, nil
}

func mappedMessage(row mapper.PreviewRow) MappedMessage {
	m := MappedMessage{Topic: row.Topic, Role: string(row.Role), Retained: row.Retained, Device: row.Device, Problems: row.Problems}
	if row.Presence != payload.Unchanged {
		m.Presence = row.Presence.String()
	}
	for _, v := range row.Values {
		value := MappedValue{Channel: v.Channel, Value: v.String(), Unit: row.Units[v.Channel]}
		if v.Time != 0 {
			value.Time = optional(time.UnixMilli(v.Time))
		}
		m.Values = append(m.Values, value)
	}
	return m
}
