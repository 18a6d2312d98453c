package presence

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Devices lists devices and gateways that are connected or, without connected, that were
// and are not any more: by type and id, behind the one named after. A page costs the same
// however many there are: it reads one range of an index for each type that has a match.
func (s *Service) Devices(ctx context.Context, a iam.Actor, org auth.OrgID, connected bool, typ, prefix string, after records.DeviceName, limit int) (all []State, err error) {
	ctx, reach, err := s.DeviceRegistry.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	limit = min(max(limit, 1), 1000)
	end := prefix + "~" // sorts behind everything that an id may contain
	const match = ` FROM client_state c WHERE c.org = $1 AND c.connected = $2 AND c.device <> '' AND c.device >= $3 AND c.device < $4`
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		all = nil
		types, err := store.Column[string](ctx, tx, `SELECT id`+records.FromTypes+`WHERE org = $1 AND id >= $5 AND id <= $6
			AND (SELECT c.device`+match+` AND c.type = t.id ORDER BY c.device LIMIT 1) IS NOT NULL ORDER BY id`,
			org, connected, prefix, end, max(typ, after.Type), cmp.Or(typ, "~"))
		for i := 0; i < len(types) && len(all) < limit && err == nil; i++ {
			from := prefix
			if types[i] == after.Type {
				from = max(from, after.ID+"!") // sorts before everything that an id may contain
			}
			reached, args := reach.Where("d", []any{org, connected, from, end, types[i], limit - len(all)})
			var some []State
			some, err = store.List(ctx, tx, (*State).scan, `SELECT `+stateColumns+match+` AND c.type = $5
				AND c.uid = (SELECT d.uid`+records.FromDeviceOf("c")+`AND `+reached+`)
				ORDER BY c.device LIMIT $6`, args...)
			all = append(all, some...)
		}
		return err
	})
	return all, outage.Wrap(err)
}

// Of returns the states of those devices that were ever connected.
func (s *Service) Of(ctx context.Context, a iam.Actor, org auth.OrgID, devices []records.Device) (map[records.DeviceName]State, error) {
	ctx, reach, err := s.DeviceRegistry.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	var all []State
	err = outage.Wrap(s.DB.View(ctx, func(tx *store.Tx) error {
		all = nil
		for some := range slices.Chunk(devices, 250) {
			q, args := `SELECT `+stateColumns+` FROM client_state c WHERE c.org = $1 AND c.client IN (`, []any{org}
			for i, d := range some {
				if i > 0 {
					q += ", "
				}
				args = append(args, ClientOf(d))
				q += fmt.Sprintf("$%d", len(args))
			}
			is, args := there(reach, args)
			states, err := store.List(ctx, tx, (*State).scan, q+") AND "+is, args...)
			if err != nil {
				return err
			}
			all = append(all, states...)
		}
		return nil
	}))
	if err != nil {
		return nil, err
	}
	if err := s.hideFormerCustomers(ctx, org, reach, all); err != nil {
		return nil, err
	}
	of := make(map[records.DeviceName]State, len(all))
	for _, x := range all {
		of[records.DeviceName{Type: x.Type, ID: x.Device}] = x
	}
	return of, nil
}

// ClientOf returns the client identifier with which a device connects.
func ClientOf(d records.Device) string { return clientOf(d.Principal()) }

func clientOf(who auth.Principal) string {
	return who.Kind.String()[:1] + ":" + string(who.Org) + ":" + who.ID // d:… or g:…
}
