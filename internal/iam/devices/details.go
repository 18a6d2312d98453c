package devices

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A DeviceInfoChange changes what it names of a DeviceInfo.
type DeviceInfoChange struct {
	SerialNumber        *string `json:"serialNumber,omitempty"`
	Manufacturer        *string `json:"manufacturer,omitempty"`
	Model               *string `json:"model,omitempty"`
	DeviceClass         *string `json:"deviceClass,omitempty"`
	Description         *string `json:"description,omitempty"`
	FirmwareVersion     *string `json:"fwVersion,omitempty"`
	HardwareVersion     *string `json:"hwVersion,omitempty"`
	DescriptiveLocation *string `json:"descriptiveLocation,omitempty"`
}

// DescribeDevice changes what is said about a device.
func (r *Service) DescribeDevice(ctx context.Context, a iam.Actor, org auth.OrgID, typ, id string, c records.DetailsChange) (records.Device, error) {
	var changed records.Device
	err := Change(ctx, r, a, rbac.DeviceWrite, org, typ, id, "device.describe", func(tx *store.Tx, d records.Device, e *iam.Effect) error {
		now := r.core.Now()
		names, err := c.Apply(&d.Details, now)
		if err != nil {
			return err
		}
		if c.SomeMetadata != "" {
			names = append(names, "metadata")
			if err := mergeMetadata(&d, c.SomeMetadata); err != nil {
				return err
			}
		}
		d.Updated = now
		if c.Metadata != nil {
			d.StatedMetadata = ""
		}
		changed, e.Affected, e.Detail = d, nil, map[string]any{"changed": names}
		const q = `UPDATE device SET info = $4, metadata = $5, extensions = $6, alert = $7, alert_at = $8, updated_at = $9, stated_metadata = $10
			WHERE org = $1 AND type = $2 AND id = $3`
		_, err = tx.ExecContext(ctx, q, org, typ, id, d.Info.Text(), d.Metadata, d.Extensions, d.Alert, store.MicrosOrZero(d.Alerted), now.UnixMicro(),
			d.StatedMetadata)
		return errs.While("update device", err)
	})
	if err != nil {
		return records.Device{}, err
	}
	return changed, nil
}

// mergeMetadata sets some keys. The others that the device has reported do not become the owner's by that.
func mergeMetadata(d *records.Device, some string) (err error) {
	d.Metadata, err = withKeys(d.Metadata, some)
	if err != nil || d.StatedMetadata == "" {
		return err
	}
	d.StatedMetadata, err = withKeys(d.StatedMetadata, some)
	if d.StatedMetadata == d.Metadata {
		d.StatedMetadata = ""
	}
	return err
}

func withKeys(object, some string) (string, error) {
	merged := map[string]json.RawMessage{}
	for _, text := range []string{cmp.Or(object, "{}"), some} {
		if err := json.Unmarshal([]byte(text), &merged); err != nil {
			return "", errs.Wrap(errs.Invalid, err, "metadata must be a JSON object")
		}
	}
	text, err := json.Marshal(merged)
	if err != nil {
		return "", err
	}
	return string(text), (&records.Details{Metadata: string(text)}).Check()
}

// DescribeDeviceType changes what is said about a device type.
func (r *Service) DescribeDeviceType(ctx context.Context, a iam.Actor, org auth.OrgID, id string, c records.DetailsChange) (records.DeviceType, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.TypeWrite, rbac.WholeOrg)
	if err != nil {
		return records.DeviceType{}, err
	}
	c.Extensions, c.Alert = nil, nil
	var t records.DeviceType
	err = r.core.Change(ctx, a, func(tx *store.Tx) (_ iam.Effect, err error) {
		if t, err = records.ReadType(ctx, tx, org, id); err != nil {
			return iam.Effect{}, err
		}
		now := r.core.Now()
		names, err := c.Apply(&t.Details, now)
		if err != nil {
			return iam.Effect{}, err
		}
		if c.Description != nil {
			t.Description, names = *c.Description, append(names, "description")
		}
		if err := t.Check(); err != nil {
			return iam.Effect{}, err
		}
		t.Updated = now
		slices.Sort(names)
		const q = `UPDATE device_type SET description = $3, info = $4, metadata = $5, updated_at = $6 WHERE org = $1 AND id = $2`
		if _, err := tx.ExecContext(ctx, q, org, id, t.Description, t.Info.Text(), t.Metadata, now.UnixMicro()); err != nil {
			return iam.Effect{}, fmt.Errorf("update device type: %w", err)
		}
		return iam.Effect{Org: org, Action: "type.describe", Target: id, Detail: map[string]any{"changed": names}}, nil
	})
	if err != nil {
		return records.DeviceType{}, err
	}
	return t, nil
}
