package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
)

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
