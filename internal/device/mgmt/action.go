package mgmt

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// The actions that KeepMQ knows. Others are "bundle/action", as an organisation has
// defined them.
const (
	Reboot           = "device/reboot"
	FactoryReset     = "device/factoryReset"
	FirmwareDownload = "firmware/download"
	FirmwareUpdate   = "firmware/update"
)

// What a device says it supports, but for the bundles of its organisation.
const (
	DeviceActions   = "deviceActions"
	FirmwareActions = "firmwareActions"
)

const maxParameter = 2048 // bytes of a parameter's value

// A kind is how an action goes.
type kind int

const (
	custom kind = iota
	reboot
	factoryReset
	firmwareDownload
	firmwareUpdate
)

var kinds = map[string]kind{Reboot: reboot, FactoryReset: factoryReset, FirmwareDownload: firmwareDownload, FirmwareUpdate: firmwareUpdate}

func (k kind) isFirmware() bool { return k == firmwareDownload || k == firmwareUpdate }

// needs returns what a device must support for an action.
func needs(action string) string {
	switch k := kinds[action]; {
	case k.isFirmware():
		return FirmwareActions
	case k != custom:
		return DeviceActions
	}
	bundle, _, _ := strings.Cut(action, "/")
	return bundle
}

// A Parameter is one of an action.
type Parameter struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// checkFirmware checks the parameters of the actions with firmware.
func checkFirmware(k kind, all []Parameter) error {
	known := []string{"uri", "name", "version", "verifier"}
	seen := map[string]bool{}
	for _, p := range all {
		if !k.isFirmware() || !slices.Contains(known, p.Name) {
			return errs.E(errs.Invalid, "this action has no parameter %q", safetext.Bytes(p.Name, maxQuoted))
		}
		if seen[p.Name] {
			return errs.E(errs.Invalid, "parameter %q is given twice", p.Name)
		}
		seen[p.Name] = true
	}
	if k == firmwareDownload && !seen["uri"] {
		return errs.E(errs.Invalid, `this action needs the parameter "uri": where the firmware is`)
	}
	return nil
}

func checkValues(all []Parameter) error {
	for _, p := range all {
		if len(p.Value) > maxParameter || !utf8.ValidString(p.Value) {
			return errs.E(errs.Invalid, "parameter %q must have at most %d bytes of UTF-8", safetext.Bytes(p.Name, maxQuoted), maxParameter)
		}
	}
	return nil
}

// value returns the value of a parameter, or "".
func value(all []Parameter, name string) string {
	for _, p := range all {
		if p.Name == name {
			return p.Value
		}
	}
	return ""
}

// part returns the levels that stand for a device in the topics of its organisation.
func (n Name) part() string { return "type/" + n.Type + "/id/" + n.ID + "/" }

// A field is one thing that a message to or from a device is about.
type field struct {
	Field string `json:"field"`
	Value any    `json:"value,omitempty"`
}

type fields struct {
	Fields []field `json:"fields"`
}

const firmwareField = "mgmt.firmware"

// An order is what is sent to a device.
type order struct {
	D     any    `json:"d,omitempty"`
	ReqID string `json:"reqId,omitempty"`
}

// orderFor returns the topic, after the device's part, and the body of what a device
// is asked at a stage.
func orderFor(action string, parameters []Parameter, reported Firmware, s stage, id string) (topic string, body []byte, err error) {
	o := order{ReqID: id}
	firmware := fields{[]field{{Field: firmwareField}}}
	k := kinds[action]
	switch {
	case s == describing:
		firmware.Fields[0].Value = firmwareFor(k, parameters, reported)
		topic, o.D = "device/update", firmware
	case s == observing:
		topic, o.D = "observe", firmware
	case s == releasing:
		topic, o.D = "cancel", firmware
	case k == factoryReset:
		topic = "mgmt/initiate/device/factory_reset"
	case k != custom:
		topic = "mgmt/initiate/" + action
	default:
		all := fields{Fields: []field{}}
		for _, p := range parameters {
			all.Fields = append(all.Fields, field{p.Name, p.Value})
		}
		topic, o.D = "mgmt/custom/"+action, all
	}
	body, err = json.Marshal(o)
	return topic, body, errs.While("encode order", err)
}

// checkAction checks the form of the name of an action that is not ours.
func checkAction(action string) error {
	bundle, name, ok := strings.Cut(action, "/")
	if !ok || auth.CheckName("bundle", bundle) != nil || auth.CheckName("action", name) != nil {
		return errs.E(errs.Invalid, "action must be %q, %q, %q, %q or the bundle and the name of one of the organisation's own, is %q",
			Reboot, FactoryReset, FirmwareDownload, FirmwareUpdate, safetext.Bytes(action, maxQuoted))
	}
	return nil
}

func noAction(action string) error {
	return errs.E(errs.NotFound, "the organisation has no action %q", safetext.Bytes(action, maxQuoted))
}
