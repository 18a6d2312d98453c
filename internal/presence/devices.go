package presence

import (
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/permission"
	"github.com/keepmq/keepmq/internal/registry"
	"github.com/keepmq/keepmq/internal/store"
)

// Devices lists devices and gateways that are connected or, without connected, that were
// and are not any more: by type and id, behind the one named after. A page costs the same
// however many there are, unless prefix is given without typ: then the rest of an index is
// looked through for it.
func (s *Service) Devices(ctx context.Context, a registry.Actor, org auth.OrgID, connected bool, typ, prefix string, after registry.DeviceName, limit int) (all []State, err error) {
	ctx, reach, err := s.Registry.Reach(ctx, a, org, permission.DeviceRead)
	if err != nil {
		return nil, err
	}
	// One range of the index: of two lower bounds it would use either.
	where, args := `(c.type, c.device) > ($3, $4)`, []any{org, connected, after.Type, after.ID}
	if typ != "" {
		if after.Type > typ {
			return nil, nil
		}
		where, args[2] = `c.type = $3 AND c.device > $4`, typ
		if after.Type < typ {
			args[3] = ""
		}
	}
	if prefix != "" {
		if typ != "" && after.ID < prefix {
			where, args[3] = `c.type = $3 AND c.device >= $4`, prefix
		} else {
			args = append(args, prefix)
			where += ` AND c.device || '' >= $5`
		}
		args = append(args, prefix+"~") // which sorts behind everything that an id may contain
		where += fmt.Sprintf(` AND c.device < $%d`, len(args))
	}
	reached, args := reach.Where("d", args)
	args = append(args, min(max(limit, 1), 1000))
	q := `SELECT ` + stateColumns + ` FROM client_state c WHERE c.org = $1 AND c.connected = $2 AND c.device <> '' AND ` + where + `
		AND EXISTS (SELECT 1 FROM device d WHERE d.org = c.org AND d.type = c.type AND d.id = c.device AND d.uid = c.uid AND ` + reached + `)
		ORDER BY c.type, c.device LIMIT ` + fmt.Sprintf("$%d", len(args))
	return all, outage.Wrap(s.DB.View(ctx, func(tx *store.Tx) error {
		all, err = list(ctx, tx, q, args...)
		return err
	}))
}

// Of returns the states of those devices that were ever connected.
func (s *Service) Of(ctx context.Context, a registry.Actor, org auth.OrgID, devices []registry.Device) (map[registry.DeviceName]State, error) {
	ctx, reach, err := s.Registry.Reach(ctx, a, org, permission.DeviceRead)
	if err != nil {
		return nil, err
	}
	of := make(map[registry.DeviceName]State, len(devices))
	err = outage.Wrap(s.DB.View(ctx, func(tx *store.Tx) error {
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
			states, err := list(ctx, tx, q+") AND "+is, args...)
			if err != nil {
				return err
			}
			for _, x := range states {
				of[registry.DeviceName{Type: x.Type, ID: x.Device}] = x
			}
		}
		return nil
	}))
	return of, err
}

// ClientOf returns the client identifier with which a device connects.
func ClientOf(d registry.Device) string {
	who := d.Principal()
	return who.Kind.String()[:1] + ":" + string(who.Org) + ":" + who.ID // d:… or g:…
}
