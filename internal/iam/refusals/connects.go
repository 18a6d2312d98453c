package refusals

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// RefusedConnectsKept is for how long it is known how many connects rules refused.
const RefusedConnectsKept = 90 * 24 * time.Hour

// maxRefusedKeys bounds what waits to be stored. Only who has proved who they are is
// refused by these rules, so that there are as many as device types, twice.
const maxRefusedKeys = 10_000

type refusedKey struct {
	org   auth.OrgID
	hour  int64
	typ   string
	cause RefusalClass
}

// Connects counts connects that network rules and connection policies refuse,
// until they are stored.
type Connects struct {
	mu    sync.Mutex // guards count
	count map[refusedKey]int64
}

// HourOf returns the hours from the Unix epoch to t.
func HourOf(t time.Time) int64 { return t.Unix() / 3600 }

// Note counts a refusal of p, if it is one of those.
func (c *Connects) Note(p auth.Principal, class RefusalClass, now time.Time) {
	if class != RefusedPolicy && class != RefusedNetwork {
		return
	}
	k := refusedKey{org: p.Org, hour: HourOf(now), cause: class}
	if p.Kind == auth.Device || p.Kind == auth.Gateway {
		k.typ, _ = p.TypeAndID()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.count == nil {
		c.count = map[refusedKey]int64{}
	}
	if _, known := c.count[k]; known || len(c.count) < maxRefusedKeys {
		c.count[k]++
	}
}

// take returns what was counted, and begins anew.
func (c *Connects) take() map[refusedKey]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	taken := c.count
	c.count = nil
	return taken
}

// back puts back what could not be stored.
func (c *Connects) back(taken map[refusedKey]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.count == nil {
		c.count = map[refusedKey]int64{}
	}
	for k, n := range taken {
		c.count[k] += n
	}
}

// StoreRefused stores what was counted, and forgets what is too old.
func StoreRefused(ctx context.Context, r *Service) error {
	taken := r.byRules.take()
	if len(taken) == 0 {
		return nil
	}
	err := r.core.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		for k, n := range taken {
			// An organisation may have gone since.
			const q = `INSERT INTO refused_connect (org, hour, type, cause, count) SELECT id, CAST($2 AS BIGINT), $3, $4, CAST($5 AS BIGINT) FROM org WHERE id = $1
				ON CONFLICT (org, hour, type, cause) DO UPDATE SET count = refused_connect.count + excluded.count`
			if _, err := tx.ExecContext(ctx, q, k.org, k.hour, k.typ, string(k.cause), n); err != nil {
				return fmt.Errorf("store refused connects: %w", err)
			}
		}
		_, err := tx.ExecContext(ctx, `DELETE FROM refused_connect WHERE hour < $1`, HourOf(r.core.Now().Add(-RefusedConnectsKept)))
		return errs.While("forget refused connects", err)
	})
	if err != nil {
		r.byRules.back(taken)
	}
	return err
}
