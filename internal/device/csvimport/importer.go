package csvimport

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/device/desired/document"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// The outcomes of a row.
const (
	New     = "new"    // it is yet to be created
	Exists  = "exists" // it stays as it is, unless its details are updated
	Updated = "updated"
	Created = "created"
	Failed  = "failed"
)

// A Row is one device of a Plan.
type Row struct {
	Line     int
	Record   records.Device
	Outcome  string
	Problem  string        // why it failed
	NewToken secret.String // of a created device whose row had none

	token       secret.String
	fingerprint string
	groups      []string
}

// A Plan says what an import would do and, once it has been applied, what it did.
type Plan struct {
	Rows     []Row
	NewTypes []records.DeviceType
	Groups   []string // to which it adds devices
	Mistakes []string // the first few, with their lines; a plan that has any must not be applied
}

// Count returns how many rows have an outcome.
func (p *Plan) Count(outcome string) int {
	n := 0
	for _, row := range p.Rows {
		if row.Outcome == outcome {
			n++
		}
	}
	return n
}

func (p *Plan) mistake(line int, format string, args ...any) {
	if len(p.Mistakes) < maxMistakes {
		p.Mistakes = append(p.Mistakes, fmt.Sprintf("line %d: ", line)+fmt.Sprintf(format, args...))
	}
}

// An Importer creates the devices of a list in the registry, with the rights of Actor.
type Importer struct {
	Devices      *devices.Service
	Certificates *certificates.Service
	Actor        iam.Actor
	Org          auth.OrgID
	CreatesTypes bool // create missing types; otherwise they are mistakes
}

// Plan compares a list with the registry, and changes nothing.
func (im Importer) Plan(ctx context.Context, list []Device) (*Plan, error) {
	var names []records.DeviceName
	for _, d := range list {
		names = append(names, records.DeviceName{Type: d.Type, ID: d.ID})
		if typ, id, attached := strings.Cut(d.Gateway, ":"); attached {
			names = append(names, records.DeviceName{Type: typ, ID: id})
		}
	}
	existing, err := im.Devices.DevicesNamed(ctx, im.Actor, im.Org, names)
	if err != nil {
		return nil, err
	}
	p := &Plan{}
	typeClasses, err := im.planTypes(ctx, p, list)
	if err != nil {
		return nil, err
	}
	classes := map[string]string{} // by TYPE:ID
	for _, d := range existing {
		classes[d.Type+":"+d.ID] = d.Class
	}
	for _, d := range list {
		row := Row{Line: d.Line, Record: d.record(), Outcome: Exists, token: secret.New(d.Token), fingerprint: d.Fingerprint, groups: d.Groups}
		if name := d.Type + ":" + d.ID; classes[name] == "" {
			row.Outcome, classes[name] = New, typeClasses[d.Type]
		}
		p.Rows = append(p.Rows, row)
	}
	for _, d := range list {
		switch {
		case d.Gateway == "":
		case classes[d.Gateway] == "":
			p.mistake(d.Line, "there is no gateway %s; add it to the file", d.Gateway)
		case classes[d.Gateway] != records.ClassGateway:
			p.mistake(d.Line, "%s is not a gateway; name a device of a gateway type", d.Gateway)
		case typeClasses[d.Type] == records.ClassGateway:
			p.mistake(d.Line, "%s is a gateway itself, and cannot be behind one", d.ID)
		}
	}
	if err := im.planGroups(ctx, p); err != nil {
		return nil, err
	}
	return p, im.checkCertificates(ctx, p)
}

// planTypes notes the types that are missing, and returns the class of each type in the list.
// A new type is for gateways if the list names one of its devices as a gateway.
func (im Importer) planTypes(ctx context.Context, p *Plan, list []Device) (map[string]string, error) {
	ofGateways := map[string]bool{}
	for _, d := range list {
		typ, _, _ := strings.Cut(d.Gateway, ":")
		ofGateways[typ] = true
	}
	classes := map[string]string{}
	for _, d := range list {
		if classes[d.Type] != "" {
			continue
		}
		t, err := im.Devices.DeviceType(ctx, im.Actor, im.Org, d.Type)
		if err == nil {
			classes[d.Type] = t.Class
			continue
		}
		if errs.CodeOf(err) != errs.NotFound {
			return nil, err
		}
		t = records.DeviceType{Org: im.Org, ID: d.Type, Class: records.ClassDevice}
		if ofGateways[d.Type] {
			t.Class = records.ClassGateway
		}
		classes[d.Type] = t.Class
		p.NewTypes = append(p.NewTypes, t)
		if !im.CreatesTypes {
			p.mistake(d.Line, "there is no type %s, and your role cannot create it", d.Type)
		}
	}
	return classes, nil
}

func (d Device) record() records.Device {
	r := records.Device{Type: d.Type, ID: d.ID, Gateway: d.Gateway}
	r.Info = records.DeviceInfo{
		SerialNumber:        d.Info["serial_number"],
		Manufacturer:        d.Info["manufacturer"],
		Model:               d.Info["model"],
		DeviceClass:         d.Info["device_class"],
		Description:         d.Info["description"],
		FirmwareVersion:     d.Info["firmware_version"],
		HardwareVersion:     d.Info["hardware_version"],
		DescriptiveLocation: d.Info["descriptive_location"],
	}
	if len(d.Metadata) > 0 {
		r.Metadata = string(document.Encode(d.Metadata))
	}
	return r
}

// Apply creates the new types and devices, and notes the outcome in each row. It returns no
// error, because the tokens of the devices that were created must be shown in any case.
func (im Importer) Apply(ctx context.Context, p *Plan) {
	typeErrors := map[string]error{}
	for _, t := range p.NewTypes {
		if _, err := im.Devices.CreateDeviceType(ctx, im.Actor, t); errs.CodeOf(err) != errs.Conflict {
			typeErrors[t.ID] = err
		}
	}
	var unattached, attached []*Row
	for i := range p.Rows {
		switch row := &p.Rows[i]; {
		case row.Outcome != New:
		case typeErrors[row.Record.Type] != nil:
			row.note(devices.MadeDevice{Err: typeErrors[row.Record.Type]})
		case row.Record.Gateway == "":
			unattached = append(unattached, row)
		default:
			attached = append(attached, row)
		}
	}
	rows := slices.Concat(unattached, attached) // gateways come before their devices
	wanted := make([]devices.NewDevice, len(rows))
	for i, row := range rows {
		wanted[i] = devices.NewDevice{Device: row.Record, Token: row.token}
	}
	made, err := im.Devices.CreateDevices(ctx, im.Actor, im.Org, wanted)
	for i, row := range rows {
		if err != nil {
			row.note(devices.MadeDevice{Err: err})
		} else {
			row.note(made[i])
		}
	}
	im.addToGroups(ctx, p, Created)
}

// Update applies the details and groups of each row to its existing device. Empty cells, tokens and gateways are ignored.
func (im Importer) Update(ctx context.Context, p *Plan) {
	for i := range p.Rows {
		row := &p.Rows[i]
		if row.Outcome != Exists || row.Record.Details == (records.Details{}) {
			continue
		}
		info, err := json.Marshal(row.Record.Info) // it omits empty fields
		if err == nil {
			change := records.DetailsChange{Info: info, SomeMetadata: row.Record.Metadata}
			_, err = im.Devices.DescribeDevice(ctx, im.Actor, im.Org, row.Record.Type, row.Record.ID, change)
		}
		row.Outcome = Updated
		if err != nil {
			row.Outcome, row.Problem = Failed, errs.Message(err)
		}
	}
	im.addToGroups(ctx, p, Exists, Updated)
}

func (r *Row) note(made devices.MadeDevice) {
	switch {
	case made.Err == nil:
		r.Outcome, r.Record = Created, made.Device
		if r.token.Reveal() == "" {
			r.NewToken = made.Token
		}
	case errs.CodeOf(made.Err) == errs.Conflict:
		r.Outcome = Exists
	default:
		r.Outcome, r.Problem = Failed, errs.Message(made.Err)
	}
}
