package caremote

import (
	"context"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Peer is a server that may ask the authority.
type Peer struct {
	Name   string // as it is called in logs and in the audit record
	Paired time.Time

	key []byte
}

// Peers lists who may ask the authority in db.
func Peers(ctx context.Context, db store.DB) ([]Peer, error) {
	const q = `SELECT key, paired_at FROM ca_peer ORDER BY paired_at`
	all, err := store.List(store.ForAll(ctx), db, func(p *Peer, row store.Scanner) error {
		var at int64
		if err := row.Scan(&p.key, &at); err != nil {
			return err
		}
		p.Name, p.Paired = nameOf(p.key), time.UnixMicro(at)
		return nil
	}, q)
	if err != nil {
		return nil, fmt.Errorf("read who may ask: %w", err)
	}
	return all, nil
}

// RemovePeer answers a server no more, on open connections neither.
func RemovePeer(ctx context.Context, db store.DB, name string) error {
	all, err := Peers(ctx, db)
	if err != nil {
		return err
	}
	for _, p := range all {
		if p.Name != name {
			continue
		}
		err := db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
			if _, err := tx.ExecContext(ctx, `DELETE FROM ca_peer WHERE key = $1`, p.key); err != nil {
				return err
			}
			return audit.Append(ctx, tx, audit.Event{Actor: self(), Action: "ca.unpair", Target: name})
		})
		if err != nil {
			return fmt.Errorf("remove server: %w", err)
		}
		return nil
	}
	return errs.E(errs.NotFound, "no server %q is paired with this certificate authority", name)
}
