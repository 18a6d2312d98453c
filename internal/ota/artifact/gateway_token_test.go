package artifact

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestGatewayTokenCoversItsGroupAndType(t *testing.T) {
	w, ctx, from := newWorld(t), t.Context(), netip.MustParseAddr("127.0.0.1")
	_, err := w.Devices.CreateDeviceType(ctx, w.admin, records.DeviceType{Org: w.org, ID: "pump"})
	require.OK(t, err)
	require.OK(t, w.update(ctx, w.org, func(tx *store.Tx) error {
		for _, q := range []string{
			`INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at) VALUES ($1, 'pump', 'in', 'a', 'Device', '', 1, 1), ($1, 'pump', 'out', 'b', 'Device', '', 1, 1)`,
			`INSERT INTO resource_group (org, id, description, created_at) VALUES ($1, 'hall', '', 1)`,
			`INSERT INTO resource_group_device (org, group_id, type, device) VALUES ($1, 'hall', 'pump', 'in')`,
		} {
			if _, err := tx.ExecContext(ctx, q, w.org); err != nil {
				return err
			}
		}
		return nil
	}))
	w.now = time.Now() // a token covers no type that is younger than itself
	_, secret, err := w.CreateToken(ctx, w.admin, w.org, TokenTerms{Gateway: true, Group: "hall", DeviceType: "pump"})
	require.OK(t, err)
	token, err := w.GatewayToken(ctx, w.org, secret, from)
	require.OK(t, err)
	for name, want := range map[string]error{"pump:in": nil, "pump:out": ErrNotCovered, "valve:in": ErrNotCovered} {
		if err := w.ActsFor(ctx, token, auth.Principal{Org: w.org, Kind: auth.Device, ID: name}, from); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
}
