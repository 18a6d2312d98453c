package credentials

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// rehashes holds new hashes for the tokens for which tokens.NeedsRehash is true. They are stored together with
// the records of token use, so that a connect writes nothing. A hash that is lost in a crash is computed again.
type rehashes struct {
	mu    sync.Mutex        // guards byOld
	byOld map[string]rehash // by the stored hash, which has a random salt
}

type rehash struct {
	holder   auth.Principal
	from, to []byte
}

func (q *rehashes) add(x rehash) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byOld == nil {
		q.byOld = map[string]rehash{}
	}
	q.byOld[string(x.from)] = x
}

func (q *rehashes) waiting() []rehash {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Collect(maps.Values(q.byOld))
}

func (q *rehashes) remove(x rehash) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.byOld, string(x.from))
}

func (r *Service) storeRehashes(ctx context.Context) error {
	for batch := range slices.Chunk(r.rehashes.waiting(), UsesAtOnce) {
		err := r.core.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
			for _, x := range batch {
				if err := x.store(ctx, tx); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("store new hashes of tokens: %w", err)
		}
		for _, x := range batch {
			r.core.Forget(iam.Effect{Affected: []auth.Principal{x.holder}})
			r.rehashes.remove(x)
		}
	}
	return nil
}

// store replaces the hash only if the old one is still stored, so a token that was revoked meanwhile stays revoked.
func (x rehash) store(ctx context.Context, tx *store.Tx) error {
	table, where, args := records.TokenRow(x.holder)
	q := `UPDATE ` + table + ` SET token_hash = CASE WHEN token_hash = $4 THEN $5 ELSE token_hash END,
		old_hash = CASE WHEN old_hash = $4 THEN $5 ELSE old_hash END WHERE ` + where
	return store.Exec(ctx, tx, q, append(args, x.from, x.to)...)
}
