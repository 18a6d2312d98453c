package hub

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// parseTime is how long a step parses one organisation's configurations before the next has its turn.
const parseTime = time.Second

// WakeFleets makes RunFleets look at the fleets soon.
func (s *Service) WakeFleets() { s.fleetWake.Notify() }

// RunFleets brings devices to their fleets' configurations until ctx ends.
func (s *Service) RunFleets(ctx context.Context) {
	runner := fleetRunner{Service: s}
	var busy bool
	background.Run(ctx, s.Log, background.Job{
		Do: func(ctx context.Context) (err error) {
			busy, err = runner.step(ctx)
			return err
		},
		AtStart: true,
		Wake:    s.fleetWake,
		Next: func(last background.Result) time.Duration {
			switch {
			case busy:
				return 0
			case last.Err != nil:
				return 10 * time.Second
			case len(runner.templates) == 0:
				return time.Minute
			}
			return min(max(time.Second, 30*last.Took), 30*time.Second) // polling finds joiners, and the ends of soaks
		},
		Rest: func(last background.Result) time.Duration {
			if busy { // other writers need the database too
				return min(max(last.Took, 50*time.Millisecond), time.Second)
			}
			return min(max(4*last.Took, 50*time.Millisecond), 5*time.Second)
		},
		Failure: "cannot advance an edge fleet; retrying",
	})
}

// A fleetRunner is the memory of RunFleets. It only saves work, and may be lost at any time.
type fleetRunner struct {
	*Service
	templates map[string]*parsedRevision   // by the revision's ID
	spent     map[auth.OrgID]time.Duration // on parsing, in this step
}

type parsedRevision struct {
	renderer renderer
	verdicts verdicts
}

// A fleetHead names a fleet and its newest revision.
type fleetHead struct {
	org              auth.OrgID
	name, revisionID string
}

const selectHeads = `SELECT f.org, f.name, r.id FROM edge_fleet f JOIN edge_fleet_revision r ON r.org = f.org AND r.fleet = f.name AND r.number = f.revision `

func (h *fleetHead) fields() []any { return []any{&h.org, &h.name, &h.revisionID} }

// step takes one round with each fleet. It reports whether one has more to do at once.
func (x *fleetRunner) step(ctx context.Context) (busy bool, err error) {
	heads, err := store.Collect(store.ForAll(ctx), x.DB, (*fleetHead).fields,
		selectHeads+`WHERE f.org IN (`+records.EnabledOrgs+`)`)
	if err != nil {
		return false, err
	}
	known := x.templates
	x.templates = map[string]*parsedRevision{}
	x.spent = map[auth.OrgID]time.Duration{}
	for _, h := range heads {
		x.templates[h.revisionID] = known[h.revisionID]
		more, problem := x.stepFleet(store.ForOrg(ctx, string(h.org)), h)
		if problem != nil {
			err = errors.Join(err, fmt.Errorf("fleet %s of %s: %w", h.name, h.org, problem))
		}
		busy = busy || more && problem == nil
	}
	return busy, err
}

// stepFleet decides on a snapshot, and parses outside any transaction. So it holds the
// write lock only as long as its changes take, however large the fleet is.
func (x *fleetRunner) stepFleet(ctx context.Context, h fleetHead) (busy bool, err error) {
	parsed, err := x.template(ctx, h)
	if err != nil || parsed == nil {
		return false, err
	}
	var r *round
	err = x.DB.View(ctx, func(tx *store.Tx) error {
		if r, err = x.begin(ctx, tx, h, parsed); err != nil || r == nil {
			return err
		}
		return r.decide(ctx)
	})
	if err != nil || r == nil {
		return false, err
	}
	if r.changed() {
		busy = true
		if err := x.DB.Update(ctx, func(tx *store.Tx) error { return r.write(ctx, tx) }); err != nil {
			return false, err
		}
	}
	if slices.ContainsFunc(r.members, func(m member) bool { return m.stale }) {
		return true, x.parseStale(ctx, r)
	}
	if !busy {
		parsed.verdicts = verdicts{}
	}
	return busy, nil
}

// template returns the parsed revision of h, or nil if it has been deleted meanwhile.
func (x *fleetRunner) template(ctx context.Context, h fleetHead) (*parsedRevision, error) {
	if parsed := x.templates[h.revisionID]; parsed != nil {
		return parsed, nil
	}
	texts, err := store.Column[string](ctx, x.DB,
		`SELECT content FROM edge_fleet_revision WHERE org = $1 AND fleet = $2 AND id = $3`,
		h.org, h.name, h.revisionID)
	if err != nil || len(texts) == 0 {
		return nil, err
	}
	r, err := x.parseTemplate(ctx, h.org, texts[0])
	if err != nil {
		return nil, err
	}
	x.templates[h.revisionID] = &parsedRevision{r, verdicts{}}
	return x.templates[h.revisionID], nil
}

// begin reads what a round needs. It returns nil if the fleet is no longer at h.
func (x *fleetRunner) begin(ctx context.Context, tx *store.Tx, h fleetHead, parsed *parsedRevision) (*round, error) {
	heads, err := store.Collect(ctx, tx, (*fleetHead).fields, selectHeads+`WHERE f.org = $1 AND f.name = $2`, h.org, h.name)
	if err != nil || !slices.Contains(heads, h) {
		return nil, err
	}
	all, err := readFleets(ctx, tx, h.org)
	if err != nil {
		return nil, err
	}
	f := all[slices.IndexFunc(all, func(f fleet) bool { return f.name == h.name })]
	r := &round{Service: x.Service, snapshot: tx, now: x.Now(), renderer: parsed.renderer, verdicts: parsed.verdicts, fleet: f, before: f}
	if r.members, err = f.readMembers(ctx, tx, all, nil); err != nil {
		return nil, err
	}
	err = tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM edge_fleet_device WHERE org = $1 AND fleet = $2`, h.org, h.name).Scan(&r.rows)
	return r, err
}

// parseStale adds to the round's verdicts while the organisation has parseTime left.
func (x *fleetRunner) parseStale(ctx context.Context, r *round) error {
	for i := range r.members {
		m := &r.members[i]
		if !m.stale || x.spent[m.org] > parseTime {
			continue
		}
		began := time.Now()
		rendered, err := m.render(r.renderer)
		if err != nil {
			return err // check has dealt with missing values
		}
		if _, err := x.judge(ctx, m.org, r.renderer, rendered, r.verdicts); err != nil {
			return err
		}
		x.spent[m.org] += time.Since(began)
	}
	return nil
}
