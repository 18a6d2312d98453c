package hub

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

var fleetActor = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "edge-fleet"}}

// unsaved returns the members that differ from their rows.
func (r *round) unsaved() (all []*member) {
	for i := range r.members {
		if m := &r.members[i]; m.progress != m.stored {
			all = append(all, m)
		}
	}
	return all
}

// leavers returns how many stored devices the fleet no longer matches.
func (r *round) leavers() int {
	n := r.rows
	for i := range r.members {
		if r.members[i].stored.state != "" {
			n--
		}
	}
	return n
}

func (r *round) fleetChanged() bool {
	return r.fleet.state != r.before.state || r.fleet.phase != r.before.phase || r.fleet.checked != r.before.checked
}

func (r *round) changed() bool {
	return r.fleetChanged() || r.leavers() > 0 || len(r.unsaved()) > 0
}

// sameAs reports whether no request has changed a fleet between two readings.
func (f fleet) sameAs(g fleet) bool {
	return f.name == g.name && f.created.Equal(g.created) && f.changed.Equal(g.changed) &&
		f.revision == g.revision && f.settings == g.settings && f.state == g.state && f.groupExists == g.groupExists
}

// write stores what the round decided, with optimistic concurrency control: a fleet or a
// device that has changed since the snapshot is left to the next round.
func (r *round) write(ctx context.Context, tx *store.Tx) error {
	f := r.fleet
	all, err := readFleets(ctx, tx, f.org)
	if err != nil || !slices.ContainsFunc(all, r.before.sameAs) {
		return err
	}
	if r.leavers() > 0 {
		matches, args := f.matches([]any{f.org, f.name})
		_, err := tx.ExecContext(ctx, `DELETE FROM edge_fleet_device WHERE org = $1 AND fleet = $2 AND NOT EXISTS (SELECT 1`+records.FromDevices+`
			AND d.type = edge_fleet_device.type AND d.id = edge_fleet_device.device AND `+matches+`)`, args...)
		if err != nil {
			return err
		}
	}
	if r.restart {
		_, err := tx.ExecContext(ctx, `UPDATE edge_fleet_device SET phased = FALSE WHERE org = $1 AND fleet = $2 AND state IN ('healthy', 'failed')`, f.org, f.name)
		if err != nil {
			return err
		}
	}
	saved, err := r.saveMembers(ctx, tx, all)
	if err != nil {
		return err
	}
	if err := r.send(ctx, tx, saved); err != nil {
		return err
	}
	if err := r.alertInvalid(ctx, tx, saved); err != nil {
		return err
	}
	if !r.fleetChanged() {
		return nil
	}
	if err := f.save(ctx, tx); err != nil {
		return err
	}
	if f.state == Halted && r.before.state != Halted {
		if err := r.Alerts.Follow(ctx, tx, haltedAlert(f), alert.Open); err != nil {
			return err
		}
		return f.record(ctx, tx, fleetActor, "edge.fleet.halt", map[string]any{"reason": f.reason})
	}
	if f.phase != r.before.phase {
		return f.record(ctx, tx, fleetActor, "edge.fleet.phase", map[string]any{"phase": f.phase})
	}
	return nil
}

// saveMembers stores the members that are still as they were read, and returns them.
func (r *round) saveMembers(ctx context.Context, tx *store.Tx, all []fleet) (saved []*member, err error) {
	unsaved := r.unsaved()
	if len(r.sends) == 0 { // otherwise there are few enough
		unsaved = unsaved[:min(len(unsaved), maxWrites)]
	}
	for _, m := range unsaved {
		present, err := r.fleet.readMembers(ctx, tx, all, &m.device)
		if err != nil {
			return nil, err
		}
		read := *m
		read.progress = m.stored
		if !slices.Contains(present, read) {
			continue
		}
		if err := m.save(ctx, tx, r.fleet.name); err != nil {
			return nil, err
		}
		saved = append(saved, m)
	}
	return saved, nil
}

// alertInvalid tells of devices that became invalid while nobody applied anything, and
// resolves the alert when none is left.
func (r *round) alertInvalid(ctx context.Context, tx *store.Tx, saved []*member) error {
	for _, m := range saved {
		if m.state == Invalid && !m.stale && r.before.checked && m.reason != m.stored.reason {
			return r.Alerts.Follow(ctx, tx, invalidAlert(r.fleet, m.device.String(), m.reason), alert.Open)
		}
	}
	repaired := slices.ContainsFunc(saved, func(m *member) bool { return m.stored.state == Invalid })
	left := slices.ContainsFunc(r.members, func(m member) bool { return m.state == Invalid })
	if !left && (repaired || r.leavers() > 0) {
		return r.Alerts.Follow(ctx, tx, invalidAlert(r.fleet, "", ""), alert.Resolved)
	}
	return nil
}

// send gives each chosen and saved device a version, unless its newest has the same text and has not failed.
func (r *round) send(ctx context.Context, tx *store.Tx, saved []*member) error {
	if len(r.sends) == 0 {
		return nil
	}
	f := r.fleet
	revision, err := f.readRevision(ctx, tx, 0)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, `INSERT INTO edge_skeleton (org, id, content) VALUES ($1, $2, $3) ON CONFLICT (org, id) DO NOTHING`,
		f.org, r.renderer.skeletonID, r.renderer.Skeleton())
	if err != nil {
		return err
	}
	for _, m := range r.sends {
		if !slices.Contains(saved, m) {
			continue
		}
		tx.OnCommit(func() { r.wakeAgent(m.device) })
		if m.wantedDigest == m.digest && m.outcome != RolledBack {
			continue
		}
		x, err := m.render(r.renderer)
		if err != nil {
			return err
		}
		v := EdgeVersion{Comment: revision.Comment, CreatedBy: revision.CreatedBy, Created: r.now.UTC(), Fleet: f.name, Revision: f.revision}
		if err := insertVersion(ctx, tx, m.device, &v, versionBody{x.stored, r.renderer.skeletonID, x.digest}); err != nil {
			return err
		}
		details := map[string]any{"version": v.Number, "fleet": f.name, "revision": f.revision}
		err = fleetActor.Record(ctx, tx, f.org, "edge.configure", m.device.String(), details)
		if err != nil {
			return err
		}
	}
	return nil
}

func (f fleet) record(ctx context.Context, tx *store.Tx, a iam.Actor, action string, detail map[string]any) error {
	detail["revision"] = f.revision
	return a.Record(ctx, tx, f.org, action, f.name, detail)
}
