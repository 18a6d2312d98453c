package devices

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// CheckNewID refuses an id that could be mistaken for the name of another client.
// Clients sign in as ID or as TYPE:ID, so no device's ID may be another's TYPE:ID.
func CheckNewID(ctx context.Context, tx *store.Tx, d records.Device) error {
	if err := checkIDForm(d); err != nil {
		return err
	}
	if err := checkNotShared(ctx, tx, d); err != nil {
		return err
	}
	name := d.Type + ":" + d.ID
	typ, id, _ := strings.Cut(d.ID, ":")
	const q = `SELECT type || ':' || id FROM device WHERE org = $1 AND id = $2
		UNION ALL SELECT type || ':' || id FROM device WHERE org = $1 AND type = $3 AND id = $4 LIMIT 1`
	others, err := store.Column[string](ctx, tx, q, d.Org, name, typ, id)
	if err != nil {
		return fmt.Errorf("look for devices of that name: %w", err)
	}
	if len(others) > 0 {
		return errs.E(errs.Invalid, "device id: %s could be taken for %s, as the ID of one is the TYPE:ID of the other; choose another id or type",
			name, others[0])
	}
	return nil
}

// checkIDForm checks an id that has colons.
func checkIDForm(d records.Device) error {
	first, rest, hasColon := strings.Cut(d.ID, ":")
	switch {
	case hasColon && d.Type == string(d.Org): // device:TYPE:ID would read as device:ORG:TYPE:ID
		return errs.E(errs.Invalid, "device id cannot have colons if the type is named like the organisation's id; choose another type")
	case slices.Contains([]string{"d", "g", "a", "A"}, first) && strings.HasPrefix(rest, string(d.Org)+":"):
		return errs.E(errs.Invalid, "device id must not begin with %s:%s:, as the client ids of others do; choose another id", first, string(d.Org))
	}
	return nil
}

// WarnOfLoginClient comes before a device gets a credential. It warns if a login service's client
// has one of the device's names, because the service is then no longer asked about that name.
func WarnOfLoginClient(ctx context.Context, tx *store.Tx, org auth.OrgID, d records.DeviceName) error {
	if !warning.IsCollected(ctx) {
		return nil
	}
	for _, name := range []string{d.ID, d.String()} {
		isClient, err := records.IsLoginClient(ctx, tx, org, name)
		if err != nil {
			return err
		}
		if !isClient {
			continue
		}
		open, err := records.OpenToLoginService(ctx, tx, org, name)
		if err != nil {
			return err
		}
		if open {
			iam.Warn(ctx, tx, "with a credential of its own, the device %s takes the name of the login service's client %q, which can then "+
				"no longer log in. Its sessions stay until they expire. To let the client return, delete the device", d, name)
		}
	}
	return nil
}
