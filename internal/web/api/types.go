package api

import (
	"context"
	"net/url"
	"time"

	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func (s *server) typeRoutes(r router) {
	get(r, "/orgs/{org}/types", "list-types", "List device types", s.listTypes)
	create(r, "/orgs/{org}/types", "create-type", "Create a device type", s.createType)
	single(r, "/orgs/{org}/types/{type}", "get-type", "Show a device type", byID[InType](s.registry.Devices.DeviceType, deviceType))
	update(r, "/orgs/{org}/types/{type}", "update-type", "Change the settings of a device type", s.updateType)
	remove(r, "/orgs/{org}/types/{type}", "delete-type", "Delete a device type that has no devices",
		doByID[InType](s.registry.Devices.DeleteDeviceType))
}

// DeviceType is a device type as the API shows it.
type DeviceType struct {
	ID          string    `json:"id"`
	Class       string    `json:"class" enum:"Device,Gateway"`
	Description string    `json:"description,omitempty"`
	Created     time.Time `json:"created"`

	CertificateHours int `json:"certificate_hours,omitempty" doc:"The lifetime of its devices' certificates; none: 24 hours."`

	Mapping *Mapping `json:"mapping,omitempty"`

	OwnTopicsOnly bool `json:"own_topics_only,omitempty" doc:"It has no standard topics, and leaves those below iot-2/ to the topic rules."`
}

func deviceType(t records.DeviceType) DeviceType {
	return DeviceType{ID: t.ID, Class: t.Class, Description: t.Description, Created: utc(t.Created), CertificateHours: t.CertificateHours,
		Mapping: mappingOf(t.Mapping), OwnTopicsOnly: t.OwnTopicsOnly}
}

type InType struct {
	InOrg
	Type string `path:"type" minLength:"1" maxLength:"36" doc:"The device type."`
}

func (in InType) id() string { return in.Type }

func (s *server) listTypes(ctx context.Context, actor iam.Actor, in *inOrgPage) (*body[list[DeviceType]], error) {
	types, next, err := s.registry.Devices.DeviceTypes(ctx, actor, in.org(), devices.TypeFilter{}, in.page())
	return replyPage(types, next, err, deviceType)
}

// NewDeviceType is what a device type is created from.
type NewDeviceType struct {
	ID          string `json:"id" minLength:"1" maxLength:"36" pattern:"^[A-Za-z0-9._-]+$" patternDescription:"letters, digits, dot, underscore and hyphen"`
	Class       string `json:"class,omitempty" enum:"Device,Gateway" default:"Device" doc:"A gateway may act for the devices attached to it."`
	Description string `json:"description,omitempty" maxLength:"1000"`

	CertificateHours int `json:"certificate_hours,omitempty" minimum:"0" maximum:"2160" doc:"The lifetime of its devices' certificates; 0: 24 hours."`

	Mapping *Mapping `json:"mapping,omitempty" doc:"Its own topics. Without any, it uses the standard ones below iot-2/."`

	OwnTopicsOnly bool `json:"own_topics_only,omitempty" doc:"It has no standard topics, and leaves those below iot-2/ to the topic rules."`
}

func (s *server) createType(ctx context.Context, actor iam.Actor, in *inOrgBody[NewDeviceType]) (*created[DeviceType], error) {
	t, err := s.registry.Devices.CreateDeviceType(ctx, actor, records.DeviceType{
		Org: in.org(), ID: in.Body.ID, Class: in.Body.Class, Description: in.Body.Description, CertificateHours: in.Body.CertificateHours,
		Mapping: in.Body.Mapping.value(), OwnTopicsOnly: in.Body.OwnTopicsOnly,
	})
	if err != nil {
		return nil, err
	}
	return &created[DeviceType]{Location: base + "/orgs/" + in.Org + "/types/" + url.PathEscape(t.ID), Body: deviceType(t)}, nil
}

// TypeChange is a change of a device type.
type TypeChange struct {
	CertificateHours int `json:"certificate_hours" minimum:"0" maximum:"2160" doc:"The lifetime of new device certificates; 0: 24 hours."`

	Description *string `json:"description,omitempty" maxLength:"1000"`

	OwnTopicsOnly *bool `json:"own_topics_only,omitempty" doc:"It has no standard topics, and leaves those below iot-2/ to the topic rules."`
}

func (s *server) updateType(ctx context.Context, actor iam.Actor, in *struct {
	InType
	Body TypeChange
}) (*body[DeviceType], error) {
	if only := in.Body.OwnTopicsOnly; only != nil {
		if err := s.registry.Devices.SetOwnTopicsOnly(ctx, actor, in.org(), in.Type, *only); err != nil {
			return nil, err
		}
	}
	t, err := s.registry.Devices.ChangeDeviceType(ctx, actor, in.org(), in.Type, in.Body.CertificateHours, in.Body.Description)
	return reply(t, err, deviceType)
}

func (s *server) stateRoutes(r router) {
	get(r, "/orgs/{org}/devices/{type}/{id}/states", "list-device-states", "Show a device's state in each logical interface",
		byDevice(s.Twin.States, listOf(deviceState)))
	remove(r, "/orgs/{org}/devices/{type}/{id}/states/{interface}", "reset-device-state", "Reset a device's state in one interface", s.resetState)
}

// DeviceState is what is known about a device, as one logical interface has it.
type DeviceState struct {
	Interface string         `json:"interface" doc:"The id of the logical interface."`
	Alias     string         `json:"alias,omitempty" doc:"Its other name."`
	Name      string         `json:"name"`
	Values    map[string]any `json:"values"`
	Time      time.Time      `json:"time" doc:"When the last event that feeds it arrived."`
	Changed   time.Time      `json:"changed" doc:"When it last changed."`
}

func deviceState(x twin.Seen) DeviceState {
	return DeviceState{Interface: x.Interface, Alias: x.Alias, Name: x.Name, Values: x.Values, Time: utc(x.Event), Changed: utc(x.Changed)}
}

func (s *server) resetState(ctx context.Context, actor iam.Actor, in *struct {
	InDevice
	Interface string `path:"interface" minLength:"1" maxLength:"36" doc:"The id or alias of a logical interface."`
}) error {
	_, err := s.Twin.Reset(ctx, actor, in.org(), in.Type, in.ID, in.Interface)
	return err
}
