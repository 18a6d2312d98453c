package artifact

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	tidyEvery = time.Hour
	keepLog   = 400 * 24 * time.Hour
	maxLog    = 1_000_000 // entries of an organisation
	logChunk  = 2000      // entries that one transaction deletes
)

// A RetentionRule keeps the versions of a name that meet either condition. The newest
// one stays anyway, and so do those that are quarantined or in use.
type RetentionRule struct {
	Name     string `json:"name"`
	Versions int    `json:"versions,omitempty" doc:"Keep this many of the newest."`
	Days     int    `json:"days,omitempty" doc:"Keep those pushed within this many days."`
}

func rules(ctx context.Context, tx *store.Tx, org auth.OrgID) ([]RetentionRule, error) {
	return store.Collect(ctx, tx, func(r *RetentionRule) []any { return []any{&r.Name, &r.Versions, &r.Days} },
		`SELECT name, versions, days FROM artifact_retention WHERE org = $1 AND versions + days > 0 ORDER BY name`, org)
}

// Retention lists the rules.
func (s *Service) Retention(ctx context.Context, a iam.Actor, org auth.OrgID) (all []RetentionRule, err error) {
	if err := s.mayList(ctx, a, org); err != nil {
		return nil, err
	}
	err = s.view(ctx, org, func(tx *store.Tx) error {
		all, err = rules(ctx, tx, org)
		return err
	})
	return all, err
}

// SetRetention sets a rule and applies it. One without conditions keeps everything.
func (s *Service) SetRetention(ctx context.Context, a iam.Actor, org auth.OrgID, r RetentionRule) error {
	defer s.Tidy()
	return s.change(ctx, a, org, func(tx *store.Tx) error {
		if r.Versions < 0 || r.Versions > maxVersions || r.Days < 0 || r.Days > 36500 {
			return errs.E(errs.Invalid, "versions must be 0 to %d, and days 0 to 36500", maxVersions)
		}
		if _, err := read(ctx, tx, org, r.Name, Latest); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO artifact_retention (org, name, versions, days) VALUES ($1, $2, $3, $4)
			ON CONFLICT (org, name) DO UPDATE SET versions = excluded.versions, days = excluded.days`, org, r.Name, r.Versions, r.Days)
		if err != nil {
			return err
		}
		if err := a.Record(ctx, tx, org, "artifact.retain", r.Name, map[string]any{"versions": r.Versions, "days": r.Days}); err != nil {
			return err
		}
		return s.expire(ctx, tx, org)
	})
}

// expire deletes the versions that the rules do not keep, and tells the caller which.
func (s *Service) expire(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	all, err := rules(ctx, tx, org)
	if err != nil {
		return err
	}
	for _, r := range all {
		old, err := s.expired(ctx, tx, org, r, "")
		if err != nil {
			return err
		}
		var versions []string
		for _, x := range old {
			x.State, x.Reason = Deleted, "retention"
			if err := s.save(ctx, tx, self, x); err != nil {
				return err
			}
			versions = append(versions, x.Version)
		}
		if len(versions) > 0 {
			iam.Warn(ctx, tx, "the retention rule has deleted these versions of %s: %s", r.Name, strings.Join(versions, ", "))
		}
	}
	return nil
}

// expired returns the versions that a rule does not keep. The version revived, if any, counts as available.
func (s *Service) expired(ctx context.Context, tx *store.Tx, org auth.OrgID, r RetentionRule, revived string) ([]Artifact, error) {
	const q = selectArtifacts + `name = $2 AND (state = 'available' OR version = $3) ORDER BY created_at DESC LIMIT $4 OFFSET $5`
	old, err := store.Collect(ctx, tx, (*Artifact).fields, q, org, r.Name, revived, maxVersions, max(r.Versions, 1))
	if err != nil {
		return nil, err
	}
	old = slices.DeleteFunc(old, func(x Artifact) bool { return x.Created.AddDate(0, 0, r.Days).After(s.Now()) })
	if len(old) == 0 {
		return nil, nil
	}
	used, err := s.InUse(ctx, tx, org, r.Name, true)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(old, func(x Artifact) bool { return slices.Contains(used, x.Version) }), nil
}

// checkRetained refuses to bring back a deleted version that retention would delete again at once.
// Such a version keeps the time of its first push, so that it does not become the latest.
func (s *Service) checkRetained(ctx context.Context, tx *store.Tx, x Artifact) error {
	before, err := read(ctx, tx, x.Org, x.Name, x.Version)
	if errs.CodeOf(err) != errs.NotFound {
		return err
	}
	if state, _ := before.revived(); before.State != Deleted || state == Quarantined {
		return nil
	}
	all, err := rules(ctx, tx, x.Org)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(r RetentionRule) bool { return r.Name == x.Name })
	if i < 0 {
		return nil
	}
	old, err := s.expired(ctx, tx, x.Org, all[i], x.Version)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(old, func(o Artifact) bool { return o.Version == x.Version }) {
		return errs.E(errs.Conflict, "the retention rule would delete %s again, because it counts from the first push and no device "+
			"is known to run that version; first widen the rule with keepmq artifact keep %s", x, x.Name)
	}
	return nil
}

// Tidy wakes Run for a cleanup round.
func (s *Service) Tidy() { s.wake.Notify() }

// Run applies retention, deletes files that nothing needs, and warns of expiring roots, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	watcher.Go(func() { s.watchDeletions(ctx) })
	var wait time.Duration
	background.Run(ctx, s.Log, background.Job{
		Do: func(ctx context.Context) error {
			wait = tidyEvery
			err := s.tidy(ctx)
			if errors.Is(err, blob.ErrBusy) {
				wait = 10 * time.Second
				return nil
			}
			return err
		},
		AtStart: true,
		Wake:    s.wake,
		Next:    func(background.Result) time.Duration { return wait },
		Rest:    func(last background.Result) time.Duration { return min(4*last.Took, 10*time.Second) },
		Retry:   background.RetryAfter(time.Minute),
		Failure: "cannot clean up the artifact store",
	})
}

// watchDeletions frees the space of a deleted organisation at once. Its files are
// unreadable already, so one that is missed can wait for the hourly round.
func (s *Service) watchDeletions(ctx context.Context) {
	for ctx.Err() == nil {
		for change, err := range s.Verifier.Changes(ctx) {
			if err != nil || change.Kind != auth.AnyKind || change.Org == "" {
				continue
			}
			if _, err := s.Orgs.TopicsOf(ctx, change.Org); errs.CodeOf(err) == errs.NotFound {
				s.tenants.Delete(change.Org)
				s.Tidy()
			}
		}
	}
}

func (s *Service) tidy(ctx context.Context) (err error) {
	orgs, err := store.Column[auth.OrgID](store.ForAll(ctx), s.DB, `SELECT DISTINCT org FROM artifact`)
	for _, org := range orgs {
		err = errors.Join(err, s.update(ctx, org, func(tx *store.Tx) error { return s.expire(ctx, tx, org) }), s.pruneLog(ctx, org), s.reportMissing(ctx, org))
	}
	err = errors.Join(err, s.tidyUploads(ctx), s.warnOfExpiry(ctx))
	// Unused files are removed even if a step above failed.
	sweepErr := s.sweep(ctx)
	if err != nil {
		return err
	}
	return sweepErr
}

// reportMissing raises an alert for each of the newest versions that lack their files, as in an older copy of the folder.
func (s *Service) reportMissing(ctx context.Context, org auth.OrgID) error {
	const q = selectArtifacts + `state = 'available' ORDER BY created_at DESC LIMIT $2`
	newest, err := store.Collect(store.ForOrg(ctx, string(org)), s.DB, (*Artifact).fields, q, org, maxReportedMissing)
	if err != nil {
		return err
	}
	for _, x := range newest {
		if found, err := s.Blobs.Has(ctx, x.ref()); err != nil || found {
			return err
		}
		_ = s.unreadable(ctx, x, fs.ErrNotExist) // it has raised the alert, and its error is for a client
	}
	return nil
}

const maxReportedMissing = 100

func (s *Service) pruneLog(ctx context.Context, org auth.OrgID) (err error) {
	var excess, gone []string
	err = s.view(ctx, org, func(tx *store.Tx) error {
		excess, err = store.Column[string](ctx, tx, `SELECT id FROM artifact_download WHERE org = $1 ORDER BY id DESC LIMIT 1 OFFSET $2`, org, maxLog)
		return err
	})
	const q = `DELETE FROM artifact_download WHERE org = $1 AND id IN (SELECT id FROM artifact_download WHERE org = $1 ORDER BY id LIMIT $2)
		AND (id <= $3 OR started_at < $4) RETURNING id`
	for more := true; more && err == nil; more = len(gone) == logChunk {
		err = s.update(ctx, org, func(tx *store.Tx) error {
			gone, err = store.Column[string](ctx, tx, q, org, logChunk, cmp.Or(excess...), s.Now().Add(-keepLog).UnixMicro())
			return err
		})
	}
	return err
}
