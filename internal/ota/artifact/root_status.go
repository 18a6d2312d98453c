package artifact

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/ota/artifact/tuf"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxAhead limits by how many versions a device may claim to be ahead of the server's root. The claim
// is not proven, and a renewal uses up one of maxRoots for each version that it skips.
const maxAhead = 10

// warnBefore lists how long before the root's expiry an alert is raised.
var warnBefore = []time.Duration{90 * 24 * time.Hour, 30 * 24 * time.Hour, 7 * 24 * time.Hour, 0}

// A RootStatus says whether devices can rely on an organisation's TUF root.
type RootStatus struct {
	Version       int64     `json:"version" doc:"Of the newest root. 0: there is none."`
	Expires       time.Time `json:"expires,omitzero"`
	Restored      bool      `json:"restored,omitempty" doc:"A backup was restored since the root last changed, so later roots may have been lost."`
	DeviceVersion int64     `json:"device_version,omitempty" doc:"A device trusts this root, which the server lacks. It refuses all signatures until the root is renewed."`

	warnings int // about the expiry, so far
}

// Warning says what is wrong with the root and what to do, or is empty.
func (r RootStatus) Warning(now time.Time) string {
	const remedy = " An owner must run keepmq artifact root renew with the newest root key."
	switch {
	case r.DeviceVersion > r.Version:
		return r.behind() + remedy
	case r.due(now) > 0:
		return r.expiry(now) + remedy
	}
	return ""
}

func (r RootStatus) behind() string {
	has := fmt.Sprintf("the server's newest is %d", r.Version)
	if r.Version == 0 {
		has = "the server has none"
	}
	return fmt.Sprintf("A device trusts root %d, but %s, as after restoring an older backup. It refuses all updates.", r.DeviceVersion, has)
}

func (r RootStatus) expiry(now time.Time) string {
	day := r.Expires.UTC().Format(time.DateOnly)
	if now.Before(r.Expires) {
		return fmt.Sprintf("Root %d expires on %s. After that, devices that check signatures refuse all updates.", r.Version, day)
	}
	return fmt.Sprintf("Root %d expired on %s. Devices that check signatures refuse all updates.", r.Version, day)
}

// due returns how many of the warnings about the expiry are due.
func (r RootStatus) due(now time.Time) (n int) {
	for _, before := range warnBefore {
		if r.Version > 0 && r.Expires.Sub(now) <= before {
			n++
		}
	}
	return n
}

func behindAlert(org auth.OrgID, summary string) alert.Alert {
	return alert.Alert{Org: org, Rule: "artifact.root_lost", Subject: "root", Summary: summary}
}

func expiryAlert(org auth.OrgID, summary string) alert.Alert {
	return alert.Alert{Org: org, Rule: "artifact.root_expiring", Subject: "root", Summary: summary}
}

// RootStatus returns the state of an organisation's root.
func (s *Service) RootStatus(ctx context.Context, a iam.Actor, org auth.OrgID) (r RootStatus, err error) {
	if err := s.mayList(ctx, a, org); err != nil {
		return r, err
	}
	err = s.view(ctx, org, func(tx *store.Tx) error {
		r, err = s.rootStatus(ctx, tx, org)
		return err
	})
	return r, err
}

func (s *Service) rootStatus(ctx context.Context, tx *store.Tx, org auth.OrgID) (r RootStatus, err error) {
	const q = `SELECT COALESCE(MAX(changed_at), 0), COALESCE(MAX(device_root), 0), COALESCE(MAX(warnings), 0) FROM artifact_root_state WHERE org = $1`
	var changed time.Time
	if err := tx.QueryRowContext(ctx, q, org).Scan(store.Time(&changed), &r.DeviceVersion, &r.warnings); err != nil {
		return r, err
	}
	r.Restored = s.Restored(org).After(changed)
	newest, err := store.Column[string](ctx, tx, selectRoots+` DESC LIMIT 1`, org)
	if len(newest) == 0 {
		return r, err
	}
	r.Version, r.Expires, err = tuf.Describe(newest[0])
	return r, err
}

// NoteTrustedRoot records which root an authenticated TUF client trusts, and raises an
// alert if the server does not have that root.
func (s *Service) NoteTrustedRoot(ctx context.Context, org auth.OrgID, version int64) error {
	if version < 1 || version > maxRoots {
		return nil
	}
	var r RootStatus
	var news bool
	readStatus := func(tx *store.Tx) (err error) {
		r, err = s.rootStatus(ctx, tx, org)
		news = min(version, r.Version+maxAhead) > max(r.Version, r.DeviceVersion)
		return err
	}
	if err := s.view(ctx, org, readStatus); err != nil || !news {
		return err
	}
	return s.update(ctx, org, func(tx *store.Tx) error {
		if err := readStatus(tx); err != nil || !news {
			return err
		}
		r.DeviceVersion = min(version, r.Version+maxAhead)
		const q = `INSERT INTO artifact_root_state (org, device_root) VALUES ($1, $2) ON CONFLICT (org) DO UPDATE SET device_root = excluded.device_root`
		if _, err := tx.ExecContext(ctx, q, org, r.DeviceVersion); err != nil {
			return err
		}
		return s.Alerts.Follow(ctx, tx, behindAlert(org, r.behind()), alert.Open)
	})
}

// rootChanged resolves the alerts about the earlier root. Devices that still cannot follow raise theirs again.
func (s *Service) rootChanged(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	const q = `INSERT INTO artifact_root_state (org, changed_at) VALUES ($1, $2)
		ON CONFLICT (org) DO UPDATE SET changed_at = excluded.changed_at, device_root = 0, warnings = 0`
	if _, err := tx.ExecContext(ctx, q, org, s.Now().UnixMicro()); err != nil {
		return err
	}
	if err := s.Alerts.Follow(ctx, tx, behindAlert(org, ""), alert.Resolved); err != nil {
		return err
	}
	tx.OnCommit(s.Tidy) // the new root may expire soon too
	return s.Alerts.Follow(ctx, tx, expiryAlert(org, ""), alert.Resolved)
}

// warnOfExpiry raises a new alert for each root that has passed one of warnBefore.
func (s *Service) warnOfExpiry(ctx context.Context) (err error) {
	orgs, err := store.Column[auth.OrgID](store.ForAll(ctx), s.DB, `SELECT DISTINCT org FROM artifact_root`)
	for _, org := range orgs {
		err = errors.Join(err, s.update(ctx, org, func(tx *store.Tx) error { return s.warn(ctx, tx, org) }))
	}
	return err
}

func (s *Service) warn(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	r, err := s.rootStatus(ctx, tx, org)
	now := s.Now()
	if err != nil || r.due(now) <= r.warnings {
		return err
	}
	const q = `INSERT INTO artifact_root_state (org, warnings) VALUES ($1, $2) ON CONFLICT (org) DO UPDATE SET warnings = excluded.warnings`
	if _, err := tx.ExecContext(ctx, q, org, r.due(now)); err != nil {
		return err
	}
	return s.Alerts.Replace(ctx, tx, expiryAlert(org, r.expiry(now)))
}
