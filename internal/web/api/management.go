package api

import (
	"context"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func (s *server) managementRoutes(r router) {
	const device = "/orgs/{org}/devices/{type}/{id}"
	get(r, device+"/management", "get-device-management", "What a managed device supports, and its firmware", s.getManaged)
	single(r, device+"/location", "get-device-location", "Where a device is", s.getLocation)
	replace(r, device+"/location", "put-device-location", "Set a device's location", s.putLocation)
	single(r, device+"/diagnostics", "get-device-diagnostics", "List a device's log of the last seven days, newest first", s.getDiagnostics)
	remove(r, device+"/diagnostics", "clear-device-diagnostics", "Clear a device's diagnostics", s.clearDiagnostics)
	get(r, "/orgs/{org}/requests", "list-requests", "List management requests, newest first", s.listRequests)
	create(r, "/orgs/{org}/requests", "create-request", "Send a management request; it is refused unless every device supports it", s.createRequest)
	single(r, "/orgs/{org}/requests/{id}", "get-request", "Show a request to devices", byID[InOrgItem](s.Manage.Request, askedOf))
	get(r, "/orgs/{org}/requests/{id}/devices", "list-request-devices", "List a request's status for each device", s.listProgress)
	end(r, "/orgs/{org}/requests/{id}/cancel", "cancel-request", "Cancel a request; devices finish what they have started",
		doByID[InOrgItem](s.Manage.Cancel))
	remove(r, "/orgs/{org}/requests/{id}", "delete-request", "Forget a request", doByID[InOrgItem](s.Manage.Delete))
	get(r, "/orgs/{org}/action-bundles", "list-action-bundles", "List the organisation's custom device actions",
		byOrg(s.Manage.Bundles, listOf(bundle)))
	replace(r, "/orgs/{org}/action-bundles/{id}", "put-action-bundle", "Create or change a bundle of custom actions", s.putBundle)
	remove(r, "/orgs/{org}/action-bundles/{id}", "delete-action-bundle", "Delete a bundle of actions; running requests continue",
		doByID[InOrgItem](s.Manage.DeleteBundle))
}

func (in InDevice) name() mgmt.Name { return mgmt.Name{Org: in.org(), Type: in.Type, ID: in.ID} }

// Firmware is the firmware of a managed device.
type Firmware struct {
	Version  string     `json:"version,omitempty"`
	Name     string     `json:"name,omitempty"`
	URI      string     `json:"uri,omitempty"`
	Verifier string     `json:"verifier,omitempty"`
	State    *int       `json:"state,omitempty" doc:"0 idle, 1 downloading, 2 downloaded."`
	Update   *int       `json:"update_status,omitempty" doc:"0 success, 1 in progress, 2 out of memory, 3 connection lost, 4 not verified, 5 unsupported image, 6 invalid URI."`
	Updated  *time.Time `json:"updated,omitempty"`
}

// Managed is a device that has said that it is managed.
type Managed struct {
	Supports []string   `json:"supports" doc:"deviceActions, firmwareActions, and ids of action bundles."`
	Dormant  *time.Time `json:"dormant,omitempty" doc:"When its managed state expires, unless it renews it. Absent: never."`
	Active   time.Time  `json:"active" doc:"When it last reported, accurate to an hour."`
	Firmware Firmware   `json:"firmware"`
}

func (s *server) getManaged(ctx context.Context, actor iam.Actor, in *InDevice) (*body[Managed], error) {
	m, err := s.Manage.Managed(ctx, actor, in.name())
	if err != nil {
		return nil, err
	}
	f := m.Firmware
	return &body[Managed]{Body: Managed{Supports: append([]string{}, m.Supports...), Dormant: optional(m.Dormant), Active: utc(m.Active),
		Firmware: Firmware{f.Version, f.Name, f.URI, f.Verifier, f.State, f.UpdateStatus, f.Updated}}}, nil
}

// Place is where something is.
type Place struct {
	Longitude float64    `json:"longitude" minimum:"-180" maximum:"180" doc:"Degrees, WGS 84."`
	Latitude  float64    `json:"latitude" minimum:"-90" maximum:"90" doc:"Degrees, WGS 84."`
	Elevation *float64   `json:"elevation,omitempty" doc:"Metres."`
	Accuracy  *float64   `json:"accuracy,omitempty" minimum:"0" doc:"Metres."`
	Measured  *time.Time `json:"measured,omitempty" doc:"Absent: now."`
}

// Location is where a device is.
type Location struct {
	Place
	Updated time.Time `json:"updated"`
}

func location(l mgmt.Location) Location {
	return Location{Place{l.Longitude, l.Latitude, l.Elevation, l.Accuracy, optional(l.Measured)}, utc(l.Updated)}
}

func (s *server) getLocation(ctx context.Context, actor iam.Actor, in *InDevice) (*body[Location], error) {
	l, err := s.Manage.Location(ctx, actor, in.name())
	return reply(l, err, location)
}

func (s *server) putLocation(ctx context.Context, actor iam.Actor, in *struct {
	InDevice
	Body Place
}) (*body[Location], error) {
	p := in.Body
	l := mgmt.Location{Place: mgmt.Place{Longitude: p.Longitude, Latitude: p.Latitude, Elevation: p.Elevation, Accuracy: p.Accuracy}}
	if p.Measured != nil {
		l.Measured = *p.Measured
	}
	l, err := s.Manage.SetLocation(ctx, actor, in.name(), l)
	return reply(l, err, location)
}

// LogEntry is one thing that was noted about a device.
type LogEntry struct {
	ID       string    `json:"id"`
	Message  string    `json:"message"`
	Severity int       `json:"severity" doc:"0 information, 1 warning, 2 error."`
	Data     []byte    `json:"data,omitempty"`
	Logged   time.Time `json:"logged"`
}

// ErrorCode is one that was noted about a device.
type ErrorCode struct {
	Code   int64     `json:"code"`
	Logged time.Time `json:"logged"`
}

// Diagnostics is what was noted about a device.
type Diagnostics struct {
	Log        []LogEntry  `json:"log"`
	ErrorCodes []ErrorCode `json:"error_codes"`
}

func (s *server) getDiagnostics(ctx context.Context, actor iam.Actor, in *InDevice) (*body[Diagnostics], error) {
	entries, err := s.Manage.Log(ctx, actor, in.name())
	if err != nil {
		return nil, err
	}
	codes, err := s.Manage.ErrorCodes(ctx, actor, in.name())
	if err != nil {
		return nil, err
	}
	d := Diagnostics{Log: []LogEntry{}, ErrorCodes: []ErrorCode{}}
	for _, e := range entries {
		d.Log = append(d.Log, LogEntry{e.ID, e.Message, e.Severity, e.Data, utc(e.Logged)})
	}
	for _, c := range codes {
		d.ErrorCodes = append(d.ErrorCodes, ErrorCode{c.Code, utc(c.Logged)})
	}
	return &body[Diagnostics]{Body: d}, nil
}

func (s *server) clearDiagnostics(ctx context.Context, actor iam.Actor, in *InDevice) error {
	if err := s.Manage.ClearLog(ctx, actor, in.name()); err != nil {
		return err
	}
	return s.Manage.ClearErrorCodes(ctx, actor, in.name())
}

// NewRequest is what a request to devices is made of.
type NewRequest struct {
	Action     string            `json:"action" maxLength:"73" doc:"device/reboot, device/factoryReset, firmware/download, firmware/update, or bundle/action."`
	Parameters map[string]string `json:"parameters,omitempty" doc:"Of firmware/download: uri, name, version and verifier. Of a bundle's action: as it says."`
	Devices    []DeviceName      `json:"devices" minItems:"1" maxItems:"500"`
	Timeout    int               `json:"timeout_seconds,omitempty" minimum:"10" maximum:"604800" default:"3600" doc:"After this, devices that are not done have failed."`
	Override   bool              `json:"override,omitempty" doc:"Cancel the devices' running requests."`
}

// Request is a request to devices.
type Request struct {
	ID         string            `json:"id"`
	Action     string            `json:"action"`
	Parameters map[string]string `json:"parameters,omitempty"`
	Maker      string            `json:"maker" doc:"Who asked, as kind:org:id."`
	Created    time.Time         `json:"created"`
	Expires    time.Time         `json:"expires"`
	Cancelled  *time.Time        `json:"cancelled,omitempty"`
	Devices    int               `json:"devices" doc:"How many were asked."`
	Running    int               `json:"running" doc:"How many of them are not done."`
}

func askedOf(r mgmt.Request) Request {
	out := Request{ID: r.ID, Action: r.Action, Parameters: map[string]string{}, Maker: r.Maker, Created: utc(r.Created), Expires: utc(r.Expires),
		Cancelled: optional(r.Cancelled), Devices: r.Devices, Running: r.Running}
	for _, p := range r.Parameters {
		out.Parameters[p.Name] = p.Value
	}
	return out
}

func (s *server) listRequests(ctx context.Context, actor iam.Actor, in *inOrgPage) (*body[list[Request]], error) {
	all, err := s.Manage.Requests(ctx, actor, in.org(), in.After, in.Limit)
	if err != nil {
		return nil, err
	}
	return newList(all, next(all, in.Limit, func(r mgmt.Request) string { return r.ID }), askedOf), nil
}

func (s *server) createRequest(ctx context.Context, actor iam.Actor, in *inOrgBody[NewRequest]) (*body[Request], error) {
	n := mgmt.NewRequest{Action: in.Body.Action, Devices: deviceNames(in.Body.Devices), Timeout: time.Duration(in.Body.Timeout) * time.Second, Override: in.Body.Override}
	for name, value := range in.Body.Parameters {
		n.Parameters = append(n.Parameters, mgmt.Parameter{Name: name, Value: value})
	}
	r, err := s.Manage.Initiate(ctx, actor, in.org(), n)
	return reply(r, err, askedOf)
}

// Progress is what has become of a request for one device.
type Progress struct {
	DeviceName
	Status  string    `json:"status" enum:"succeeded,running,failed,timed out,cancelled"`
	Message string    `json:"message,omitempty" doc:"Why."`
	Updated time.Time `json:"updated"`
}

func (s *server) listProgress(ctx context.Context, actor iam.Actor, in *struct {
	InOrgItem
	InPage
}) (*body[list[Progress]], error) {
	typ, id, _ := strings.Cut(in.After, ":")
	all, err := s.Manage.Progress(ctx, actor, in.org(), in.ID, records.DeviceName{Type: typ, ID: id}, in.Limit)
	if err != nil {
		return nil, err
	}
	last := next(all, in.Limit, func(p mgmt.Progress) string { return p.Device.Type + ":" + p.Device.ID })
	return newList(all, last, func(p mgmt.Progress) Progress {
		return Progress{DeviceName(p.Device), p.Status.String(), p.Message, utc(p.Updated)}
	}), nil
}

// ActionParameter is one that an action takes.
type ActionParameter struct {
	Name     string `json:"name" minLength:"1" maxLength:"100"`
	Pattern  string `json:"pattern,omitempty" maxLength:"500" doc:"A regular expression (RE2) that the whole value must match."`
	Required bool   `json:"required,omitempty"`
	Default  string `json:"default,omitempty" maxLength:"2048"`
}

// ActionBundle is actions that an organisation has thought of for its devices.
type ActionBundle struct {
	Description string                       `json:"description,omitempty" maxLength:"500"`
	Version     string                       `json:"version,omitempty" maxLength:"100"`
	Actions     map[string][]ActionParameter `json:"actions" doc:"The parameters of each action, by its id."`
}

// NamedBundle is an ActionBundle with its id.
type NamedBundle struct {
	ID string `json:"id"`
	ActionBundle
	Updated time.Time `json:"updated"`
}

func bundle(b mgmt.Bundle) NamedBundle {
	out := NamedBundle{ID: b.ID, ActionBundle: ActionBundle{Description: b.Description["en"], Version: b.Version, Actions: map[string][]ActionParameter{}}, Updated: utc(b.Updated)}
	for id, a := range b.Actions {
		all := []ActionParameter{}
		for _, p := range a.Parameters {
			all = append(all, ActionParameter{p.Name, p.Pattern, p.Required, p.Default})
		}
		out.Actions[id] = all
	}
	return out
}

func (s *server) putBundle(ctx context.Context, actor iam.Actor, in *struct {
	InOrgItem
	Body ActionBundle
}) (*body[NamedBundle], error) {
	b := mgmt.Bundle{ID: in.ID, Version: in.Body.Version, Actions: map[string]mgmt.BundleAction{}}
	if in.Body.Description != "" {
		b.Description = map[string]string{"en": in.Body.Description}
	}
	for id, parameters := range in.Body.Actions {
		var a mgmt.BundleAction
		for _, p := range parameters {
			a.Parameters = append(a.Parameters, mgmt.BundleParameter{Name: p.Name, Pattern: p.Pattern, Required: p.Required, Default: p.Default})
		}
		b.Actions[id] = a
	}
	made, err := s.Manage.PutBundle(ctx, actor, in.org(), b, true)
	if err != nil && errs.CodeOf(err) == errs.NotFound {
		made, err = s.Manage.PutBundle(ctx, actor, in.org(), b, false)
	}
	return reply(made, err, bundle)
}
