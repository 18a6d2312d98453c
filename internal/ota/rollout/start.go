package rollout

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maxDevices = 10_000 // of a rollout; more would make one transaction delay revocations
	maxNamed   = 200    // groups and devices in a plan
	maxOpen    = 20     // rollouts of an organisation
	keepEnded  = 200
)

// Start begins a rollout to the enabled devices that the plan chooses now. It takes them
// over from earlier rollouts of the same artifact name.
func (s *Service) Start(ctx context.Context, a iam.Actor, org auth.OrgID, p Plan) (r Rollout, err error) {
	if err := s.may(ctx, a, org, rbac.DeviceManage); err != nil {
		return r, err
	}
	r, err = s.draft(a, org, p)
	if err != nil {
		return r, err
	}
	err = s.update(ctx, org, func(tx *store.Tx) error {
		if err := r.prepare(ctx, tx); err != nil {
			return err
		}
		emptied, err := selectRollouts(ctx, tx, `org = $1 AND name = $2 AND `+isOpen+`
			AND NOT EXISTS (SELECT 1 FROM rollout_device WHERE org = $1 AND rollout = r.id AND NOT superseded)`, org, r.name)
		if err != nil {
			return err
		}
		for _, old := range emptied {
			end := Cancelled
			if old.goesBack() {
				end = RolledBack
			} else if old.wasDone {
				end = Done
			}
			reason := cmp.Or(old.Reason, "rollout "+r.ID+" took its devices over")
			if err := s.enter(ctx, tx, a, &old, end, reason); err != nil {
				return err
			}
		}
		return s.enter(ctx, tx, a, &r, Running, "")
	})
	return r, err
}

// draft returns the rollout of a plan, which is not stored yet.
func (s *Service) draft(a iam.Actor, org auth.OrgID, p Plan) (r Rollout, err error) {
	r = Rollout{org: org, ID: strings.ToLower(rand.Text()[:8]), Plan: p.WithDefaults(), Phase: 1, Maker: a.Principal.String(), Created: s.Now().UTC()}
	r.terms, err = r.Plan.parse()
	return r, err
}

// prepare stores the rollout with its devices.
func (r *Rollout) prepare(ctx context.Context, tx *store.Tx) error {
	for _, step := range []func(context.Context, *store.Tx) error{r.resolve, r.insert, r.choose, r.takeOver} {
		if err := step(ctx, tx); err != nil {
			return err
		}
	}
	return nil
}

func (r *Rollout) resolve(ctx context.Context, tx *store.Tx) error {
	name, version := artifact.Split(r.Plan.Artifact)
	name = safetext.Printable(name, 100)
	version, err := storedVersion(ctx, tx, r.org, name, safetext.Printable(version, 100))
	if err != nil {
		return err
	}
	x, err := artifact.Usable(ctx, tx, r.org, name, version)
	r.name, r.version, r.Plan.Artifact = x.Name, x.Version, x.String()
	if err != nil || r.Plan.Fallback == "" {
		return err
	}
	fallback, err := storedVersion(ctx, tx, r.org, name, safetext.Printable(strings.TrimPrefix(r.Plan.Fallback, name+"@"), 100))
	if err != nil {
		return err
	}
	x, err = artifact.Usable(ctx, tx, r.org, name, fallback)
	r.Plan.Fallback = x.Version
	if sameVersion(x.Version, r.version) {
		return errs.E(errs.Invalid, "fallback must be another version than %s", r.version)
	}
	return err
}

func (r *Rollout) insert(ctx context.Context, tx *store.Tx) error {
	open, err := store.Column[string](ctx, tx, `SELECT id FROM rollout r WHERE org = $1 AND `+isOpen, r.org)
	if err != nil {
		return err
	}
	if len(open) >= maxOpen {
		return errs.E(errs.Conflict, "an organisation may have %d open rollouts; cancel one", maxOpen)
	}
	plan, err := json.Marshal(r.Plan)
	if err == nil {
		_, err = tx.ExecContext(ctx, `INSERT INTO rollout (org, id, name, version, plan, state, maker, created_at, changed_at) VALUES ($1, $2, $3, $4, $5, 'running', $6, $7, $7)`,
			r.org, r.ID, r.name, r.version, string(plan), r.Maker, r.Created.UnixMicro())
	}
	if err == nil { // a rollout stays while it is the last word on what some device runs
		_, err = tx.ExecContext(ctx, `DELETE FROM rollout WHERE org = $1 AND id IN (SELECT id FROM rollout r WHERE org = $1 AND NOT `+isOpen+`
			AND NOT EXISTS (SELECT 1 FROM rollout_device WHERE org = $1 AND rollout = r.id AND NOT superseded) ORDER BY created_at DESC LIMIT 2 OFFSET $2)`, r.org, keepEnded)
	}
	return err
}

func (r *Rollout) choose(ctx context.Context, tx *store.Tx) error {
	p, args := r.Plan, []any{r.org, r.ID, maxDevices + 1}
	if named := len(p.Groups) + len(p.Devices); p.All == (named > 0 || p.Type != "") || named > maxNamed {
		return errs.E(errs.Invalid, "choose the devices either by group, type or name (at most %d groups and names), or all", maxNamed)
	}
	q := `INSERT INTO rollout_device (org, rollout, type, device) SELECT org, $2, type, id` + records.FromDevices + `AND NOT disabled`
	var types []string
	if p.Type != "" {
		types = []string{p.Type}
	}
	for _, f := range []struct {
		names   []string
		noun    string
		exists  func(first, second string) (bool, error) // given the parts of a name before and after a colon
		narrows string
	}{
		{
			names:   p.Groups,
			noun:    "group",
			exists:  func(first, second string) (bool, error) { return records.GroupExists(ctx, tx, r.org, first+second) },
			narrows: `(type, id) IN (` + records.ListedInAny("%s") + `)`,
		},
		{
			names:   types,
			noun:    "device type",
			exists:  func(first, second string) (bool, error) { return records.TypeExists(ctx, tx, r.org, first+second) },
			narrows: `type IN (%s)`,
		},
		{
			names:   p.Devices,
			noun:    "device (TYPE:ID)",
			exists:  func(typ, id string) (bool, error) { return records.DeviceExists(ctx, tx, r.org, typ, id) },
			narrows: `type || ':' || id IN (%s)`,
		},
	} {
		var marks []string
		for _, name := range f.names {
			name = safetext.Line(name, 200)
			first, second, _ := strings.Cut(name, ":")
			found, err := f.exists(first, second)
			if err != nil {
				return err
			}
			if !found {
				return errs.E(errs.NotFound, "%s %q not found", f.noun, name)
			}
			args = append(args, name)
			marks = append(marks, fmt.Sprint("$", len(args)))
		}
		if len(marks) > 0 {
			q += ` AND ` + fmt.Sprintf(f.narrows, strings.Join(marks, ", "))
		}
	}
	n, err := store.Affected(ctx, tx, q+` LIMIT $3`, args...)
	switch {
	case err != nil:
		return err
	case n == 0:
		return errs.E(errs.Invalid, "no enabled device matches; check the group and the type")
	case n > maxDevices:
		return errs.E(errs.Invalid, "a rollout may have %d devices; start one for each type", maxDevices)
	}
	return nil
}

// takeOver carries each device's last good version over from its earlier rollout, and ends
// its part there. A hawkBit action whose result is still owed comes along.
func (r *Rollout) takeOver(ctx context.Context, tx *store.Tx) error {
	const shared = ` org = $1 AND rollout = $3 AND NOT superseded AND (type, device) IN (SELECT type, device FROM rollout_device WHERE org = $1 AND rollout = $2)`
	earlier, err := selectRollouts(ctx, tx, `org = $1 AND id <> $2 AND name = $3 AND EXISTS (SELECT 1 FROM rollout_device WHERE org = $1 AND rollout = r.id AND NOT superseded)`,
		r.org, r.ID, r.name)
	for _, old := range earlier {
		if old.delivers() && !old.wasDone { // a device that was reset does not hold up the next release
			busy, err := store.Column[string](ctx, tx, `SELECT device FROM rollout_device WHERE state IN ('updating', 'watching') AND`+shared+` LIMIT 1`,
				r.org, r.ID, old.ID)
			if err != nil {
				return err
			}
			if len(busy) > 0 {
				return errs.E(errs.Conflict, "device %s is in the middle of rollout %s; wait, or end that with keepmq rollout cancel %[2]s", busy[0], old.ID)
			}
		}
		const inherit = `UPDATE rollout_device SET previous = CASE WHEN o.good AND NOT $5 THEN $4 ELSE o.previous END,
				state = CASE WHEN o.good AND $6 THEN 'current' ELSE 'waiting' END, installed = (o.good AND $6),
				action = o.action, offered = o.offered, via = o.via, pending = o.owes, fetched = CASE WHEN o.owes THEN 1 ELSE 0 END
			FROM (SELECT type, device, previous, action, offered, via, state IN ('healthy', 'current') AS good, (pending AND fetched > 0 AND via = 'hawkbit') AS owes
				FROM rollout_device WHERE org = $1 AND rollout = $3 AND NOT superseded) AS o
			WHERE org = $1 AND rollout = $2 AND rollout_device.type = o.type AND rollout_device.device = o.device`
		same := sameVersion(old.version, r.version)
		if _, err := tx.ExecContext(ctx, inherit, r.org, r.ID, old.ID, old.version, same, same && !r.Plan.Force); err != nil {
			return err
		}
		next, _ := nextState(takenOver)
		end := `UPDATE rollout_device SET superseded = TRUE, revision = revision + 1, state = ` + next + ` WHERE`
		if _, err := tx.ExecContext(ctx, end+shared, r.org, r.ID, old.ID); err != nil {
			return err
		}
	}
	return err
}
