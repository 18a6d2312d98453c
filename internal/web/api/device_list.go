package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
)

func (s *server) deviceListRoutes(r router) {
	get(r, "/orgs/{org}/devices", "list-devices", "List devices", s.listDevices)
	get(r, "/orgs/{org}/device-export", "export-devices", "Export the list of devices as CSV for a spreadsheet", s.exportDevices)
	single(r, "/orgs/{org}/device-counts", "count-devices", "Count the devices that are online, offline, refused and in alarm", s.countDevices)
}

// InDeviceFilter has the parameters that select devices for a list or a count.
type InDeviceFilter struct {
	Search   string `query:"search" maxLength:"200" doc:"Words, and phrases in quotation marks, that must all occur in the type, id, serial number, description, place or model. Case and accents do not matter."`
	Type     string `query:"type" maxLength:"36" doc:"Only devices of this type."`
	Prefix   string `query:"prefix" maxLength:"128" doc:"Only devices whose id has this prefix."`
	Gateway  string `query:"gateway" maxLength:"165" doc:"Only devices attached to this gateway, given as type:id."`
	Group    string `query:"group" maxLength:"200" doc:"Only devices in this resource group."`
	Where    string `query:"where" maxLength:"1000" doc:"Only devices that meet this condition; see the manual's page choose-devices."`
	Disabled string `query:"disabled" enum:"true,false" doc:"Only disabled or only enabled devices."`
}

func (in InDeviceFilter) filter() inventory.Filter {
	f := inventory.Filter{Search: in.Search, Type: in.Type, Prefix: in.Prefix, Gateway: in.Gateway, Group: in.Group, Where: in.Where}
	if in.Disabled != "" {
		f.Disabled = new(in.Disabled == "true")
	}
	return f
}

type inDeviceList struct {
	InOrg
	InPage
	InDeviceFilter
	State string `query:"state" enum:"online,offline,refused,disabled,alarm" doc:"Only devices in this state, or with an open alarm."`
	Sort  string `query:"sort" maxLength:"209" doc:"name, type, state, last_seen, firmware, alarms, or channel:NAME for its latest reading; a leading - reverses the order. Numbers in names sort by value. The default is name with search, where, state or group, and otherwise the bytes of type and id."`
}

func (s *server) listDevices(ctx context.Context, actor iam.Actor, in *inDeviceList) (*body[list[Device]], error) {
	q := inventory.Query{Filter: in.filter(), Sort: in.Sort, Page: in.page()}
	q.State = in.State
	if q.Search != "" || q.State != "" || q.Group != "" || q.Sort != "" || q.Where != "" {
		found, err := s.Inventory.Find(ctx, actor, in.org(), q)
		if err != nil {
			return nil, err
		}
		return newList(found.Rows, found.Next, listedDevice), nil
	}

	// The registry's own order and cursors need no inventory in memory.
	filter := devices.DeviceFilter{Type: q.Type, Prefix: q.Prefix, Gateway: q.Gateway, Disabled: q.Disabled}
	found, next, err := s.registry.Devices.Devices(ctx, actor, in.org(), filter, q.Page)
	if err != nil {
		return nil, err
	}
	rows, err := s.Inventory.Rows(ctx, actor, in.org(), found...)
	return replyPage(rows, next, err, listedDevice)
}

func listedDevice(row inventory.Row) Device {
	d := device(row.Device)
	d.Connected = row.Connection.Connected
	d.State, d.LastSeen, d.Alarms = row.State, optional(row.LastSeen), row.Alarms
	if v := row.SortedBy; v != nil && v.IsText {
		d.Value = v.Text
	} else if v != nil {
		d.Value, d.ValueUnit = v.Number, v.Unit
	}
	return d
}

// DeviceCounts says how many devices are in each state.
type DeviceCounts inventory.Counts

func (s *server) countDevices(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	InDeviceFilter
}) (*body[DeviceCounts], error) {
	counts, err := s.Inventory.Count(ctx, actor, in.org(), in.filter())
	if err != nil {
		return nil, err
	}
	return &body[DeviceCounts]{Body: DeviceCounts(counts)}, nil
}

func (s *server) deviceImportRoutes(r router) {
	act(r, "/orgs/{org}/device-imports", "import-devices", "Create up to 1,000 devices, and skip or update those that exist", s.importDevices)
}

// DeviceImport is a list of devices to create.
type DeviceImport struct {
	Devices []NewDevice `json:"devices" minItems:"1" maxItems:"1000" doc:"Gateways must come before the devices that are attached to them."`
	Update  bool        `json:"update,omitempty" doc:"Give existing devices the fields of info that are not empty. Nothing else of them changes."`
	DryRun  bool        `json:"dry_run,omitempty" doc:"Only report which devices exist."`
	NoSCRAM bool        `json:"no_scram,omitempty" doc:"Derive no SCRAM keys, which is faster. The new tokens work as passwords, but not with SCRAM-SHA-256."`

	UpdateMetadata bool `json:"update_metadata,omitempty" doc:"With update: also set the given keys of their metadata."`
}

// DeviceImportResult says what became of each device of a DeviceImport.
type DeviceImportResult struct {
	Items []ImportedDevice `json:"items" doc:"In the order of the request."`
}

// ImportedDevice is the outcome for one device.
type ImportedDevice struct {
	Type     string `json:"type"`
	ID       string `json:"id"`
	Result   string `json:"result" enum:"created,exists,updated,failed,unconfirmed" doc:"Unconfirmed: the commit failed, and the device may or may not exist."`
	Problem  string `json:"problem,omitempty" doc:"Why it failed or is unconfirmed."`
	ClientID string `json:"client_id,omitempty" doc:"The MQTT client identifier with which it connects."`
	Token    string `json:"token,omitempty" doc:"Of a created device that was given none. Shown this once; the server keeps a hash only."`
}

func (s *server) importDevices(ctx context.Context, actor iam.Actor, in *inOrgBody[DeviceImport]) (*body[DeviceImportResult], error) {
	wanted := make([]devices.NewDevice, len(in.Body.Devices))
	for i, d := range in.Body.Devices {
		if d.KeepHistory {
			return nil, errs.E(errs.Invalid, "keep_history is not for imports; create device %q by itself", d.ID)
		}
		wanted[i] = devices.NewDevice{Device: d.record(in.org()), Token: secret.New(d.Token), NoSCRAM: in.Body.NoSCRAM}
	}
	options := devices.ImportOptions{Update: in.Body.Update, UpdateMetadata: in.Body.UpdateMetadata, DryRun: in.Body.DryRun}
	outcomes, err := s.registry.Devices.ImportDevices(ctx, actor, in.org(), wanted, options)
	if err != nil {
		return nil, err
	}
	items := make([]ImportedDevice, len(outcomes))
	var reported error // many devices share the error of their transaction
	var detail string
	for i, o := range outcomes {
		items[i] = importedDevice(o)
		if in.Body.Devices[i].Token == "" {
			items[i].Token = o.Token.Reveal()
		}
		if o.Err == nil {
			continue
		}
		if reported == nil || errs.Message(reported) != errs.Message(o.Err) {
			s.noteDenied(ctx, o.Err)
			reported, detail = o.Err, s.problem(ctx, o.Err).Detail
		}
		items[i].Problem = detail
	}
	return &body[DeviceImportResult]{Body: DeviceImportResult{Items: items}}, nil
}

func importedDevice(o devices.ImportedDevice) ImportedDevice {
	item := ImportedDevice{Type: o.Type, ID: o.ID}
	switch {
	case o.Unconfirmed:
		item.Result = "unconfirmed"
	case o.Err != nil:
		item.Result = "failed"
	case o.Updated:
		item.Result = "updated"
	case o.Existed:
		item.Result = "exists"
	default:
		item.Result = "created"
	}
	if o.Class != "" { // it is unknown until the device is written
		item.ClientID = device(o.Device).ClientID
	}
	return item
}
