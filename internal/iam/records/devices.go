package records

import (
	"context"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Device is a device or a gateway. It may connect with its token or with a
// certificate it enrolled for.
type Device struct {
	Org          auth.OrgID
	Type         string
	ID           string
	Class        string // that of its type
	Gateway      string // "type:id" of the gateway it is attached to, or ""
	Registers    bool   // a gateway that registers devices by speaking for them
	Disabled     bool
	Created      time.Time
	TokenVersion int            // counts the tokens it was given
	Maker        auth.Principal // who made it known; zero: it was made before that was kept
	Details
	// StatedMetadata is the owner's JSON object, once the device has reported another. Conditions see it. "": Metadata is the owner's.
	StatedMetadata string
}

// Name returns the type and ID of d.
func (d Device) Name() DeviceName { return DeviceName{Type: d.Type, ID: d.ID} }

// DisplayName returns what people call d: its description, or else its ID.
func (d Device) DisplayName() string {
	if name := strings.TrimSpace(d.Info.Description); name != "" {
		return safetext.Ellipsis(name, 60)
	}
	return d.ID
}

// Principal returns who d is when it connects.
func (d Device) Principal() auth.Principal {
	return auth.Principal{Org: d.Org, Kind: KindOf(d.Class), ID: d.Type + ":" + d.ID}
}

// KindOf returns the kind of principal for a class of device type.
func KindOf(class string) auth.Kind {
	if class == ClassGateway {
		return auth.Gateway
	}
	return auth.Device
}

// GatewayPrincipal returns the principal of the gateway d is attached to, if any.
func (d Device) GatewayPrincipal() (auth.Principal, bool) {
	return auth.Principal{Org: d.Org, Kind: auth.Gateway, ID: d.Gateway}, d.Gateway != ""
}

// Affected returns whose grants a change of d touches: its gateway acts for it.
func (d Device) Affected() []auth.Principal {
	all := []auth.Principal{d.Principal()}
	if g, ok := d.GatewayPrincipal(); ok {
		all = append(all, g)
	}
	return all
}

// DeviceColumns lists the columns of one device, in the order ScanRow reads them.
const DeviceColumns = `org, type, id, class, gateway_type, gateway_id, registers, disabled, token_version, created_at,
	info, metadata, extensions, alert, alert_at, updated_at, maker_kind, maker, stated_metadata`

// ScanRow reads the value from a database row.
func (d *Device) ScanRow(row store.Scanner) error {
	var kind int64
	var gatewayType, gatewayID, info string
	err := row.Scan(&d.Org, &d.Type, &d.ID, &d.Class, &gatewayType, &gatewayID,
		&d.Registers, &d.Disabled, &d.TokenVersion, store.UnixTime(&d.Created),
		&info, &d.Metadata, &d.Extensions, &d.Alert, store.Time(&d.Alerted), store.Time(&d.Updated), &kind, &d.Maker.ID, &d.StatedMetadata)
	if err != nil {
		return err
	}
	if gatewayID != "" {
		d.Gateway = gatewayType + ":" + gatewayID
	}
	if d.Maker.Kind = auth.Kind(kind); kind != 0 && d.Maker.Kind != auth.Person {
		d.Maker.Org = d.Org
	}
	d.Info, err = parseInfo(info)
	return err
}

// NoDevice returns the error for an unknown device.
func NoDevice(typ, id string) error {
	return errs.E(errs.NotFound, "device %q of type %q not found", id, typ)
}

// ReadDevice reads one device from the store.
func ReadDevice(ctx context.Context, tx *store.Tx, org auth.OrgID, typ, id string) (Device, error) {
	const q = `SELECT ` + DeviceColumns + ` FROM device WHERE org = $1 AND type = $2 AND id = $3`
	return iam.One[Device](tx.QueryRowContext(ctx, q, org, typ, id), NoDevice(typ, id))
}
