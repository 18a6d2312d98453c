package api

import (
	"bytes"
	"context"
	"encoding/json"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func (s *server) detailRoutes(r router) {
	get(r, "/orgs/{org}/devices/{type}/{id}/connection", "get-device-connection", "Show a device's connection state and recent connections", s.getConnection)
}

// DeviceInfo says what a device is.
type DeviceInfo struct {
	SerialNumber        string `json:"serial_number,omitempty" maxLength:"500"`
	Manufacturer        string `json:"manufacturer,omitempty" maxLength:"500"`
	Model               string `json:"model,omitempty" maxLength:"500"`
	DeviceClass         string `json:"device_class,omitempty" maxLength:"500"`
	Description         string `json:"description,omitempty" maxLength:"500"`
	FirmwareVersion     string `json:"firmware_version,omitempty" maxLength:"500"`
	HardwareVersion     string `json:"hardware_version,omitempty" maxLength:"500"`
	DescriptiveLocation string `json:"descriptive_location,omitempty" maxLength:"500"`
}

// DeviceInfoChange changes what it names; an empty text takes it away.
type DeviceInfoChange struct {
	SerialNumber        *string `json:"serial_number,omitempty" maxLength:"500"`
	Manufacturer        *string `json:"manufacturer,omitempty" maxLength:"500"`
	Model               *string `json:"model,omitempty" maxLength:"500"`
	DeviceClass         *string `json:"device_class,omitempty" maxLength:"500"`
	Description         *string `json:"description,omitempty" maxLength:"500"`
	FirmwareVersion     *string `json:"firmware_version,omitempty" maxLength:"500"`
	HardwareVersion     *string `json:"hardware_version,omitempty" maxLength:"500"`
	DescriptiveLocation *string `json:"descriptive_location,omitempty" maxLength:"500"`
}

// detailsChange returns the change that info and metadata ask for, and whether they do.
func detailsChange(info *DeviceInfoChange, metadata map[string]any) (c records.DetailsChange, ok bool) {
	if info != nil {
		c.Info, _ = json.Marshal(devices.DeviceInfoChange(*info)) // texts always marshal
	}
	if metadata != nil {
		c.Metadata, _ = json.Marshal(metadata) // it was JSON
	}
	return c, info != nil || metadata != nil
}

// An exactObject is a JSON object whose numbers keep all their digits.
type exactObject map[string]any

// UnmarshalJSON implements json.Unmarshaler.
func (o *exactObject) UnmarshalJSON(text []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	return decoder.Decode((*map[string]any)(o))
}

// text returns the object as JSON, or "" for nil.
func (o exactObject) text() string {
	if o == nil {
		return ""
	}
	text, _ := json.Marshal(o) // it was JSON
	return string(text)
}

// metadata returns stored metadata.
func metadata(s string) (m exactObject) {
	if s != "" {
		_ = json.Unmarshal([]byte(s), &m) // it was checked before it was stored
	}
	return m
}

// Connection is whether a device is connected, and what was lately.
type Connection struct {
	Connected    bool             `json:"connected"`
	Since        *time.Time       `json:"since,omitempty" doc:"When it connected last."`
	Disconnected *time.Time       `json:"disconnected,omitempty" doc:"When it was disconnected last."`
	Cause        string           `json:"cause,omitempty" enum:"client,server,network" doc:"Who ended the last connection."`
	Reason       string           `json:"reason,omitempty"`
	Protocol     string           `json:"protocol,omitempty" doc:"The version of MQTT."`
	Address      string           `json:"address,omitempty"`
	Log          []ConnectionLine `json:"log" doc:"What happened to its connections, latest first."`
}

// ConnectionLine is one thing that happened to a device's connection.
type ConnectionLine struct {
	Time    time.Time `json:"time"`
	Message string    `json:"message"`
}

func (s *server) getConnection(ctx context.Context, actor iam.Actor, in *InDevice) (*body[Connection], error) {
	d, err := s.registry.Devices.Device(ctx, actor, in.org(), in.Type, in.ID)
	if err != nil {
		return nil, err
	}
	x, err := s.Presence.State(ctx, actor, in.org(), device(d).ClientID)
	if err != nil && errs.CodeOf(err) != errs.NotFound { // that one was never connected is an answer
		return nil, err
	}
	out := Connection{Connected: x.Connected, Since: known(x.Since), Disconnected: known(x.Until), Cause: x.Cause, Reason: x.Reason,
		Protocol: x.Protocol, Address: x.Address, Log: make([]ConnectionLine, 0, len(x.Log))}
	for _, l := range x.Log {
		out.Log = append(out.Log, connectionLine(l))
	}
	return &body[Connection]{Body: out}, nil
}

func connectionLine(l presence.Line) ConnectionLine {
	return ConnectionLine{Time: utc(l.At), Message: l.Message}
}

// known returns a time, or nil if it is not known.
func known(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	t = utc(t)
	return &t
}
