// Package branding keeps the logo and the colour that an organisation's pages have.
//
// Both reach a browser only inside a style sheet, the logo as a data: URL. So an uploaded
// file is never served as a document, and a script in an SVG logo cannot run.
package branding

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Service manages the brands of all organisations. It is safe for concurrent use.
type Service struct {
	DB     store.DB
	Access access.Checker
}

// A Brand is how an organisation's pages look. The zero Brand is KeepMQ's own.
type Brand struct {
	Colour string // #rrggbb, or ""
	Logo   string // a data: URL, or ""
}

// A Change changes the fields that are not nil. An empty one goes back to the default.
type Change struct {
	Colour *string
	Logo   *[]byte // a PNG, JPEG, WebP or SVG file
}

// Get returns an organisation's brand.
func (s *Service) Get(ctx context.Context, a iam.Actor, org auth.OrgID) (Brand, error) {
	if err := s.Access.May(ctx, a, org, rbac.OrgRead, rbac.Shared); err != nil {
		return Brand{}, err
	}
	return s.Of(ctx, org)
}

// Of is Get for a caller who has already been admitted to a page of the organisation.
func (s *Service) Of(ctx context.Context, org auth.OrgID) (Brand, error) {
	return store.Read(store.ForOrg(ctx, string(org)), s.DB, func(tx *store.Tx) (Brand, error) {
		return read(ctx, tx, org)
	})
}

// Digest returns a text that changes with the brand, or "" if the organisation has none. It checks no permission.
func (s *Service) Digest(ctx context.Context, org auth.OrgID) (digest string, err error) {
	err = store.Row(store.ForOrg(ctx, string(org)), s.DB, `SELECT digest FROM org_brand WHERE org = $1`, org).Scan(&digest)
	return digest, store.NoRow(err, nil)
}

// Name returns the name that stands beside an organisation's logo. It checks no permission.
func (s *Service) Name(ctx context.Context, org auth.OrgID) (string, error) {
	return store.Read(store.ForOrg(ctx, string(org)), s.DB, func(tx *store.Tx) (string, error) {
		o, err := records.ReadOrg(ctx, tx, org)
		return o.Name, err
	})
}

func read(ctx context.Context, tx *store.Tx, org auth.OrgID) (b Brand, err error) {
	err = tx.QueryRowContext(ctx, `SELECT colour, logo FROM org_brand WHERE org = $1`, org).Scan(&b.Colour, &b.Logo)
	if errors.Is(err, sql.ErrNoRows) {
		return Brand{}, nil
	}
	return b, errs.While("read brand", err)
}

// Set changes an organisation's brand.
func (s *Service) Set(ctx context.Context, a iam.Actor, org auth.OrgID, c Change) (b Brand, err error) {
	if err := s.Access.May(ctx, a, org, rbac.OrgWrite, rbac.WholeOrg); err != nil {
		return Brand{}, err
	}
	err = s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		if b, err = read(ctx, tx, org); err != nil {
			return err
		}
		if err := c.apply(&b); err != nil {
			return err
		}
		if err := write(ctx, tx, org, b); err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "org.brand", string(org), map[string]any{"colour": b.Colour, "logo": b.Logo != ""})
	})
	return b, err
}

func (c Change) apply(b *Brand) (err error) {
	if c.Colour != nil {
		if b.Colour, err = normalColour(*c.Colour); err != nil {
			return err
		}
	}
	if c.Logo != nil {
		b.Logo, err = logoURL(*c.Logo)
	}
	return err
}

func write(ctx context.Context, tx *store.Tx, org auth.OrgID, b Brand) error {
	if _, err := tx.ExecContext(ctx, `DELETE FROM org_brand WHERE org = $1`, org); err != nil {
		return fmt.Errorf("write brand: %w", err)
	}
	if b == (Brand{}) {
		return nil
	}
	sum := sha256.Sum256([]byte(b.Colour + b.Logo))
	const insert = `INSERT INTO org_brand (org, colour, digest, logo) VALUES ($1, $2, $3, $4)`
	_, err := tx.ExecContext(ctx, insert, org, b.Colour, hex.EncodeToString(sum[:8]), b.Logo)
	return errs.While("write brand", err)
}
