package watson

import (
	"cmp"
	"context"
	"encoding/json"
	"net/url"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/compat"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

type device struct {
	Client     string             `json:"clientId"`
	Type       string             `json:"typeId"`
	ID         string             `json:"deviceId"`
	Info       records.DeviceInfo `json:"deviceInfo"`
	Metadata   json.RawMessage    `json:"metadata"`
	Extensions json.RawMessage    `json:"extensions,omitempty"`
	Refs       refs               `json:"refs"`

	GatewayType string `json:"gatewayTypeId,omitempty"`
	GatewayID   string `json:"gatewayId,omitempty"`

	Registration registration `json:"registration"`
	Status       deviceStatus `json:"status"`
	Token        string       `json:"authToken,omitempty"` // shown once
}

// refs is where more about a device is.
type refs struct {
	Diag struct {
		Errors string `json:"errorCodes"`
		Logs   string `json:"logs"`
	} `json:"diag"`
	Location   string `json:"location"`
	Management string `json:"mgmt"`
}

// A registration says who made a device known, and when.
type registration struct {
	Auth *maker    `json:"auth,omitempty"`
	Date time.Time `json:"date"`
}

type maker struct {
	ID   string `json:"id"`
	Type string `json:"type"`
}

type deviceStatus struct {
	Alert struct {
		Enabled   bool       `json:"enabled"`
		Timestamp *time.Time `json:"timestamp,omitempty"`
	} `json:"alert"`
}

func deviceOf(d records.Device) device {
	at := base + "/device/types/" + url.PathEscape(d.Type) + "/devices/" + url.PathEscape(d.ID)
	out := device{Client: clientID(d), Type: d.Type, ID: d.ID, Info: d.Info, Metadata: object(d.Metadata),
		Refs: refs{Location: at + "/location", Management: at + "/mgmt"}, Registration: registration{Date: utc(d.Created)}}
	out.Refs.Diag.Errors, out.Refs.Diag.Logs = at+"/diag/errorCodes", at+"/diag/logs"
	out.GatewayType, out.GatewayID, _ = strings.Cut(d.Gateway, ":")
	if d.Extensions != "" {
		out.Extensions = object(d.Extensions)
	}
	if d.Maker.Kind != 0 {
		out.Registration.Auth = &maker{ID: d.Maker.ID, Type: makerType(d.Maker.Kind)}
	}
	if out.Status.Alert.Enabled = d.Alert; !d.Alerted.IsZero() {
		at := utc(d.Alerted)
		out.Status.Alert.Timestamp = &at
	}
	return out
}

func makerType(k auth.Kind) string {
	if k == auth.Application {
		return "app"
	}
	return k.String()
}

// clientID returns the client identifier with which d connects.
func clientID(d records.Device) string {
	class := "d:"
	if d.Class == records.ClassGateway {
		class = "g:"
	}
	return class + string(d.Org) + ":" + d.Type + ":" + d.ID
}

// listDevices lists devices of all types.
func (s *server) listDevices(ctx context.Context, c *compat.Call) (any, error) {
	return s.devices(ctx, c, devices.DeviceFilter{})
}

func (s *server) listDevicesOfType(ctx context.Context, c *compat.Call) (any, error) {
	if _, err := s.Registry.Devices.DeviceType(ctx, c.Actor, c.Org, c.Path("type")); err != nil {
		return nil, err
	}
	return s.devices(ctx, c, devices.DeviceFilter{Type: c.Path("type")})
}

// listAttached lists the devices that are attached to a gateway.
func (s *server) listAttached(ctx context.Context, c *compat.Call) (any, error) {
	g, err := s.Registry.Devices.Device(ctx, c.Actor, c.Org, c.Path("type"), c.Path("device"))
	if err != nil {
		return nil, err
	}
	if g.Class != records.ClassGateway {
		return nil, errs.E(errs.NotFound, "%q is not a gateway", g.ID)
	}
	return s.devices(ctx, c, devices.DeviceFilter{Gateway: g.Type + ":" + g.ID})
}

func (s *server) devices(ctx context.Context, c *compat.Call, f devices.DeviceFilter) (any, error) {
	p, f, err := readDeviceList(c, f)
	if err != nil {
		return nil, err
	}
	all, next, err := s.Registry.Devices.Devices(ctx, c.Actor, c.Org, f, p.Page)
	if err != nil {
		return nil, err
	}
	return newList(p, all, next, deviceOf, func() (int64, error) { return s.Registry.Devices.CountDevices(ctx, c.Actor, c.Org, f) })
}

// A newDevice is what a device is made from.
type newDevice struct {
	Type     string          `json:"typeId"` // where the path does not say it
	ID       string          `json:"deviceId"`
	Token    string          `json:"authToken"` // empty: it gets a new one
	Info     json.RawMessage `json:"deviceInfo"`
	Metadata json.RawMessage `json:"metadata"`
	Location json.RawMessage `json:"location"`

	Extensions  json.RawMessage `json:"extensions"`
	GatewayType string          `json:"gatewayTypeId"`
	GatewayID   string          `json:"gatewayId"`
}

// place returns where it is, if that is said.
func (n newDevice) place() (*location, error) {
	if given(n.Location) == nil {
		return nil, nil
	}
	l, err := parsePlace(n.Location)
	return &l, err
}

// device returns what is to be made, and with which token. It has the platform's defaults: a gateway is
// privileged, and the device's type gives the metadata and the fields of deviceInfo that the device lacks.
func (n newDevice) device(template records.DeviceType) (records.Device, secret.String, error) {
	d := records.Device{Org: template.Org, Type: n.Type, ID: n.ID, Registers: template.Class == records.ClassGateway}
	d.Info = template.Info
	d.Metadata = cmp.Or(string(given(n.Metadata)), template.Metadata)
	d.Extensions = string(given(n.Extensions))
	err := readInfo(n.Info, &d.Info)
	if err != nil {
		return d, secret.String{}, err
	}
	d.Gateway, err = gatewayName(n.GatewayType, n.GatewayID)
	return d, secret.New(n.Token), err
}

func (s *server) createDevice(ctx context.Context, c *compat.Call, in newDevice) (any, error) {
	in.Type = c.Path("type")
	template, err := s.Registry.Devices.Template(ctx, c.Actor, c.Org, in.Type)
	if err != nil {
		return nil, err
	}
	d, token, err := in.device(template)
	if err != nil {
		return nil, err
	}
	at, err := in.place()
	if err != nil {
		return nil, err
	}
	d, token, err = s.Registry.Devices.CreateDeviceWith(ctx, c.Actor, d, token)
	if err != nil {
		return nil, err
	}
	s.locate(ctx, c, d, at)
	out := deviceOf(d)
	out.Token = token.Reveal()
	return out, nil
}

// locate says where a new device is, and reports whether that is kept. That it is not is
// no reason to hold back the token, which is told once: the location can be set again.
func (s *server) locate(ctx context.Context, c *compat.Call, d records.Device, at *location) bool {
	if at == nil {
		return true
	}
	_, err := s.Manage.SetLocation(ctx, c.Actor, mgmt.Name{Org: d.Org, Type: d.Type, ID: d.ID}, at.domain())
	if err != nil && ctx.Err() == nil { // without time none of the rest is kept either
		s.Log.WarnContext(ctx, "the location of a new device was not kept", "org", string(d.Org), "device", d.Type+":"+d.ID, "err", err)
	}
	return err == nil
}

func (s *server) getDevice(ctx context.Context, c *compat.Call) (any, error) {
	d, err := s.Registry.Devices.Device(ctx, c.Actor, c.Org, c.Path("type"), c.Path("device"))
	return reply(d, err, deviceOf)
}

// A deviceChange changes what is neither absent nor null.
type deviceChange struct {
	Info       json.RawMessage `json:"deviceInfo"`
	Metadata   json.RawMessage `json:"metadata"`
	Extensions json.RawMessage `json:"extensions"`
	Status     struct {
		Alert struct {
			Enabled *bool `json:"enabled"`
		} `json:"alert"`
	} `json:"status"`

	GatewayType *string `json:"gatewayTypeId"` // empty with GatewayID: it is detached
	GatewayID   *string `json:"gatewayId"`
	Token       string  `json:"authToken"` // only the present one

	AdoptMetadata bool `json:"adoptMetadata"` // ours, not Watson's
}

func (x deviceChange) details() records.DetailsChange {
	return records.DetailsChange{Info: given(x.Info), Metadata: given(x.Metadata), Extensions: given(x.Extensions), Alert: x.Status.Alert.Enabled,
		AdoptMetadata: x.AdoptMetadata}
}

func (s *server) updateDevice(ctx context.Context, c *compat.Call, in deviceChange) (any, error) {
	d, err := s.changeDevice(ctx, c, deviceName{c.Path("type"), c.Path("device")}, in)
	return reply(d, err, deviceOf)
}

// changeDevice makes all of a change, or none of it.
func (s *server) changeDevice(ctx context.Context, c *compat.Call, name deviceName, x deviceChange) (records.Device, error) {
	if err := s.checkSameToken(ctx, c, name, x.Token); err != nil {
		return records.Device{}, err
	}
	if x.GatewayType == nil && x.GatewayID == nil {
		return s.Registry.Devices.DescribeDevice(ctx, c.Actor, c.Org, name.Type, name.ID, x.details())
	}
	var typ, id string
	set(&typ, x.GatewayType)
	set(&id, x.GatewayID)
	gateway, err := gatewayName(typ, id)
	if err != nil {
		return records.Device{}, err
	}
	d, err := s.Registry.Devices.Device(ctx, c.Actor, c.Org, name.Type, name.ID)
	if err != nil {
		return d, err
	}
	if d.Gateway == gateway { // scripts send back what they have read, which takes no right to the gateway
		return s.Registry.Devices.DescribeDevice(ctx, c.Actor, c.Org, name.Type, name.ID, x.details())
	}
	err = s.Registry.Atomically(ctx, c.Actor, c.Org, func(ctx context.Context) error {
		if _, err := s.Registry.Devices.DescribeDevice(ctx, c.Actor, c.Org, name.Type, name.ID, x.details()); err != nil {
			return err
		}
		return s.Registry.Devices.SetDeviceGateway(ctx, c.Actor, c.Org, name.Type, name.ID, gateway)
	})
	if err != nil {
		return d, err
	}
	changed, err := s.Registry.Devices.Device(ctx, c.Actor, c.Org, name.Type, name.ID)
	if errs.CodeOf(err) == errs.NotFound { // it has left the caller's groups
		d.Gateway = gateway
		return d, nil
	}
	return changed, err
}

// checkSameToken refuses an update that would change a device's token. A script may send back what it has registered.
func (s *server) checkSameToken(ctx context.Context, c *compat.Call, name deviceName, token string) error {
	if token == "" {
		return nil
	}
	device := records.DeviceName{Type: name.Type, ID: name.ID}
	same, err := s.Registry.Credentials.IsDeviceToken(ctx, c.Actor, c.Org, device, secret.New(token))
	if err != nil || same {
		return err
	}
	return errs.E(errs.Invalid, "authToken cannot be changed here; use keepmq device rotate")
}

// gatewayName returns "type:id" of a gateway, or "" for none.
func gatewayName(typ, id string) (string, error) {
	if typ == "" && id == "" {
		return "", nil
	}
	if typ == "" || id == "" {
		return "", errs.E(errs.Invalid, "gatewayTypeId and gatewayId must be given together")
	}
	if err := auth.CheckName("gatewayTypeId", typ); err != nil {
		return "", err
	}
	return typ + ":" + id, nil
}

func (s *server) deleteDevice(ctx context.Context, c *compat.Call) (any, error) {
	return nil, s.Registry.Devices.DeleteDevice(ctx, c.Actor, c.Org, c.Path("type"), c.Path("device"))
}
