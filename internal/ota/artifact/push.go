package artifact

import (
	"context"
	"crypto/md5"  //nolint:gosec // for clients that know nothing else; SHA-256 decides
	"crypto/sha1" //nolint:gosec // the same
	"encoding/hex"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maxSize     = 100 << 30
	maxVersions = 2000 // of an organisation; each is in the metadata that devices load
	maxUploads  = 4    // of an organisation at a time
)

func (x Artifact) check() error {
	if sum, err := hex.DecodeString(x.SHA256); err != nil || len(sum) != 32 {
		return errs.E(errs.Invalid, "sha256 must be the file's SHA-256, as 64 hexadecimal digits")
	}
	if x.Size < 1 || x.Size > maxSize {
		return errs.E(errs.Invalid, "the file must have a known size from 1 byte to %d GiB", maxSize>>30)
	}
	if strings.EqualFold(x.Version, Latest) {
		return errs.E(errs.Invalid, "version %q is reserved for the newest one; use a number such as 2.4.0", Latest)
	}
	if err := CheckName("name", x.Name); err != nil {
		return err
	}
	return CheckName("version", x.Version)
}

// Push stores content as the version that x describes with its organisation, name,
// version, size and SHA-256. Pushing the same again succeeds, and repairs a damaged file.
func (s *Service) Push(ctx context.Context, a iam.Actor, x Artifact, content io.Reader) (stored Artifact, err error) {
	x.SHA256 = strings.ToLower(x.SHA256)
	if err := s.May(ctx, a, x.Org, rbac.ArtifactWrite); err != nil {
		return stored, err
	}
	if err := x.check(); err != nil {
		return stored, err
	}
	release, err := s.uploadSlot(ctx, x.Org)
	if err != nil {
		return stored, err
	}
	defer release()
	return s.put(ctx, a, x, content)
}

// uploadSlot waits for one of the organisation's simultaneous uploads.
func (s *Service) uploadSlot(ctx context.Context, org auth.OrgID) (release func(), err error) {
	uploads := s.tenant(org).uploads
	select {
	case uploads <- struct{}{}:
		return func() { <-uploads }, nil
	case <-time.After(stall / 2):
		return nil, errs.E(errs.Exhausted, "the organisation has %d uploads running; try again when one is done", maxUploads)
	case <-ctx.Done():
		return nil, outage.Wrap(ctx.Err())
	}
}

// admission returns a function that checks that x is new or unchanged, fits the organisation's limits, and would be kept.
func (s *Service) admission(ctx context.Context, x Artifact) (func(*store.Tx) error, error) {
	limits, err := s.OrgLimits.Limits(ctx, x.Org, "")
	if err != nil {
		return nil, err
	}
	limits = limits.Over(s.Limits.Over(quota.Defaults()))
	return func(tx *store.Tx) error {
		if err := fits(ctx, tx, x, limits.Get(quota.OrgArtifactBytes)); err != nil {
			return err
		}
		return s.checkRetained(ctx, tx, x)
	}, nil
}

// put stores and publishes a version that has passed x.check.
func (s *Service) put(ctx context.Context, a iam.Actor, x Artifact, content io.Reader) (stored Artifact, err error) {
	admit, err := s.admission(ctx, x)
	if err != nil {
		return stored, err
	}
	if err := s.view(ctx, x.Org, admit); err != nil {
		return stored, err
	}
	defer s.Tidy()
	sum1, sum5 := sha1.New(), md5.New() //nolint:gosec // see the imports
	begin := func() error {
		return s.update(ctx, x.Org, func(tx *store.Tx) error { return noteUnused(ctx, tx, x.Org, x.SHA256) })
	}
	err = s.Blobs.Put(ctx, x.ref(), io.TeeReader(content, io.MultiWriter(sum1, sum5)), begin, func() error {
		x.SHA1, x.MD5 = hex.EncodeToString(sum1.Sum(nil)), hex.EncodeToString(sum5.Sum(nil))
		// Commit point. After a crash before it, the sweep deletes the file.
		return s.change(ctx, a, x.Org, func(tx *store.Tx) (err error) {
			if err = admit(tx); err == nil {
				stored, err = s.insert(ctx, tx, a, x)
			}
			return err
		})
	})
	return stored, outage.Wrap(err)
}

func fits(ctx context.Context, tx *store.Tx, x Artifact, limit int64) error {
	old, err := read(ctx, tx, x.Org, x.Name, x.Version)
	if old.SHA256 != "" && old.SHA256 != x.SHA256 {
		return errs.E(errs.Conflict, "%s was pushed before with other content, and versions are immutable; choose a new version", x)
	}
	if old.SHA256 != "" && old.Size != x.Size {
		return errs.E(errs.Invalid, "the file with this SHA-256 has %d bytes, not %d; nothing was stored, push it again", old.Size, x.Size)
	}
	if errs.CodeOf(err) != errs.NotFound {
		return err
	}
	versions, bytes, err := usage(ctx, tx, x.Org, x.SHA256)
	if err != nil {
		return err
	}
	unfinished, err := reserved(ctx, tx, x)
	switch {
	case versions >= maxVersions:
		return errs.E(errs.Conflict, "an organisation may have %d versions; delete some, or set a retention", maxVersions)
	case bytes+x.Size > limit:
		return errs.E(errs.Conflict, "artifacts would take %d bytes, and %s is %d; delete old versions, or raise the limit",
			bytes+x.Size, quota.OrgArtifactBytes, limit)
	case bytes+unfinished+x.Size > limit:
		return errs.E(errs.Conflict, "artifacts and unfinished uploads would take %d bytes, and %s is %d; end some with keepmq artifact upload cancel",
			bytes+unfinished+x.Size, quota.OrgArtifactBytes, limit)
	}
	return err
}

// usage counts all versions, and the bytes of all distinct files other than except.
func usage(ctx context.Context, tx *store.Tx, org auth.OrgID, except string) (versions, bytes int64, err error) {
	const q = `SELECT CAST(COALESCE(SUM(n), 0) AS BIGINT), CAST(COALESCE(SUM(size) FILTER (WHERE sha256 <> $2), 0) AS BIGINT)
		FROM (SELECT sha256, size, COUNT(*) AS n FROM artifact WHERE org = $1 AND state <> 'deleted' GROUP BY sha256, size) AS files`
	err = tx.QueryRowContext(ctx, q, org, except).Scan(&versions, &bytes)
	return versions, bytes, err
}

// reserved adds up the full sizes of the unfinished uploads in x's organisation, except that of x.
func reserved(ctx context.Context, tx *store.Tx, x Artifact) (bytes int64, err error) {
	const q = `SELECT CAST(COALESCE(SUM(size), 0) AS BIGINT) FROM artifact_upload WHERE org = $1 AND NOT repeated AND NOT (name = $2 AND version = $3)`
	err = tx.QueryRowContext(ctx, q, x.Org, x.Name, x.Version).Scan(&bytes)
	return bytes, err
}

// Bytes returns how much of org.artifact_bytes an organisation uses.
func (s *Service) Bytes(ctx context.Context, org auth.OrgID) (n int64, err error) {
	err = s.view(ctx, org, func(tx *store.Tx) error {
		_, stored, err := usage(ctx, tx, org, "")
		if err != nil {
			return err
		}
		unfinished, err := reserved(ctx, tx, Artifact{Org: org})
		n = stored + unfinished
		return err
	})
	return n, err
}

// insert publishes a version whose file is stored and intact, and ends its upload.
func (s *Service) insert(ctx context.Context, tx *store.Tx, a iam.Actor, x Artifact) (Artifact, error) {
	if err := forgetUnused(ctx, tx, x.Org, x.SHA256); err != nil {
		return x, err
	}
	// For FilesSince. It comes before repaired, which removes the mark of damage from the versions that share the file.
	const again = `UPDATE artifact SET pushed_again_at = $6 WHERE org = $1 AND sha256 = $2 AND (name = $3 AND version = $4 OR reason = $5)`
	if err := store.Exec(ctx, tx, again, x.Org, x.SHA256, x.Name, x.Version, damaged, s.Now().UnixMicro()); err != nil {
		return x, err
	}
	if err := s.repaired(ctx, tx, a, x); err != nil {
		return x, err
	}
	if _, err := tx.ExecContext(ctx, `DELETE FROM artifact_upload WHERE org = $1 AND name = $2 AND version = $3`, x.Org, x.Name, x.Version); err != nil {
		return x, err
	}
	before, err := read(ctx, tx, x.Org, x.Name, x.Version)
	if err != nil && errs.CodeOf(err) != errs.NotFound {
		return x, err
	}
	state, reason := before.revived()
	const q = `INSERT INTO artifact (org, name, version, size, sha256, sha1, md5, state, maker, created_at)
		VALUES ($1, $2, $3, $4, $5, $6, $7, 'available', $8, $9)
		ON CONFLICT (org, name, version) DO UPDATE SET state = $10, reason = $11, maker = COALESCE(NULLIF(artifact.maker, ''), $8)
		WHERE artifact.state = 'deleted' RETURNING name`
	changed, err := store.Column[string](ctx, tx, q, x.Org, x.Name, x.Version, x.Size, x.SHA256, x.SHA1, x.MD5,
		a.Principal.String(), s.Now().UnixMicro(), state, reason)
	if err != nil {
		return x, err
	}
	if x, err = read(ctx, tx, x.Org, x.Name, x.Version); err != nil || len(changed) == 0 {
		return x, err
	}
	return x, s.changed(ctx, tx, a, x, "artifact.push", "artifact.pushed")
}

// repaired lifts the quarantine for damage from all versions that share x's file, and resolves their alerts.
func (s *Service) repaired(ctx context.Context, tx *store.Tx, a iam.Actor, x Artifact) error {
	sharing, err := store.Collect(ctx, tx, (*Artifact).fields, selectArtifacts+`sha256 = $2 AND state <> 'deleted'`, x.Org, x.SHA256)
	if err != nil {
		return err
	}
	for _, v := range sharing {
		if err := s.Alerts.Follow(ctx, tx, damageAlert(v), alert.Resolved); err != nil {
			return err
		}
		if v.Reason != damaged {
			continue
		}
		v.State, v.Reason = Available, ""
		const restore = `UPDATE artifact SET state = 'available', reason = '' WHERE org = $1 AND name = $2 AND version = $3`
		if _, err := tx.ExecContext(ctx, restore, v.Org, v.Name, v.Version); err != nil {
			return err
		}
		if err := s.changed(ctx, tx, a, v, "artifact.push", "artifact.pushed"); err != nil {
			return err
		}
	}
	return nil
}

// Incoming returns the body of an upload for Push or Append. Reading has no time limit as long as it makes
// progress. check is called twice a second, and its error ends the upload.
func (s *Service) Incoming(w http.ResponseWriter, body io.Reader, check func() error) io.Reader {
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Time{})
	_ = control.SetReadDeadline(time.Now().Add(stall))
	mayContinue := func() error {
		if err := s.stopping(); err != nil {
			return err
		}
		return check()
	}
	return &checked{r: deadlineReader{body, control}, check: mayContinue}
}

// deadlineReader gives each read its own deadline.
type deadlineReader struct {
	r       io.Reader
	control *http.ResponseController
}

func (p deadlineReader) Read(b []byte) (int, error) {
	_ = p.control.SetReadDeadline(time.Now().Add(stall))
	return p.r.Read(b)
}
