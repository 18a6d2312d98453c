package backup

import (
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/backup/archive"
	"github.com/keepmq/keepmq/internal/backup/place"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/registry"
	"github.com/keepmq/keepmq/internal/store"
	"github.com/keepmq/keepmq/internal/store/dump"
	"github.com/keepmq/keepmq/internal/store/sqlite"
)

// current lists the tables that a restore into a running server leaves alone: keys,
// what shuts somebody out, what must happen only once, and what was used.
var current = []string{"data_key", "ca_org_authority", "lockout", "revoked_token", "support_access", "letter", "kept_answer", "usage_day",
	"artifact_signer", "artifact_root", "artifact_token", "artifact_download", "reading_import"}

// RestoreOrg starts to replace one organisation by its copy in the backup of a
// time. keys come from Source.Keys, and are not stored.
func (s *Service) RestoreOrg(ctx context.Context, a registry.Actor, from place.Access, at time.Time, keys map[string]string) (Job, error) {
	if err := s.Registry.MayTakeKeys(ctx, a); err != nil {
		return Job{}, err
	}
	if len(keys) != 2 {
		return Job{}, errs.E(errs.Invalid, "keys must hold the key of the installation and of one organisation")
	}
	return s.start(func(ctx context.Context) error {
		p, err := s.OpenPlace(ctx, from)
		if err != nil {
			return err
		}
		defer p.Close()
		b, err := archive.Archive{Place: p}.At(ctx, at)
		if err != nil {
			return err
		}
		src, err := openParts(b, keys)
		if err == nil {
			err = src.Check(s.Format)
		}
		if err != nil {
			return err
		}
		return s.withScratch(func(file string) error { return s.restoreOrg(ctx, a, src, file) })
	})
}

// restoreOrg fetches and checks everything before it touches running data.
func (s *Service) restoreOrg(ctx context.Context, a registry.Actor, src *Source, file string) error {
	org := src.Orgs()[0]
	p := src.parts[string(org)]
	if p.about.Installation != s.installation() {
		return errors.New("the backup is of another server; restore it into a new folder with --data")
	}
	state, err := src.LoadState(ctx, file)
	if err != nil {
		return err
	}
	defer state.Close()
	spool, err := archive.NewSpool(s.Dir)
	if err != nil {
		return err
	}
	defer spool.Close()
	messages, err := spool.Keep(p.Stream(ctx, streamMessages))
	if err != nil {
		return err
	}
	history, err := spool.Keep(p.Stream(ctx, streamHistory))
	if err != nil {
		return err
	}
	defer s.Blobs.Hold()()
	if err := s.Blobs.Import(ctx, org, p.Stream(ctx, streamArtifacts)); err != nil { // it only adds files
		return err
	}
	ctx, begun := context.WithoutCancel(ctx), false // a graceful stop waits for the end
	err = s.Replacing(ctx, org, func() error {
		return s.Engine.Import(ctx, org, messages, func() error {
			if err := s.replaceRows(ctx, a, org, state, newGap(src.Time)); err != nil {
				return err
			}
			begun = true
			s.Registry.Restored(org)
			// A backup from an older release has no history of rights.
			return errors.Join(s.Registry.RecordRights(ctx), s.Series.Import(ctx, org, history))
		})
	})
	if begun {
		return errs.While("the organisation is only partly restored; fix the cause and restore it again", err)
	}
	return err
}

func (s *Service) replaceRows(ctx context.Context, a registry.Actor, org auth.OrgID, from *sqlite.DB, gap Gap) error {
	all, err := dump.ReadSchema(ctx, from)
	if err != nil {
		return err
	}
	return s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		var exists, deleted bool
		const q = `SELECT EXISTS (SELECT 1 FROM org WHERE id = $1), EXISTS (SELECT 1 FROM retired_org WHERE id = $1)`
		if err := tx.QueryRowContext(ctx, q, org).Scan(&exists, &deleted); err != nil {
			return err
		}
		schema := all
		if deleted {
			return archive.ErrDeleted
		} else if exists {
			schema = all.Without(current...)
		}
		if err := schema.Empty(ctx, tx, string(org)); err != nil {
			return err
		}
		if err := copyRows(ctx, schema, from, tx, org); err != nil {
			return err
		}
		tx.OnCommit(func() { s.gaps.Store(org, gap) })
		return gap.record(ctx, tx, a, org)
	})
}
