package backup

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/device/bulk"
	"github.com/keepmq/keepmq/internal/device/desired"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/edge/hub"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/integration/forwarding"
	"github.com/keepmq/keepmq/internal/integration/route"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The world outside the server has not gone back in time with it. Devices may have newer settings, and other systems may still
// be connected to the original server. So a restore holds back all that would act on them, and tells the owners what to decide.
// Commands, rollouts and automations do the same by comparing their times with the Gap.

// holdDevices keeps restored settings and requests away from an organisation's devices.
func (g Gap) holdDevices(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	if err := mgmt.CancelRestored(ctx, tx, org, g.To); err != nil {
		return err
	}
	if err := bulk.CancelRestored(ctx, tx, org, g.To); err != nil {
		return err
	}
	hasState, err := desired.MarkRestored(ctx, tx, org, g.From, g.To)
	if err != nil {
		return err
	}
	hasAgents, err := hub.MarkRestored(ctx, tx, org)
	if err != nil {
		return err
	}
	var notice []string
	if hasState {
		notice = append(notice, "Restored desired state is not sent: see keepmq state lagging.")
	}
	if hasAgents {
		notice = append(notice, "Edge agents keep what they run: see keepmq edge list.")
	}
	return store.Exec(ctx, tx, `UPDATE restore_gap SET notice = $2 WHERE org = $1`, org, strings.Join(notice, " "))
}

// pauseOutbound pauses all that would take the original server's place at another system, and returns how many things that are.
func pauseOutbound(ctx context.Context, tx *store.Tx, a iam.Actor, org auth.OrgID) (int, error) {
	routes, err := route.PauseRestored(ctx, tx, a, org)
	if err != nil {
		return 0, err
	}
	connectors, err := forwarding.PauseRestored(ctx, tx, org)
	if err != nil {
		return 0, err
	}
	bridges, err := applications.PauseRestoredBridges(ctx, tx, a, org)
	return routes + connectors + bridges, err
}

// anyOutbound reports whether a condition on paused_by_restore and runs holds for a route, a connector or a bridge of org.
func anyOutbound(ctx context.Context, in store.Viewer, org auth.OrgID, condition string) (bool, error) {
	const outbound = route.States + ` UNION ALL ` + forwarding.States + ` UNION ALL ` + applications.BridgeStates
	return store.Value[bool](ctx, in, `SELECT EXISTS (SELECT 1 FROM (`+outbound+`) AS o WHERE `+condition+`)`, org)
}

// noteHeld tells the owners if anything is paused by this restore, or by one before the backup.
func noteHeld(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	if held, err := anyOutbound(ctx, tx, org, "paused_by_restore"); err != nil || !held {
		return err
	}
	return addNotice(ctx, tx, org, "Routes and bridges are paused until they are enabled.")
}

// endFormerHolds resumes, in the backup's data, what an earlier restore had paused and the running server has resumed since.
// If something is paused on the running server, that may be somebody's choice, and so the holds stay.
func (r *replacement) endFormerHolds(ctx context.Context) error {
	if paused, err := anyOutbound(ctx, r.DB, r.org, "NOT runs"); err != nil || paused || r.src.onCopy {
		return err
	}
	return r.state.Update(ctx, func(tx *store.Tx) error {
		return decision.Unrecorded(ctx, tx, func() error {
			for _, q := range []string{route.Unpause, forwarding.Unpause, applications.UnpauseBridges} {
				if err := store.Exec(ctx, tx, q, r.org); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// addNotice adds a sentence to the alert that the owners get about a restore.
func addNotice(ctx context.Context, tx *store.Tx, org auth.OrgID, sentence string) error {
	return store.Exec(ctx, tx, `UPDATE restore_gap SET notice = TRIM(notice || $2) WHERE org = $1`, org, " "+sentence)
}

// IsCopy reports whether this is a restored server whose original may still serve org: something that its restore has paused
// is still so, or it has neither taken over the backups nor runs anything for org.
func (s *Service) IsCopy(ctx context.Context, org auth.OrgID) (bool, error) {
	if paused, err := anyOutbound(ctx, s.DB, org, "paused_by_restore"); err != nil || paused {
		return paused, err
	}
	set, err := s.settings(ctx)
	if err != nil || !slices.ContainsFunc(set.Targets, (*target).awaitsTakeOver) {
		return false, err
	}
	runs, err := anyOutbound(ctx, s.DB, org, "runs")
	return !runs, err
}

// Resumed counts what ResumeOutbound has resumed.
type Resumed struct{ Routes, Bridges int }

// ResumeOutbound resumes the routes and bridges of all organisations that the restore of this server has paused.
// After a failure it can be called again.
func (s *Service) ResumeOutbound(ctx context.Context, a iam.Actor) (Resumed, error) {
	if err := a.MayAdminister(); err != nil {
		return Resumed{}, err
	}
	ctx = store.ForAll(ctx)
	orgs, err := store.Column[auth.OrgID](ctx, s.DB, `SELECT org FROM restore_gap ORDER BY org`)
	if err != nil {
		return Resumed{}, err
	}
	var all Resumed
	err = s.Registry.ChangeOutside(ctx, func() error {
		for _, org := range orgs {
			var n Resumed
			err := s.DB.Update(ctx, func(tx *store.Tx) (err error) {
				n, err = resumeOutbound(ctx, tx, a, org)
				return err
			})
			if err != nil {
				return err
			}
			if n.Bridges > 0 {
				s.Registry.Restored(org)
			}
			all.Routes, all.Bridges = all.Routes+n.Routes, all.Bridges+n.Bridges
		}
		return nil
	})
	return all, err
}

func resumeOutbound(ctx context.Context, tx *store.Tx, a iam.Actor, org auth.OrgID) (Resumed, error) {
	routes, err := route.ResumeRestored(ctx, tx, a, org)
	if err != nil {
		return Resumed{}, err
	}
	connectors, err := forwarding.ResumeRestored(ctx, tx, org)
	if err != nil {
		return Resumed{}, err
	}
	bridges, err := applications.ResumeRestoredBridges(ctx, tx, a, org)
	if err != nil || routes+connectors+bridges == 0 {
		return Resumed{}, err
	}
	n := Resumed{Routes: routes + connectors, Bridges: bridges}
	return n, a.Record(ctx, tx, org, "org.resume-routes", string(org), map[string]any{"routes": n.Routes, "bridges": n.Bridges})
}

// KeepOwnersTold raises the alerts about what restores have held back, until ctx ends. The restore of a server runs without one.
func (s *Service) KeepOwnersTold(ctx context.Context) {
	background.Run(ctx, s.Log, background.Job{Do: s.TellOwners, AtStart: true, Every: time.Minute, Failure: "cannot tell owners of a restore; retrying"})
}

// TellOwners raises those of the alerts that are due.
func (s *Service) TellOwners(ctx context.Context) error {
	orgs, err := store.Column[auth.OrgID](store.ForAll(ctx), s.DB, `SELECT org FROM restore_gap WHERE notice <> ''`)
	if err != nil {
		return err
	}
	var failed error
	for _, org := range orgs {
		ctx := iam.ForOrg(ctx, org)
		failed = errors.Join(failed, s.DB.Update(ctx, func(tx *store.Tx) error { return s.tellOwners(ctx, tx, org) }))
	}
	return failed
}

func (s *Service) tellOwners(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	var notice string
	var restored time.Time
	const q = `SELECT notice, restored_at FROM restore_gap WHERE org = $1`
	if err := tx.QueryRowContext(ctx, q, org).Scan(&notice, store.UnixTime(&restored)); err != nil || notice == "" {
		return err
	}
	subject := "restore at " + restored.UTC().Format("2006-01-02 15.04.05 UTC")
	if err := s.Alerts.RaiseIn(ctx, tx, alert.Alert{Org: org, Rule: "restore.undecided", Subject: subject, Summary: notice}); err != nil {
		return err
	}
	return store.Exec(ctx, tx, `UPDATE restore_gap SET notice = '' WHERE org = $1`, org)
}
