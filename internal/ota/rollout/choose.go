package rollout

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A choice is how far a rollout has come in choosing its devices. It walks the plan's groups one after the other.
type choice struct {
	Group int                `json:"group"`
	After records.DeviceName `json:"after"`
	Actor iam.Actor          `json:"actor"` // who started or last resumed it, and must still have permission for that
}

// withoutSession returns the actor without its request and session, which may end while the work continues.
func withoutSession(a iam.Actor) iam.Actor {
	return iam.Actor{Principal: a.Principal, Verified: a.Verified, Provider: a.Provider, Within: a.Within, Unattended: true}
}

// selectors returns one selector for each group of the plan, or just one.
func (p Plan) selectors() []selector.Selector {
	one := selector.Selector{Type: safetext.Line(p.Type, 200), Where: p.Where}
	for _, name := range p.Devices {
		typ, id, _ := strings.Cut(safetext.Line(name, 200), ":")
		one.Devices = append(one.Devices, records.DeviceName{Type: typ, ID: id})
	}
	if len(p.Groups) == 0 {
		return []selector.Selector{one}
	}
	var all []selector.Selector
	for _, group := range p.Groups {
		one.Group = safetext.Line(group, 200)
		all = append(all, one)
	}
	return all
}

// checkChoice checks that everything the plan refers to exists.
func (r Rollout) checkChoice(ctx context.Context, tx *store.Tx, fleet devices.Reach) error {
	p := r.Plan
	named := len(p.Groups) + len(p.Devices)
	narrowed := named > 0 || p.Type != "" || strings.TrimSpace(p.Where) != ""
	if p.All == narrowed || named > maxNamed {
		return errs.E(errs.Invalid, "choose the devices either by group, type, condition or name (at most %d groups and names), or all", maxNamed)
	}
	all := p.selectors()
	for _, one := range all {
		if len(p.Groups) > 0 && one.Group == "" { // it would choose every device
			return records.NoGroup("")
		}
		if p.Type != "" && one.Type == "" {
			return errs.E(errs.NotFound, "device type %.40q not found", p.Type)
		}
		if _, err := fleet.Select(ctx, tx, one); err != nil {
			return err
		}
	}
	for i, d := range all[0].Devices {
		found, err := records.DeviceExists(ctx, tx, r.org, d.Type, d.ID)
		if err != nil {
			return err
		}
		if !found {
			return errs.E(errs.NotFound, "device (TYPE:ID) %.200q not found", p.Devices[i])
		}
	}
	return fleet.CheckCondition(ctx, tx, p.Where)
}

// noteConditions puts the conditions of the groups that exist into the backlog.
func (r *Rollout) noteConditions(ctx context.Context, tx *store.Tx) error {
	r.backlog.Conditions = map[string]string{}
	for _, id := range r.Plan.Groups {
		g, err := records.ReadGroup(ctx, tx, r.org, safetext.Line(id, 200))
		if err != nil && errs.CodeOf(err) != errs.NotFound {
			return err
		}
		if g.Where != "" {
			r.backlog.Conditions[g.ID] = g.Where
		}
	}
	return nil
}

// checkCondition refuses a group whose condition has changed since noteConditions.
func (r Rollout) checkCondition(ctx context.Context, tx *store.Tx, group string) error {
	before, noted := r.backlog.Conditions[group]
	if !noted {
		return nil
	}
	g, err := records.ReadGroup(ctx, tx, r.org, group)
	if err == nil && g.Where != before {
		return errs.E(errs.Conflict, "the condition of the group %q was changed midway; resume the rollout to go on with the new one", group)
	}
	return err
}

// selectNext checks one batch of devices. It returns the selected ones and the position of the next batch, or nil at the end.
func (s *Service) selectNext(ctx context.Context, r Rollout, at choice) ([]records.DeviceName, *choice, error) {
	all := r.Plan.selectors()
	var found devices.Batch
	err := s.view(ctx, r.org, func(tx *store.Tx) error {
		if err := r.checkCondition(ctx, tx, all[at.Group].Group); err != nil {
			return err
		}
		selection, err := s.Devices.WholeOrg(r.org).Select(ctx, tx, all[at.Group])
		if err != nil {
			return err
		}
		found, err = selection.Next(ctx, tx, at.After, s.batch)
		return err
	})
	at.After = found.Cursor
	if found.Done {
		at.Group, at.After = at.Group+1, records.DeviceName{}
	}
	if at.Group == len(all) {
		return found.Devices, nil, err
	}
	return found.Devices, &at, err
}

// selectFirst returns the devices that a new rollout is stored with, and leaves any others to its backlog.
func (s *Service) selectFirst(ctx context.Context, a iam.Actor, r *Rollout) (first []records.DeviceName, err error) {
	err = s.view(ctx, r.org, func(tx *store.Tx) error {
		if err := r.resolve(ctx, tx); err != nil {
			return err
		}
		if err := r.checkChoice(ctx, tx, s.Devices.WholeOrg(r.org)); err != nil {
			return err
		}
		return r.noteConditions(ctx, tx)
	})
	if err != nil {
		return nil, err
	}
	var all []records.DeviceName
	for at := (&choice{Actor: withoutSession(a)}); at != nil; {
		var names []records.DeviceName
		names, at, err = s.selectNext(ctx, *r, *at)
		if err != nil {
			return nil, err
		}
		all = append(all, names...)
		if len(first) == 0 {
			first, r.backlog.Choice = names, at
		}
		if len(all) > s.atOnce {
			return first, nil
		}
	}
	r.backlog.Choice = nil
	return all, nil
}

// chooseMore adds the next devices to a rollout. It halts the rollout if that is refused.
func (s *Service) chooseMore(ctx context.Context, which Rollout) error {
	refusal := s.addNext(ctx, which)
	if !slices.Contains([]errs.Code{errs.Denied, errs.Unauthenticated, errs.NotFound, errs.Conflict}, errs.CodeOf(refusal)) {
		return refusal
	}
	return s.update(ctx, which.org, func(tx *store.Tx) error {
		r, err := read(ctx, tx, which.org, which.ID)
		if err != nil || r.State != Running {
			return err
		}
		return s.stop(ctx, tx, r, Halted, "it cannot choose its other devices in the name of whoever started it: "+errs.Message(refusal))
	})
}

func (s *Service) addNext(ctx context.Context, which Rollout) error {
	at := *which.backlog.Choice
	if err := s.may(ctx, at.Actor, which.org, rbac.DeviceManage); err != nil {
		return err
	}
	names, next, err := s.selectNext(ctx, which, at)
	if err != nil {
		return err
	}
	return s.update(ctx, which.org, func(tx *store.Tx) error {
		r, err := read(ctx, tx, which.org, which.ID)
		if err != nil || r.State != Running || r.backlog.Choice == nil || *r.backlog.Choice != at {
			return err
		}
		r.backlog.Choice = next
		if err := s.add(ctx, tx, r, names); err != nil || next != nil {
			return err
		}
		tx.OnCommit(s.Wake)
		return s.takeOver(ctx, tx, &r)
	})
}

// add adds the enabled devices among names to r, and stores r's backlog with them.
func (s *Service) add(ctx context.Context, tx *store.Tx, r Rollout, names []records.DeviceName) error {
	others, err := selectRollouts(ctx, tx, `org = $1 AND id <> $2 AND name = $3 AND `+isOpen, r.org, r.ID, r.name)
	if err != nil {
		return err
	}
	for _, some := range listsOf(names) {
		some, err := insertRows(ctx, tx, r, some, false)
		if err != nil {
			return err
		}
		if len(some.ids) == 0 {
			continue
		}
		if err := checkNotBusy(ctx, tx, r, others, some); err != nil {
			return err
		}
	}
	return r.saveBacklog(ctx, tx)
}

// enabledWithVersion returns SQL that selects the enabled devices of the type $2 in a list, each with its version of the artifact $3.
func enabledWithVersion(q *iam.Statement, some list) string {
	return `(SELECT d.org, d.type, d.id, COALESCE((SELECT w.version FROM device_software w
		WHERE w.org = d.org AND w.type = d.type AND w.device = d.id AND w.name = $3), '') AS runs` +
		records.FromDevices + `AND d.type = $2 AND d.disabled = FALSE AND ` + q.In("d.id", some.ids) + `) AS d`
}

// runsVersion is the SQL condition that a row of enabledWithVersion runs the version $4, which has no leading v.
const runsVersion = `runs IN ($4, 'v' || $4, 'V' || $4)`

// insertRows adds the enabled devices in a list to r, and returns those that are new.
// A late device, which joins after the start, is never sent an older version than it runs.
func insertRows(ctx context.Context, tx *store.Tx, r Rollout, some list, late bool) (list, error) {
	has, initial := runsVersion, `runs`
	if r.Plan.Force {
		has = `FALSE`
	}
	if late {
		initial = `$4`
	}
	q := iam.Statement{Args: []any{r.org, some.typ, r.name, bare(r.version), r.ID}}
	query := `INSERT INTO rollout_device (org, rollout, type, device, state, installed, initial, previous)
		SELECT org, $5, type, id, CASE WHEN ` + has + ` THEN 'current' ELSE 'waiting' END, ` + has + `, ` + initial + `,
			CASE WHEN ` + runsVersion + ` THEN '' ELSE runs END
		FROM ` + enabledWithVersion(&q, some) + ` WHERE TRUE ON CONFLICT DO NOTHING RETURNING device, state`
	type row struct{ device, state string }
	rows, err := store.Collect(ctx, tx, func(x *row) []any { return []any{&x.device, &x.state} }, query, q.Args...)
	if err != nil {
		return list{}, err
	}
	added, counts := list{typ: some.typ}, map[string]int64{}
	for _, x := range rows {
		added.ids = append(added.ids, x.device)
		counts[x.state]++
	}
	for state, n := range counts {
		if err := addCount(ctx, tx, r, state, n); err != nil {
			return list{}, err
		}
	}
	return added, nil
}
