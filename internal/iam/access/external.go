package access

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// externalAccount reads the account of an unregistered client. It has no row of its own,
// and exists for as long as its issuer accepts such clients.
const externalAccount = `SELECT i.uid, '', i.disabled OR o.disabled, o.profile, NULL, NULL, 0, 0, NULL, NULL, 0, i.rules, '',
	'', FALSE, FALSE, FALSE, FALSE, o.any_client, FALSE, 0
	FROM issuer i JOIN org o ON o.id = i.org WHERE i.org = $1 AND i.name = $2 AND i.unregistered`

// disableWithDevice disables the account of an unregistered client if a mapped device with
// its subject as ID is disabled. The client gains nothing from that device.
func disableWithDevice(ctx context.Context, tx *store.Tx, a *Account) error {
	if !a.topics.HasDevices() {
		return nil
	}
	_, subject, _ := strings.Cut(a.Principal.ID, ":")
	const q = `SELECT type FROM device WHERE org = $1 AND id = $2 AND disabled`
	types, err := store.Column[string](ctx, tx, q, a.Principal.Org, subject)
	if err != nil {
		return errs.While("read the client's devices", err)
	}
	for _, typ := range types {
		if m := a.topics.Of(typ); m != nil && !m.Shared() {
			a.Disabled = true
		}
	}
	return nil
}
