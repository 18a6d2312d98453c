package caremote

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Move makes the authority of a server a process of its own: its keys and its ledger
// go to another place, which will answer at address, and the two are paired. If it
// is interrupted, the server has its authority as before, and the other place is
// worth nothing.
func Move(ctx context.Context, from, to ca.Place, address string) error {
	if _, _, err := net.SplitHostPort(address); err != nil {
		return errs.E(errs.Invalid, "%q is not host:port", address)
	}
	own, linked, err := authorityOf(ctx, from.DB)
	switch {
	case err != nil:
		return err
	case linked:
		return errs.E(errs.Conflict, "the certificate authority already runs as a separate process")
	case !own:
		return errs.E(errs.NotFound, "there is no certificate authority yet; use keepmq ca join before the first start")
	}
	server, err := OpenIdentity(ctx, from.DB, from.Ring)
	if err != nil {
		return err
	}
	authority, err := OpenIdentity(ctx, to.DB, to.Ring)
	if err != nil {
		return err
	}
	if err := from.MoveTo(ctx, to); err != nil {
		return err
	}
	now := time.Now().UnixMicro()
	var mark string
	err = to.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		if err := tx.QueryRowContext(ctx, ca.SelectMark).Scan(&mark); err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, `INSERT INTO ca_peer (key, paired_at) VALUES ($1, $2)`, []byte(server.Public()), now); err != nil {
			return err
		}
		return audit.Append(ctx, tx, audit.Event{Actor: self(), Action: "ca.pair", Target: nameOf(server.Public())})
	})
	if err != nil {
		return fmt.Errorf("pair with the server: %w", err)
	}
	err = from.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		if err := ca.GiveUp(ctx, tx); err != nil {
			return err
		}
		const q = `INSERT INTO ca_link (id, address, peer, mark, changes, events, checked_at) VALUES (1, $1, $2, $3, 0, -1, $4)`
		if _, err := tx.ExecContext(ctx, q, address, []byte(authority.Public()), mark, now); err != nil {
			return err
		}
		return audit.Append(ctx, tx, audit.Event{Actor: self(), Action: "ca.move", Target: nameOf(authority.Public()), Detail: map[string]any{"address": address}})
	})
	// Commit point: from here on the keys are in the other place only.
	if err != nil {
		return fmt.Errorf("keep the link: %w", err)
	}
	return nil
}

// authorityOf reports whether a store has the certificates of an authority, and whether
// that is a process of its own.
func authorityOf(ctx context.Context, db store.DB) (has, linked bool, err error) {
	const q = `SELECT ` + ca.HasAuthority + `, (SELECT COUNT(*) FROM ca_link) > 0`
	err = store.Row(store.ForAll(ctx), db, q).Scan(&has, &linked)
	if err != nil {
		return false, false, fmt.Errorf("look for an authority: %w", err)
	}
	return has, linked, nil
}

// Linked reports whether the authority of a server is a process of its own.
func Linked(ctx context.Context, db store.DB) (bool, error) {
	_, linked, err := authorityOf(ctx, db)
	return linked, err
}
