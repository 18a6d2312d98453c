package artifact

import (
	"context"
	"crypto/rand"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	keepUpload = 7 * 24 * time.Hour // after its last part
	maxOpen    = 100                // unfinished uploads of an organisation
)

var errNoUpload = errs.E(errs.NotFound, "upload not found: it is finished, expired or cancelled, or another file is being pushed as this version")

// An UploadFile says which file is to become which version.
type UploadFile struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	Size    int64  `json:"size"`
	SHA256  string `json:"sha256"`
}

// An Upload is a push that has not finished, and can be resumed.
type Upload struct {
	ID string `json:"id"`
	UploadFile
	Offset  int64     `json:"offset" doc:"The next byte to send. It is less than size: the last byte publishes the version."`
	Maker   string    `json:"started_by"`
	Expires time.Time `json:"expires"`

	org auth.OrgID
	// repeated says that the version exists. The upload then asks only for the last byte,
	// and for the others if the stored file turns out to be damaged.
	repeated bool
}

const selectUploads = `SELECT org, id, name, version, size, sha256, received, repeated, maker, expires_at FROM artifact_upload WHERE org = $1 AND `

func (u *Upload) fields() []any {
	return []any{&u.org, &u.ID, &u.Name, &u.Version, &u.Size, &u.SHA256, &u.Offset, &u.repeated, &u.Maker, store.Time(&u.Expires)}
}

func (f UploadFile) in(org auth.OrgID) Artifact {
	return Artifact{Org: org, Name: f.Name, Version: f.Version, Size: f.Size, SHA256: f.SHA256}
}

func (u Upload) part(offset int64) blob.Part {
	return blob.Part{Org: u.org, Upload: u.ID, Offset: offset}
}

// StartUpload begins an upload, or returns the unfinished upload of the same file. It discards an
// unfinished upload of a different file for that version, so that two files never mix.
func (s *Service) StartUpload(ctx context.Context, a iam.Actor, org auth.OrgID, f UploadFile) (u Upload, err error) {
	f.SHA256 = strings.ToLower(f.SHA256)
	if err := s.May(ctx, a, org, rbac.ArtifactWrite); err != nil {
		return u, err
	}
	if err := f.in(org).check(); err != nil {
		return u, err
	}
	admit, err := s.admission(ctx, f.in(org))
	if err != nil {
		return u, err
	}
	err = s.update(ctx, org, func(tx *store.Tx) error {
		if err := admit(tx); err != nil {
			return err
		}
		earlier, err := store.Collect(ctx, tx, (*Upload).fields, selectUploads+`name = $2 AND version = $3`, org, f.Name, f.Version)
		if err != nil {
			return err
		}
		for _, u = range earlier {
			if u.UploadFile == f && u.Expires.After(s.Now()) {
				return s.roomFor(u)
			}
			if err := s.discard(ctx, tx, a, u, "replaced"); err != nil {
				return err
			}
		}
		u, err = s.insertUpload(ctx, tx, a, org, f)
		return err
	})
	if err != nil || u.Offset == 0 || u.repeated {
		return u, err
	}
	// Backups have the uploads but not their parts. Say so before the rest is sent.
	if _, err = s.Blobs.ReadPart(ctx, u.part(0)); lost(err) {
		u.Offset = 0
		err = s.setOffset(ctx, u)
	}
	return u, outage.Wrap(err)
}

// roomFor refuses an upload that could not be finished on this disk.
func (s *Service) roomFor(u Upload) error {
	if u.repeated {
		return nil
	}
	return s.Blobs.Room(u.Size)
}

func (s *Service) insertUpload(ctx context.Context, tx *store.Tx, a iam.Actor, org auth.OrgID, f UploadFile) (Upload, error) {
	u := Upload{ID: strings.ToLower(rand.Text()[:16]), UploadFile: f, Maker: a.Principal.String(), Expires: s.Now().Add(keepUpload).UTC(), org: org}
	var open int
	const count = `SELECT (SELECT COUNT(*) FROM artifact_upload WHERE org = $1),
		EXISTS (SELECT 1 FROM artifact WHERE org = $1 AND name = $2 AND version = $3 AND state <> 'deleted')`
	if err := tx.QueryRowContext(ctx, count, org, f.Name, f.Version).Scan(&open, &u.repeated); err != nil {
		return u, err
	}
	if open >= maxOpen {
		return u, errs.E(errs.Conflict, "an organisation may have %d unfinished uploads; end some with keepmq artifact upload cancel", maxOpen)
	}
	if err := s.roomFor(u); err != nil {
		return u, err
	}
	if u.repeated {
		u.Offset = f.Size - 1
	}
	const q = `INSERT INTO artifact_upload (org, id, name, version, size, sha256, received, repeated, maker, expires_at) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)`
	if _, err := tx.ExecContext(ctx, q, org, u.ID, f.Name, f.Version, f.Size, f.SHA256, u.Offset, u.repeated, u.Maker, u.Expires.UnixMicro()); err != nil {
		return u, err
	}
	return u, a.Record(ctx, tx, org, "artifact_upload.create", f.in(org).String(), map[string]any{"sha256": f.SHA256, "size": f.Size})
}

// setOffset stores u.Offset, up to which the upload has parts, and extends the upload's expiry.
func (s *Service) setOffset(ctx context.Context, u Upload) error {
	const q = `UPDATE artifact_upload SET received = $3, repeated = FALSE, expires_at = $4 WHERE org = $1 AND id = $2 RETURNING id`
	return s.update(ctx, u.org, func(tx *store.Tx) error {
		changed, err := store.Column[string](ctx, tx, q, u.org, u.ID, u.Offset, s.Now().Add(keepUpload).UnixMicro())
		if err == nil && len(changed) == 0 {
			return errNoUpload
		}
		return err
	})
}

// discard ends an upload without a version. The next round of Run deletes its parts.
func (s *Service) discard(ctx context.Context, tx *store.Tx, a iam.Actor, u Upload, reason string) error {
	if _, err := tx.ExecContext(ctx, `DELETE FROM artifact_upload WHERE org = $1 AND id = $2`, u.org, u.ID); err != nil {
		return err
	}
	tx.OnCommit(s.Tidy)
	return a.Record(ctx, tx, u.org, "artifact_upload.delete", u.in(u.org).String(), map[string]any{"sha256": u.SHA256, "reason": reason})
}

func (s *Service) readUpload(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (Upload, error) {
	storedID := strings.ToLower(safetext.Line(id, 40))
	found, err := store.Collect(ctx, tx, (*Upload).fields, selectUploads+`id = $2 AND expires_at > $3`, org, storedID, s.Now().UnixMicro())
	if err != nil {
		return Upload{}, err
	}
	if len(found) == 0 {
		return Upload{}, errNoUpload
	}
	return found[0], nil
}

// Upload returns an unfinished upload to somebody who may continue it.
func (s *Service) Upload(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (u Upload, err error) {
	if err := s.May(ctx, a, org, rbac.ArtifactWrite); err != nil {
		return u, err
	}
	err = s.view(ctx, org, func(tx *store.Tx) error {
		u, err = s.readUpload(ctx, tx, org, id)
		return err
	})
	return u, err
}

// Uploads lists the unfinished uploads.
func (s *Service) Uploads(ctx context.Context, a iam.Actor, org auth.OrgID) (all []Upload, err error) {
	if err := s.mayList(ctx, a, org); err != nil {
		return nil, err
	}
	err = s.view(ctx, org, func(tx *store.Tx) error {
		all, err = store.Collect(ctx, tx, (*Upload).fields, selectUploads+`expires_at > $2 ORDER BY name, version`, org, s.Now().UnixMicro())
		return err
	})
	return all, err
}

// CancelUpload discards an unfinished upload, and frees its share of the quota.
func (s *Service) CancelUpload(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	return s.change(ctx, a, org, func(tx *store.Tx) error {
		u, err := s.readUpload(ctx, tx, org, id)
		if err != nil {
			return err
		}
		return s.discard(ctx, tx, a, u, "cancelled")
	})
}

// tidyUploads discards the uploads that have expired, and deletes the parts of all that have ended.
func (s *Service) tidyUploads(ctx context.Context) error {
	orgs, err := store.Column[auth.OrgID](store.ForAll(ctx), s.DB,
		`SELECT DISTINCT org FROM artifact_upload WHERE expires_at <= $1`, s.Now().UnixMicro())
	if err != nil {
		return err
	}
	for _, org := range orgs {
		if err := s.update(ctx, org, func(tx *store.Tx) error { return s.expireUploads(ctx, tx, org) }); err != nil {
			return err
		}
	}
	return s.Blobs.SweepParts(ctx, func() (map[string]bool, error) {
		open := map[string]bool{}
		err := s.DB.View(store.ForAll(ctx), func(tx *store.Tx) error {
			ids, err := store.Column[string](ctx, tx, `SELECT id FROM artifact_upload`)
			for _, id := range ids {
				open[id] = true
			}
			return err
		})
		return open, err
	})
}

func (s *Service) expireUploads(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	expired, err := store.Collect(ctx, tx, (*Upload).fields, selectUploads+`expires_at <= $2`, org, s.Now().UnixMicro())
	if err != nil {
		return err
	}
	for _, u := range expired {
		if err := s.discard(ctx, tx, self, u, "expired"); err != nil {
			return err
		}
	}
	return nil
}
