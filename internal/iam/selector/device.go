package selector

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/records"
)

// A Device has the fields that a condition can test. It is not safe for concurrent use.
type Device struct {
	records.DeviceName
	Gateway  string // as TYPE:ID
	Disabled bool
	Info     string // as it is stored
	Metadata Object // the owner's, never what the device has reported
	LastSeen int64  // in Unix microseconds, or SeenNow; 0: never
}

// DeviceOf converts a stored device for use in conditions.
func DeviceOf(d records.Device) *Device {
	device := &Device{DeviceName: records.DeviceName{Type: d.Type, ID: d.ID}, Gateway: d.Gateway, Disabled: d.Disabled}
	device.Info = d.Info.Text()
	device.Metadata.JSON = cmp.Or(d.StatedMetadata, d.Metadata)
	return device
}

// An Object is a stored JSON object, which is decoded when a condition first looks into it. Many
// devices often have the same text, so a scan that reuses its Device saves most of the decoding.
type Object struct {
	JSON string // "": there is none

	decodedFrom string
	decoded     any
	known       map[string]any // the first maxKnown texts, decoded
}

const maxKnown = 256

// at returns the value at a path of keys, or nil.
func (o *Object) at(path []string) any {
	if o.JSON != o.decodedFrom {
		o.decodedFrom = o.JSON
		o.decoded = o.decode()
	}
	value := o.decoded
	for _, key := range path {
		object, ok := value.(map[string]any)
		if !ok {
			return nil
		}
		value = object[key]
	}
	return value
}

func (o *Object) decode() any {
	value, ok := o.known[o.JSON]
	if ok {
		return value
	}
	value = decode(o.JSON)
	if o.known == nil {
		o.known = map[string]any{}
	}
	if len(o.known) < maxKnown {
		o.known[o.JSON] = value
	}
	return value
}

// decode keeps numbers as they were written, since an ICCID has more digits than a float.
func decode(text string) any {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	var value any
	if err := decoder.Decode(&value); err != nil {
		return nil // the text is empty: the registry stores only valid JSON
	}
	return value
}

// infoKeys maps the names in conditions to the stored keys of records.DeviceInfo. The longer names are those of the API.
var infoKeys = map[string]string{
	"firmware": "fwVersion", "firmware_version": "fwVersion",
	"hardware": "hwVersion", "hardware_version": "hwVersion",
	"serial": "serialNumber", "serial_number": "serialNumber",
	"place": "descriptiveLocation", "location": "descriptiveLocation", "descriptive_location": "descriptiveLocation",
	"manufacturer": "manufacturer", "model": "model", "device_class": "deviceClass", "description": "description",
}

const fieldNames = "type, id, gateway, disabled, firmware, hardware, model, manufacturer, serial, device_class, " +
	"description, place, last_seen or metadata.KEY"

// A field is the left side of a comparison.
type field struct {
	name string
	path []string // into the metadata or the info
}

var escapeQuotes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// key returns how a condition can name the field.
func (f field) key() string {
	if f.name != "metadata" {
		return f.name
	}
	var text strings.Builder
	text.WriteString(f.name)
	for _, key := range f.path {
		text.WriteString(`["` + escapeQuotes.Replace(key) + `"]`)
	}
	return text.String()
}

func (f field) isVersion() bool {
	key := infoKeys[f.name]
	return key == "fwVersion" || key == "hwVersion"
}

// of returns the field's value as JSON has it, or nil.
func (f field) of(d *Device) any {
	switch f.name {
	case "type":
		return d.Type
	case "id":
		return d.ID
	case "gateway":
		return d.Gateway
	case "disabled":
		return d.Disabled
	case "metadata":
		return d.Metadata.at(f.path)
	default:
		return records.InfoField(d.Info, f.path[0])
	}
}
