package records

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
)

// MaxMetadata is how many bytes of metadata, and of extensions, a device or a type
// may have.
const MaxMetadata = 8 << 10

// A DeviceInfo says what a device is, or all devices of a type are. It is stored
// under the names that the Watson IoT Platform has for it.
type DeviceInfo struct {
	SerialNumber        string `json:"serialNumber,omitempty"`
	Manufacturer        string `json:"manufacturer,omitempty"`
	Model               string `json:"model,omitempty"`
	DeviceClass         string `json:"deviceClass,omitempty"`
	Description         string `json:"description,omitempty"`
	FirmwareVersion     string `json:"fwVersion,omitempty"`
	HardwareVersion     string `json:"hwVersion,omitempty"`
	DescriptiveLocation string `json:"descriptiveLocation,omitempty"`
}

// Details are what people and programs say about a device, or about a type. Rights
// follow only from the owner's metadata, through groups with a condition.
type Details struct {
	Info     DeviceInfo
	Metadata string // a JSON object; empty: there is none
	// Of a device only:
	Extensions string // a JSON object; empty: there is none
	Alert      bool   // somebody should look at it
	Alerted    time.Time
	Updated    time.Time // zero: never
}

// DetailsChange changes what is not nil.
type DetailsChange struct {
	Description *string         // of a type only
	Info        json.RawMessage // a DeviceInfoChange
	Metadata    json.RawMessage
	Extensions  json.RawMessage // of a device only
	Alert       *bool           // of a device only

	// SomeMetadata is a JSON object whose keys replace those of the owner's metadata of a device. The others stay.
	SomeMetadata string
	// MetadataPatch is like SomeMetadata, but a JSON merge patch (RFC 7396): objects are merged, and null removes a key.
	MetadataPatch string
	// AdoptMetadata makes all of a device's metadata the owner's, also the values that the device has reported.
	AdoptMetadata bool
}

func (i DeviceInfo) check() error {
	var bad iam.Mistakes
	for _, x := range []struct{ name, text string }{
		{"serialNumber", i.SerialNumber}, {"manufacturer", i.Manufacturer}, {"model", i.Model}, {"deviceClass", i.DeviceClass},
		{"description", i.Description}, {"fwVersion", i.FirmwareVersion}, {"hwVersion", i.HardwareVersion},
		{"descriptiveLocation", i.DescriptiveLocation},
	} {
		bad.Add(iam.CheckText(x.name, x.text, 500))
	}
	return bad.Err()
}

// Check checks what a device or a type is made with.
func (d *Details) Check() error {
	var bad iam.Mistakes
	bad.Add(d.Info.check())
	_, err := DetailsChange{Metadata: raw(d.Metadata), Extensions: raw(d.Extensions)}.Apply(d, time.Time{})
	bad.Add(err)
	return bad.Err()
}

func raw(s string) json.RawMessage {
	if s == "" {
		return nil
	}
	return json.RawMessage(s)
}

// Apply changes d, and returns the names of what was changed.
func (c DetailsChange) Apply(d *Details, now time.Time) ([]string, error) {
	var bad iam.Mistakes
	var names []string
	if c.Info != nil {
		if err := json.Unmarshal(c.Info, &d.Info); err != nil {
			return nil, errs.Wrap(errs.Invalid, err, "device info must be an object of strings")
		}
		bad.Add(d.Info.check())
		names = append(names, "info")
	}
	for _, x := range []struct {
		name string
		from json.RawMessage
		to   *string
	}{{"metadata", c.Metadata, &d.Metadata}, {"extensions", c.Extensions, &d.Extensions}} {
		if x.from == nil {
			continue
		}
		text, err := object(x.name, x.from)
		bad.Add(err)
		*x.to, names = text, append(names, x.name)
	}
	if c.Alert != nil {
		d.Alert, d.Alerted, names = *c.Alert, now, append(names, "alert")
	}
	return names, bad.Err()
}

// object checks a JSON object and returns how it is stored.
func object(field string, from json.RawMessage) (string, error) {
	var b bytes.Buffer
	if err := json.Compact(&b, from); err != nil || b.Bytes()[0] != '{' || !utf8.Valid(from) {
		return "", errs.E(errs.Invalid, "%s must be a JSON object, in UTF-8", field)
	}
	if b.Len() > MaxMetadata {
		return "", errs.E(errs.Invalid, "%s must have at most %d bytes, has %d", field, MaxMetadata, b.Len())
	}
	if b.Len() == len("{}") {
		return "", nil
	}
	return b.String(), nil
}

// Text returns how i is stored.
func (i DeviceInfo) Text() string {
	if i == (DeviceInfo{}) {
		return ""
	}
	b, _ := json.Marshal(i) // strings always marshal
	return string(b)
}

// Fields returns what is not empty in i, each as it stands in its text. Quotation marks within values
// are escaped, so another text contains a field only if it has the same value.
func (i DeviceInfo) Fields() (all []string) {
	said := map[string]string{}
	_ = json.Unmarshal([]byte(i.Text()), &said) // of nothing said there is no text
	for _, name := range slices.Sorted(maps.Keys(said)) {
		field, _ := json.Marshal(map[string]string{name: said[name]}) // strings always marshal
		all = append(all, strings.Trim(string(field), "{}"))
	}
	return all
}

// InfoField returns one field of a stored DeviceInfo by its JSON key, several times as fast as parsing all.
// Quotation marks within values are escaped, so the key is found nowhere but in its place.
func InfoField(stored, key string) string {
	_, rest, _ := strings.Cut(stored, `"`+key+`":"`)
	value, _, _ := strings.Cut(rest, `"`)
	if !strings.Contains(value, `\`) {
		return value
	}
	_ = json.NewDecoder(strings.NewReader(`"` + rest)).Decode(&value) // Text has written it
	return value
}

func parseInfo(s string) (i DeviceInfo, err error) {
	if s != "" {
		err = json.Unmarshal([]byte(s), &i)
	}
	return i, errs.While("read device info", err)
}
