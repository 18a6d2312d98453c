package records

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The classes of device types.
const (
	ClassDevice  = "Device"
	ClassGateway = "Gateway"
)

// A DeviceType says what its devices have in common.
type DeviceType struct {
	Org         auth.OrgID
	ID          string
	Class       string // ClassDevice when empty; never changes
	Description string
	Created     time.Time

	CertificateHours int // how long its devices' certificates are good; 0: ca.DefaultTTL
	Details

	Mapping *mapping.Mapping // how its devices appear on topics of their own; nil: they do not
	// OwnTopicsOnly leaves the topics below iot-2/type/ID/ to the topic rules. It has no effect with TopicSettings.Watson.
	OwnTopicsOnly bool
}

// TypeColumns lists the columns of one device type, in the order ScanRow reads them.
const TypeColumns = `org, id, class, description, created_at, certificate_hours, info, metadata, updated_at, mapping, own_topics_only`

// ScanRow reads the value from a database row, which must come from package sealed.
func (t *DeviceType) ScanRow(row store.Scanner) error {
	var info, mapped string
	err := row.Scan(&t.Org, &t.ID, &t.Class, &t.Description, store.UnixTime(&t.Created),
		&t.CertificateHours, sealed.TypeInfo.Into(&info, &t.Org, &t.ID), sealed.TypeMetadata.Into(&t.Metadata, &t.Org, &t.ID),
		store.Time(&t.Updated), &mapped, &t.OwnTopicsOnly)
	if err != nil {
		return err
	}
	t.Mapping, err = parseMapping(mapped)
	if err != nil {
		return err
	}
	t.Info, err = parseInfo(info)
	return err
}

// Check reports what is wrong with the value.
func (t DeviceType) Check() error {
	var bad iam.Mistakes
	bad.Add(auth.CheckName("device type", t.ID))
	if t.Class != "" && t.Class != ClassDevice && t.Class != ClassGateway {
		bad.Add(errs.E(errs.Invalid, "class must be %q or %q, is %q", ClassDevice, ClassGateway, t.Class))
	}
	bad.Add(iam.CheckText("description", t.Description, 500))
	bad.Add(CheckCertificateHours(t.CertificateHours))
	bad.Add(t.Details.Check())
	return bad.Err()
}

// CheckCertificateHours checks the lifetime of a device type's certificates.
func CheckCertificateHours(n int) error {
	const least, most = int(ca.MinTTL / time.Hour), int(ca.MaxTTL / time.Hour)
	if n != 0 && (n < least || n > most) {
		return errs.E(errs.Invalid, "certificate_hours must be %d to %d, or 0 for the usual, is %d", least, most, n)
	}
	return nil
}

// NoType returns the error for an unknown device type.
func NoType(id string) error {
	return errs.E(errs.NotFound, "device type %q not found; create it first", id)
}

// ReadType reads one device type from the store.
func ReadType(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (DeviceType, error) {
	const q = `SELECT ` + TypeColumns + ` FROM device_type WHERE org = $1 AND id = $2`
	return iam.One[DeviceType](sealed.QueryRow(ctx, tx, q, org, id), NoType(id))
}
