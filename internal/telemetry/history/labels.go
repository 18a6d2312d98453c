package history

import (
	"context"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// AllDisplays returns the displays of the organisation's types, by type and channel, to a caller who may read everything.
func (r *Reader) AllDisplays(ctx context.Context) (map[string]map[string]Display, error) {
	if err := r.All(); err != nil {
		return nil, err
	}
	all := map[string]map[string]Display{}
	err := r.s.DB.View(store.ForOrg(ctx, string(r.org)), func(tx *store.Tx) error {
		types, err := store.Column[string](ctx, tx, `SELECT DISTINCT type FROM channel_display WHERE org = $1`, r.org)
		if err != nil {
			return err
		}
		for _, typ := range types {
			all[typ], err = readDisplays(ctx, tx, r.org, typ)
			if err != nil {
				return err
			}
		}
		return nil
	})
	return all, err
}
