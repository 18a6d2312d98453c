package api

import (
	"cmp"
	"context"
	"net/url"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func (s *server) deviceRoutes(r router) {
	create(r, "/orgs/{org}/devices", "create-device", "Create a device; its token is shown once", s.createDevice)
	single(r, "/orgs/{org}/devices/{type}/{id}", "get-device", "Show a device", s.getDevice)
	update(r, "/orgs/{org}/devices/{type}/{id}", "update-device", "Disable, enable, attach or describe a device, or let a gateway register devices",
		s.updateDevice)
	remove(r, "/orgs/{org}/devices/{type}/{id}", "delete-device", "Delete a device", s.deleteDevice)
	act(r, "/orgs/{org}/devices/{type}/{id}/token", "rotate-device-token", "Replace a device's token", s.rotateDeviceToken)
}

// Device is a device or gateway as the API shows it.
type Device struct {
	Type     string `json:"type"`
	ID       string `json:"id"`
	Class    string `json:"class" enum:"Device,Gateway"`
	ClientID string `json:"client_id" doc:"The MQTT client identifier with which it connects."`
	Gateway  string `json:"gateway,omitempty" doc:"The gateway it is attached to, as type:id."`
	Disabled bool   `json:"disabled"`

	Through string `json:"through,omitempty" doc:"The client that has last published for it, as kind:id, if that was not the device or its gateway."`

	SharedClients []string `json:"shared_clients,omitempty" doc:"Not in lists: all clients that have spoken for it and are not its own, as kind:id."`

	OwnCredential bool `json:"own_credential,omitempty" doc:"It signs in by itself, so no shared credential may use the topics of its mapping."`

	Registers bool `json:"registers,omitempty" doc:"The gateway registers and attaches unknown devices of existing types."`
	Connected bool `json:"connected,omitempty" doc:"Only in the list of an organisation's devices: it is online. This lags by about two seconds."`

	State    string     `json:"state,omitempty" enum:"online,offline,refused,disabled" doc:"Only in that list. Online includes devices of a connected gateway."`
	LastSeen *time.Time `json:"last_seen,omitempty" doc:"Only in that list: when it was last online, asked for updates, or reported through another client."`
	Alarms   int        `json:"alarms,omitempty" doc:"Only in that list: how many open alarms it has."`
	Value    any        `json:"value,omitempty" doc:"Only in a list that is sorted by a channel: its latest number, or the start of its text."`

	ValueUnit string `json:"value_unit,omitempty" doc:"The unit of that number, if it is known. Numbers of one quantity are converted to one unit."`

	Created time.Time `json:"created"`

	Info     DeviceInfo  `json:"info"`
	Metadata exactObject `json:"metadata,omitempty" doc:"Custom metadata."`

	StatedMetadata string `json:"stated_metadata,omitempty" doc:"The owner's metadata as JSON, if the device has reported other. Conditions see this."`

	Warning string `json:"warning,omitempty" doc:"Not in lists: the side effects of a change, such as other groups, or why a gateway does not act for a device."`
}

func device(d records.Device) Device {
	class := "d"
	if d.Class == "Gateway" {
		class = "g"
	}
	through := ""
	if p, ok := d.Through(); ok && p.ID != d.Gateway {
		through = p.Kind.String() + ":" + p.ID
	}
	return Device{
		Through: through, Type: d.Type, ID: d.ID, Class: d.Class, Gateway: d.Gateway, Registers: d.Registers, Disabled: d.Disabled, Created: utc(d.Created),
		Info: DeviceInfo(d.Info), Metadata: metadata(d.Metadata), StatedMetadata: d.StatedMetadata, OwnCredential: d.OwnCredential,
		ClientID: class + ":" + string(d.Org) + ":" + d.Type + ":" + d.ID,
	}
}

// DeviceWithToken is a device together with its new token.
type DeviceWithToken struct {
	Device
	Token string `json:"token" doc:"Shown this once; the server keeps a hash only."`

	Username string `json:"username,omitempty" doc:"With own topics: the MQTT user name with which any client identifier works."`
	Topic    string `json:"topic,omitempty" doc:"With own topics: a topic for its events, if its type's mapping gives one."`
}

// Token is a new secret of something that exists.
type Token struct {
	Token string `json:"token" doc:"Shown this once; the server keeps a hash only."`
	RotationEnds
}

// RotationEnds say when the new and the old secret of a rotation expire.
type RotationEnds struct {
	Expires     *time.Time `json:"expires,omitempty" doc:"When the new one expires; absent: never."`
	BeforeUntil *time.Time `json:"before_until,omitempty" doc:"When the old one expires; absent: at once. An overlap does not extend its own expiry."`
}

func rotationEnds(r credentials.Rotated) RotationEnds {
	var ends RotationEnds
	if !r.Expires.IsZero() {
		ends.Expires = new(utc(r.Expires))
	}
	if !r.BeforeUntil.IsZero() {
		ends.BeforeUntil = new(utc(r.BeforeUntil))
	}
	return ends
}

func tokenOf(r credentials.Rotated) Token {
	return Token{Token: r.Token.Reveal(), RotationEnds: rotationEnds(r)}
}

type InDevice struct {
	InType
	ID string `path:"id" minLength:"1" maxLength:"128" doc:"The device id."`
}

// id hides that of InType, so that byID cannot mistake a device for its type.
func (in InDevice) id() (typ, id string) { return in.Type, in.ID }

// NewDevice is what a device is created from.
type NewDevice struct {
	Type    string `json:"type" minLength:"1" maxLength:"36"`
	ID      string `json:"id" minLength:"1" maxLength:"128" pattern:"^[A-Za-z0-9.:_-]+$" patternDescription:"letters, digits, colon, dot, underscore and hyphen"`
	Gateway string `json:"gateway,omitempty" maxLength:"165" doc:"The gateway it is attached to, as type:id."`

	Registers bool `json:"registers,omitempty" doc:"Lets a gateway register devices by publishing or subscribing for them."`

	Token    string      `json:"token,omitempty" minLength:"8" maxLength:"36" doc:"An existing token, such as one from another platform. Default: a generated one."`
	Info     *DeviceInfo `json:"info,omitempty"`
	Metadata exactObject `json:"metadata,omitempty" doc:"Custom metadata; up to 8 KiB."`

	StatedMetadata string `json:"stated_metadata,omitempty" maxLength:"8192" doc:"As in a device, for moving one from another server."`

	KeepHistory bool `json:"keep_history,omitempty" doc:"Take over the history and alarms of the deleted device with this id. Not in imports."`
}

func (n NewDevice) record(org auth.OrgID) records.Device {
	d := records.Device{Org: org, Type: n.Type, ID: n.ID, Gateway: n.Gateway, Registers: n.Registers, StatedMetadata: n.StatedMetadata}
	if n.Info != nil {
		d.Info = records.DeviceInfo(*n.Info)
	}
	if c, ok := detailsChange(nil, n.Metadata); ok {
		d.Metadata = string(c.Metadata)
	}
	return d
}

func (s *server) createDevice(ctx context.Context, actor iam.Actor, in *inOrgBody[NewDevice]) (*created[DeviceWithToken], error) {
	names, err := s.registry.Hostnames.Directory(ctx)
	if err != nil {
		return nil, err
	}
	createWith := s.registry.Devices.CreateDeviceWith
	if in.Body.KeepHistory {
		createWith = s.registry.Devices.ReplaceDevice
	}
	d, token, err := createWith(ctx, actor, in.Body.record(in.org()), secret.New(in.Body.Token))
	if err != nil {
		return nil, err
	}
	out := DeviceWithToken{Device: device(d), Token: token.Reveal()}
	out.Warning = warning.From(ctx).String()
	if names.HasUsers(d.Org) {
		out.Username = names.Username(d.Org, d.Principal().ID)
		// The token must be shown even if the type cannot be read.
		if t, err := s.registry.Devices.DeviceType(ctx, actor, d.Org, d.Type); err == nil {
			out.Topic = exampleTopic(t.Mapping, d.ID)
		}
	}
	return &created[DeviceWithToken]{
		Location: base + "/orgs/" + in.Org + "/devices/" + url.PathEscape(d.Type) + "/" + url.PathEscape(d.ID),
		Body:     out,
	}, nil
}

func (s *server) getDevice(ctx context.Context, actor iam.Actor, in *InDevice) (*body[Device], error) {
	d, err := s.registry.Devices.Device(ctx, actor, in.org(), in.Type, in.ID)
	if err != nil {
		return nil, err
	}
	signIn, err := s.registry.Devices.SignIn(ctx, d)
	if err != nil {
		return nil, err
	}
	out := device(d)
	for _, client := range signIn.Shared {
		if client.Bridge != "" {
			out.SharedClients = append(out.SharedClients, "bridge:"+client.Bridge)
		} else if client.ID != d.Gateway {
			out.SharedClients = append(out.SharedClients, client.Kind.String()+":"+client.ID)
		}
	}
	out.Warning, err = s.registry.Credentials.TheftWarning(ctx, d)
	if err != nil || out.Warning != "" {
		return &body[Device]{Body: out}, err
	}
	out.Warning, err = s.registry.Devices.GatewayWarning(ctx, actor, d)
	return &body[Device]{Body: out}, err
}

// DeviceChange is a change of a device; what is absent stays as it is.
type DeviceChange struct {
	Gateway  *string `json:"gateway,omitempty" maxLength:"165" doc:"The gateway it is attached to, as type:id; empty for none."`
	Disabled *bool   `json:"disabled,omitempty" doc:"Disabled: its connection is closed at once and new ones are refused."`

	Registers *bool `json:"registers,omitempty" doc:"Lets a gateway register devices by publishing or subscribing for them."`

	OwnCredential *bool `json:"own_credential,omitempty" doc:"False lets a shared credential speak for it, until it next uses one of its own."`

	Info     *DeviceInfoChange `json:"info,omitempty"`
	Metadata exactObject       `json:"metadata,omitempty" doc:"Replaces the custom metadata; up to 8 KiB. Unchanged values that the device reported stay the device's."`

	MetadataPatch exactObject `json:"metadata_patch,omitempty" doc:"Changes only these keys of the metadata. Objects are merged, and null removes a key."`

	AdoptMetadata bool `json:"adopt_metadata,omitempty" doc:"Make all its metadata the owner's, also what it has reported. That can move it to other groups."`
}

func (s *server) updateDevice(ctx context.Context, actor iam.Actor, in *struct {
	InDevice
	Body DeviceChange
}) (*body[Device], error) {
	contentType := requestOf(ctx).raw.Header.Get("Content-Type")
	if in.Body.Metadata != nil && in.Body.MetadataPatch != nil {
		return nil, errs.E(errs.Invalid, "give metadata or metadata_patch, not both")
	}
	if in.Body.Metadata != nil && strings.HasPrefix(contentType, "application/merge-patch+json") {
		in.Body.MetadataPatch, in.Body.Metadata = in.Body.Metadata, nil
	}
	err := s.registry.Atomically(ctx, actor, in.org(), func(ctx context.Context) error {
		if in.Body.Gateway != nil {
			if err := s.registry.Devices.SetDeviceGateway(ctx, actor, in.org(), in.Type, in.ID, *in.Body.Gateway); err != nil {
				return err
			}
		}
		if in.Body.Registers != nil {
			if err := s.registry.Devices.SetDeviceRegisters(ctx, actor, in.org(), in.Type, in.ID, *in.Body.Registers); err != nil {
				return err
			}
		}
		if in.Body.OwnCredential != nil {
			if err := s.registry.Devices.SetOwnCredential(ctx, actor, in.org(), in.Type, in.ID, *in.Body.OwnCredential); err != nil {
				return err
			}
		}
		if in.Body.Disabled != nil {
			if err := s.registry.Devices.SetDeviceDisabled(ctx, actor, in.org(), in.Type, in.ID, *in.Body.Disabled); err != nil {
				return err
			}
		}
		if c, ok := detailsChange(in.Body.Info, in.Body.Metadata); ok || in.Body.AdoptMetadata || in.Body.MetadataPatch != nil {
			c.MetadataPatch = in.Body.MetadataPatch.text()
			c.AdoptMetadata = in.Body.AdoptMetadata
			if _, err := s.registry.Devices.DescribeDevice(access.WithDirectChange(ctx), actor, in.org(), in.Type, in.ID, c); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	warnings := warning.From(ctx).String()
	out, err := s.getDevice(ctx, actor, &in.InDevice)
	if errs.CodeOf(err) == errs.NotFound && warnings != "" {
		return nil, errs.E(errs.NotFound, "the change is saved, and has moved the device out of your groups")
	}
	if err != nil {
		return nil, err
	}
	out.Body.Warning = cmp.Or(warnings, out.Body.Warning)
	return out, nil
}

func (s *server) deleteDevice(ctx context.Context, actor iam.Actor, in *InDevice) error {
	return s.registry.Devices.DeleteDevice(ctx, actor, in.org(), in.Type, in.ID)
}

func (s *server) rotateDeviceToken(ctx context.Context, actor iam.Actor, in *struct {
	InDevice
	Body *Rotation
}) (*body[Token], error) {
	token, err := s.registry.Credentials.Rotate(ctx, actor, in.who(), in.Body.of())
	return reply(token, err, tokenOf)
}
