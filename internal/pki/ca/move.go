package ca

import (
	"context"
	"encoding/hex"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Place is where an authority has its ledger, and what its keys are sealed with.
type Place struct {
	DB   store.DB
	Ring *keyring.Ring
}

// A move is on its way from one place to another.
type move struct {
	from, to Place
	sealers  map[string][2]*keyring.Sealer // of organisations, there and here
}

// MoveTo copies an authority with its ledger and its keys to a place where there is
// none. The keys are sealed anew there: who has the master key of the one place
// has nothing of the other. Here nothing changes before GiveUp.
func (p Place) MoveTo(ctx context.Context, to Place) error {
	m := move{p, to, map[string][2]*keyring.Sealer{}}
	err := m.organisations(ctx)
	if err == nil {
		err = p.DB.View(store.ForAll(ctx), func(from *store.Tx) error {
			return to.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error { return m.copy(ctx, from, tx) })
		})
	}
	return errs.While("move the certificate authority", err)
}

// organisations makes room for those that have an authority.
func (m move) organisations(ctx context.Context) error {
	orgs, err := store.Column[string](store.ForAll(ctx), m.from.DB, `SELECT DISTINCT org FROM ca_org_authority ORDER BY org`)
	if err != nil {
		return err
	}
	err = m.to.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		for _, org := range orgs {
			const q = `INSERT INTO org (id, name, profile, created_at) VALUES ($1, '', '', 0)`
			if _, err := tx.ExecContext(ctx, q, org); err != nil {
				return err
			}
			if err := m.to.Ring.Create(ctx, tx, auth.OrgID(org)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("make room for organisations: %w", err)
	}
	for _, org := range orgs {
		old, err := m.from.Ring.Sealer(ctx, auth.OrgID(org))
		if err != nil {
			return err
		}
		fresh, err := m.to.Ring.Sealer(ctx, auth.OrgID(org))
		if err != nil {
			return err
		}
		m.sealers[org] = [2]*keyring.Sealer{old, fresh}
	}
	return nil
}

func (m move) copy(ctx context.Context, from, tx *store.Tx) error {
	n := 0
	if err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM ca_authority`).Scan(&n); err != nil || n > 0 {
		if err == nil {
			err = errs.E(errs.Conflict, "there is a certificate authority already")
		}
		return err
	}
	for _, t := range copied {
		err := eachKey(ctx, from, fmt.Sprintf(`SELECT %s FROM %s`, t.key, t.table), func(key string) error {
			row, err := readRow(ctx, from, t.table, key)
			if err != nil {
				return err
			}
			if t.secret != "" {
				where, err := m.reseal(ctx, from, t.table, key, row)
				if err != nil {
					return fmt.Errorf("key of authority %s: %w", key, err)
				}
				row[t.secret] = Value{where}
			}
			return apply(ctx, tx, Change{Table: t.table, Key: key, Row: row})
		})
		if err != nil {
			return err
		}
	}
	// The numbers of revocation lists go on.
	err := eachKey(ctx, from, `SELECT issuer FROM ca_crl`, func(issuer string) error {
		var l storedCRL
		const read = `SELECT number, complete, delta, base FROM ca_crl WHERE issuer = $1`
		if err := from.QueryRowContext(ctx, read, issuer).Scan(&l.number, &l.complete, &l.delta, &l.base); err != nil {
			return err
		}
		return store.Exec(ctx, tx,
			`INSERT INTO ca_crl (issuer, number, complete, delta, base) VALUES ($1, $2, $3, $4, $5)`, issuer, l.number, l.complete, l.delta, l.base)
	})
	if err != nil {
		return fmt.Errorf("copy revocation lists: %w", err)
	}
	return store.Exec(ctx, tx, `INSERT INTO ca_mark (id, mark) VALUES (1, $1)`, markOf(m.from.Ring))
}

// reseal returns where the key of an authority is in the new place. One that is in a
// token, or with its owner, stays there.
func (m move) reseal(ctx context.Context, from *store.Tx, table, serial string, row map[string]Value) ([]byte, error) {
	var where []byte
	if err := from.QueryRowContext(ctx, fmt.Sprintf(`SELECT sealed_key FROM %s WHERE serial = $1`, table), serial).Scan(&where); err != nil {
		return nil, err
	}
	again := func(where []byte) ([]byte, error) {
		if !keyring.Sealed(where) {
			return where, nil
		}
		key, err := m.from.Ring.Open(keyPurpose(serial), where)
		if err != nil {
			return nil, err
		}
		defer clear(key)
		return m.to.Ring.Seal(keyPurpose(serial), key)
	}
	org, _ := row["org"].V.(string)
	if org == "" {
		return again(where)
	}
	of := m.sealers[org]
	where, err := of[0].Open(nil, where, []byte(keyPurpose(serial)))
	if err != nil {
		return nil, err
	}
	if where, err = again(where); err != nil {
		return nil, err
	}
	return of[1].Seal(nil, where, []byte(keyPurpose(serial))), nil
}

// eachKey calls fn with the text in every row, which are all read before.
func eachKey(ctx context.Context, tx *store.Tx, query string, fn func(string) error) error {
	all, err := store.Column[string](ctx, tx, query)
	if err != nil {
		return err
	}
	for _, s := range all {
		if err := fn(s); err != nil {
			return err
		}
	}
	return nil
}

// GiveUp makes a copy of the authority of a store, whose keys MoveTo has copied. They
// are not there any more when the caller's transaction is committed.
func GiveUp(ctx context.Context, tx *store.Tx) error {
	for _, table := range []string{"ca_authority", "ca_org_authority"} {
		if _, err := tx.ExecContext(ctx, `UPDATE `+table+` SET sealed_key = $1`, []byte(elsewhere)); err != nil {
			return fmt.Errorf("destroy keys: %w", err)
		}
	}
	return nil
}

func markOf(ring *keyring.Ring) string { return hex.EncodeToString(ring.MAC("ca/clients")[:4]) }
