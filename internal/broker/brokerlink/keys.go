package brokerlink

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/keyremote"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// RefreshKeys returns when every linked, storing front seals with the stored key of org or, for "", with
// all stored keys. Other fronts serve no clients, and refresh their keys when they link again.
func (h *Hub) RefreshKeys(ctx context.Context, org auth.OrgID) error {
	peers := h.storing()
	if len(peers) == 0 {
		return errNoFront
	}
	for _, p := range peers {
		if err := keyremote.Refresh(ctx, p.conn, org); err != nil {
			return errs.While(p.name, err)
		}
	}
	return nil
}

// refreshKeys catches up on rotations from before a link, until that succeeds or ctx ends.
func (f *Front) refreshKeys(ctx context.Context) {
	pause := sleep.Backoff{Min: time.Second, Max: time.Minute}
	for again := true; again; again = pause.Wait(ctx) {
		if f.keys.Refresh(ctx, "") == nil {
			return
		}
	}
}
