package caremote

import (
	"context"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// know makes room for the authority of an organisation the first time that
// somebody asks for one of its certificates. Here it is a name and a data key, and
// nothing else: who it is, the rest knows.
func (s *Server) know(ctx context.Context, org auth.OrgID) error {
	if _, err := auth.ParseOrgID(string(org)); err != nil {
		return err
	}
	count := func(tx *store.Tx, table string) (n int, err error) {
		err = tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM `+table+` WHERE id = $1`, string(org)).Scan(&n)
		return n, err
	}
	known := 0
	err := s.db.View(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		known, err = count(tx, "org")
		return err
	})
	if err == nil && known == 0 {
		err = s.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
			if n, err := count(tx, "retired_org"); err != nil || n > 0 {
				if err == nil {
					err = errs.E(errs.NotFound, "organisation %q was deleted", org)
				}
				return err
			}
			if n, err := count(tx, "org"); err != nil || n > 0 {
				return err // another request was first
			}
			const q = `INSERT INTO org (id, name, profile, created_at) VALUES ($1, '', '', $2)`
			if _, err := tx.ExecContext(ctx, q, string(org), time.Now().UnixMicro()); err != nil {
				return err
			}
			return s.ring.Create(ctx, tx, org)
		})
	}
	if err != nil {
		return fmt.Errorf("make room for organisation %s: %w", org, err)
	}
	return nil
}

type forgetRequest struct {
	Orgs []auth.OrgID
}

// forget destroys the authorities of organisations that were deleted, with their
// keys.
func (s *Server) forget(ctx context.Context, r forgetRequest) (struct{}, error) {
	for _, org := range r.Orgs {
		err := s.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
			const retire = `INSERT INTO retired_org (id, deleted_at) VALUES ($1, $2) ON CONFLICT (id) DO NOTHING`
			if _, err := tx.ExecContext(ctx, retire, string(org), time.Now().UnixMicro()); err != nil {
				return err
			}
			n, err := store.Affected(ctx, tx, `DELETE FROM org WHERE id = $1`, string(org))
			if err != nil || n == 0 {
				return err // it never had a certificate, or this was asked before
			}
			if err := s.ring.Delete(ctx, tx, org); err != nil {
				return err
			}
			return audit.Append(ctx, tx, audit.Event{Org: org, Actor: self(), Action: "ca.forget", Target: string(org)})
		})
		if err != nil {
			return struct{}{}, fmt.Errorf("forget organisation %s: %w", org, err)
		}
	}
	return struct{}{}, nil
}

// tellDeleted has the authority forget the organisations that were deleted here.
func (l *Link) tellDeleted(ctx context.Context) error {
	for {
		const q = `SELECT id FROM retired_org WHERE id NOT IN (SELECT id FROM ca_forgotten) ORDER BY id LIMIT $1`
		orgs, err := store.Column[auth.OrgID](store.ForAll(ctx), l.db, q, changesMost)
		if err != nil {
			return fmt.Errorf("read deleted organisations: %w", err)
		}
		if len(orgs) == 0 {
			return nil
		}
		if _, err := ask(ctx, l.call, forgetMethod, forgetRequest{orgs}); err != nil {
			return err
		}
		err = l.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
			for _, org := range orgs {
				if _, err := tx.ExecContext(ctx, `INSERT INTO ca_forgotten (id) VALUES ($1) ON CONFLICT (id) DO NOTHING`, string(org)); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("note organisations as forgotten: %w", err)
		}
	}
}
