package route

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A sourceState is the destination.StateStore of an inbound route. It is a part of the route's record
// but not of its definition, so saving it keeps the version and restarts nothing.
type sourceState struct {
	service *Service
	key     delivery.Key
}

// Load implements destination.StateStore.
func (s sourceState) Load(ctx context.Context) ([]byte, error) {
	all, err := s.service.records(ctx, s.key.Org)
	if err != nil {
		return nil, err
	}
	r, err := withKey(all, s.key)
	if err != nil {
		return nil, err
	}
	return r.Source, nil
}

// Save implements destination.StateStore.
func (s sourceState) Save(ctx context.Context, state []byte) error {
	ctx = store.ForOrg(ctx, string(s.key.Org))
	err := s.service.cfg.DB.Update(ctx, func(tx *store.Tx) error {
		all, err := readRecords(ctx, tx, s.key.Org)
		if err != nil {
			return err
		}
		r, err := withKey(all, s.key)
		if err != nil {
			return err
		}
		r.Source = state
		body, err := json.Marshal(r)
		if err != nil {
			return fmt.Errorf("encode route: %w", err)
		}
		const q = `UPDATE route SET body = $4 WHERE org = $1 AND id = $2 AND version = $3`
		return store.Exec(ctx, tx, q, r.key.Org, r.key.ID, r.version, string(body))
	})
	return outage.Wrap(err)
}
