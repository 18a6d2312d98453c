package mgmt

import (
	"context"
	"database/sql"
	"encoding/json"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Places returns the locations of those named devices that have one and that the actor may see.
func (s *Service) Places(ctx context.Context, a iam.Actor, org auth.OrgID, names []records.DeviceName) (map[records.DeviceName]Place, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	all := map[records.DeviceName]Place{}
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		for some := range slices.Chunk(names, 250) {
			q := iam.Statement{Args: []any{org}}
			pairs := make([]string, len(some))
			for i, d := range some {
				pairs[i] = "(" + q.Arg(d.Type) + ", " + q.Arg(d.ID) + ")"
			}
			within, args := reach.Where("d", q.Args)
			query := `SELECT l.type, l.device, l.place FROM device_location l` + records.JoinDevice("l") +
				`WHERE l.org = $1 AND (l.type, l.device) IN (VALUES ` + strings.Join(pairs, ", ") + `) AND ` + within
			if err := readPlaces(ctx, tx, org, query, args, all); err != nil {
				return err
			}
		}
		return nil
	})
	return all, errs.While("read locations", err)
}

func readPlaces(ctx context.Context, tx *store.Tx, org auth.OrgID, query string, args []any, into map[records.DeviceName]Place) error {
	return store.Each(ctx, tx, func(rows *sql.Rows) error {
		var name records.DeviceName
		var text string
		if err := sealed.Opening(ctx, tx, rows).Scan(&name.Type, &name.ID, sealed.DevicePlace.Into(&text, org, &name.Type, &name.ID)); err != nil {
			return err
		}
		var place Place
		if err := json.Unmarshal([]byte(text), &place); err != nil {
			return err
		}
		into[name] = place
		return nil
	}, query, args...)
}
