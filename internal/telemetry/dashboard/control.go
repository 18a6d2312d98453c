package dashboard

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/device/command"
	"github.com/keepmq/keepmq/internal/device/desired"
	"github.com/keepmq/keepmq/internal/device/desired/document"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

const (
	maxControls = 24 // devices in one panel
	// valuePlace stands for the value in the payload of a switch's or a slider's command.
	valuePlace = "$value"
)

// The positions of a switch.
const (
	On  = "on"
	Off = "off"
)

// A PanelControl is what a switch, a slider or a button does to a device: it sets desired state, or sends a command.
type PanelControl struct {
	Key      string  `json:"key,omitempty" doc:"The key of desired state that it sets, such as heating.target."`
	Command  string  `json:"command,omitempty" doc:"Or the command that it sends."`
	Payload  string  `json:"payload,omitempty" doc:"Of the command. $value stands for that of a switch or a slider, and is the default there."`
	On       string  `json:"on,omitempty" doc:"The value of a switch that is on, or what a button sets: JSON, or else a string. Default: true."`
	Off      string  `json:"off,omitempty" doc:"The value of a switch that is off. Default: false."`
	Interval float64 `json:"interval,omitempty" doc:"Between the positions of a slider. 0: one."`
	Confirm  bool    `json:"confirm,omitempty" doc:"Ask before each use."`
}

func (p Panel) checkControl() error {
	x := p.Control
	switch {
	case !p.IsControl() && x == nil:
		return nil
	case !p.IsControl():
		return errs.E(errs.Invalid, "only a switch, a slider or a button has a control")
	case x == nil || (x.Key == "") == (x.Command == ""):
		return errs.E(errs.Invalid, "control needs either a key of desired state or a command")
	case slices.ContainsFunc([]string{x.Key, x.Command, x.On, x.Off}, func(s string) bool { return !safetext.IsLine(s, reading.MaxName) }):
		return errs.E(errs.Invalid, "control: key, command, on and off must each be one line of at most %d characters", reading.MaxName)
	case !safetext.IsLine(x.Payload, MaxText):
		return errs.E(errs.Invalid, "control: payload must be one line of at most %d characters", MaxText)
	case x.Key != "" && x.Payload != "":
		return errs.E(errs.Invalid, "control: only a command has a payload")
	case p.Kind != KindButton && x.Payload != "" && !strings.Contains(x.Payload, valuePlace):
		return errs.E(errs.Invalid, `control: the payload of a %s needs $value, as in {"level": $value}`, p.Kind)
	case p.Kind == KindSwitch && x.valueOf(On) == x.valueOf(Off):
		return errs.E(errs.Invalid, "control: on and off must differ")
	case p.Kind == KindSlider && (p.Min == nil || p.Max == nil):
		return errs.E(errs.Invalid, "a slider needs min and max")
	case p.Kind == KindSlider && !(x.Interval >= 0 && x.SliderInterval() <= *p.Max-*p.Min):
		return errs.E(errs.Invalid, "control: interval must be above 0, and at most the distance from min to max")
	}
	if p.Kind == KindSlider {
		return p.checkValue("0")
	}
	if err := p.checkValue(x.valueOf(On)); err != nil {
		return err
	}
	return p.checkValue(x.valueOf(Off))
}

func (p Panel) checkValue(value string) error {
	if p.Control.Key != "" {
		_, err := p.Control.patch(value)
		if err != nil {
			return errs.E(errs.Invalid, "control: %s", errs.Message(err))
		}
		return nil
	}
	if payload := p.payload(value); strings.IndexAny(payload, "{[") == 0 && !json.Valid([]byte(payload)) {
		return errs.E(errs.Invalid, "control: the payload %.80s is not valid JSON; put texts in quotation marks", payload)
	}
	return command.CheckName(p.Control.Command)
}

// SliderInterval returns the distance between the positions of a slider.
func (x *PanelControl) SliderInterval() float64 { return cmp.Or(x.Interval, 1) }

func (x *PanelControl) valueOf(position string) string {
	if position == Off {
		return cmp.Or(x.Off, "false")
	}
	return cmp.Or(x.On, "true")
}

// fieldOf reads a value that is JSON, or else a string.
func fieldOf(value string) (document.Field, error) {
	if json.Valid([]byte(value)) || strings.IndexAny(value, `{["`) == 0 {
		return document.ParseField([]byte(value))
	}
	return document.ParseField(document.Encode(value))
}

func (x *PanelControl) patch(value string) (document.Object, error) {
	path, err := document.ParsePath(x.Key)
	if err != nil {
		return nil, err
	}
	field, err := fieldOf(value)
	if err != nil {
		return nil, err
	}
	patch := document.Object{}.With(path, field)
	return patch, patch.Check()
}

// payloadPattern returns the payload of the panel's command, before a value is put in.
func (p Panel) payloadPattern() string {
	if p.Kind == KindButton {
		return p.Control.Payload
	}
	return cmp.Or(p.Control.Payload, valuePlace)
}

func (p Panel) payload(value string) string {
	return strings.ReplaceAll(p.payloadPattern(), valuePlace, value)
}

// Action says what a control does, whatever its title claims.
func (p Panel) Action() string {
	switch x := p.Control; {
	case x.Key == "":
		return strings.TrimSpace("sends " + x.Command + " " + x.Payload)
	case p.Kind == KindButton:
		return "sets " + x.Key + " to " + x.valueOf(On)
	}
	return "sets " + p.Control.Key
}

// Digest changes with anything in the panel but its size.
func (p Panel) Digest() string {
	p.Width, p.Height = 0, 0
	sum := sha256.Sum256(document.Encode(p))
	return hex.EncodeToString(sum[:16])
}

// Panel returns the view's panel with a digest. The digest ensures that a user acts only through the panel that they saw.
func (v *View) Panel(digest string) (Panel, error) {
	for _, p := range v.Definition.Panels {
		if p.Digest() == digest {
			return p, nil
		}
	}
	return Panel{}, errs.E(errs.Conflict, "this panel has been changed or removed; load the page again")
}

// valueAt returns what a control sends in a position: On, Off or a slider's number.
func (p Panel) valueAt(position string) (string, error) {
	if p.Kind != KindSlider {
		if position != On && (position != Off || p.Kind != KindSwitch) {
			return "", errs.E(errs.Invalid, "position must be on, or for a switch off")
		}
		return p.Control.valueOf(position), nil
	}
	n, err := strconv.ParseFloat(position, 64)
	if err != nil || math.IsNaN(n) || n < *p.Min || n > *p.Max {
		return "", errs.E(errs.Invalid, "position must be a number from %v to %v", *p.Min, *p.Max)
	}
	return strconv.FormatFloat(n, 'f', -1, 64), nil
}

// Operate sets the control with the given digest to a position, for one of its devices. It runs with the viewer's own rights.
func (v *View) Operate(ctx context.Context, digest, device, position string) error {
	p, err := v.Panel(digest)
	if err != nil {
		return err
	}
	if !p.IsControl() {
		return errs.E(errs.Invalid, "this panel is no switch, slider or button")
	}
	value, err := p.valueAt(position)
	if err != nil {
		return err
	}
	shown := &Content{Panel: p}
	if err := v.newLoader(nil).fillRows(ctx, shown); err != nil {
		return err
	}
	name := deviceName(device)
	if !slices.Contains(shown.deviceNames(), name) {
		return errs.E(errs.NotFound, "device %.80q is not in this panel; load the page again", device)
	}
	if p.Control.Key == "" {
		r := command.Request{Devices: []records.DeviceName{name}, Name: p.Control.Command, Payload: []byte(p.payload(value))}
		_, err := v.s.Commands.Send(ctx, v.caller.actor, v.caller.org, r)
		return err
	}
	patch, err := p.Control.patch(value)
	if err != nil {
		return err
	}
	target := downlink.Device{Org: v.caller.org, Type: name.Type, ID: name.ID}
	_, err = v.s.Desired.Set(ctx, v.caller.actor, target, desired.Change{Values: patch})
	return err
}
