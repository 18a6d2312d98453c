package embedded

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/storage/corruption"
	"github.com/keepmq/keepmq/internal/storage/dbrepair"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// anyOrg stands for every organisation where damage cannot be attributed.
const anyOrg engine.PartitionID = ""

// finishRepair makes the data consistent after a loss, and reports the damage.
func (e *Engine) finishRepair(ctx context.Context, plan *dbrepair.Plan, report func(corruption.Report) error) error {
	if len(plan.Findings) == 0 {
		return nil
	}
	r := newReconciler(e)
	for _, f := range plan.Findings {
		for _, org := range affectedBy(f) {
			r.affected[org] = true
		}
	}
	if len(r.affected) > 0 {
		if err := r.run(ctx); err != nil {
			return fmt.Errorf("make the repaired store consistent: %w", err)
		}
	}
	for _, f := range plan.Findings {
		found := corruption.Report{File: e.fs.PathJoin(e.fs.PathBase(e.dir), f.File), Problem: f.Problem, From: f.From, To: f.To}
		orgs := affectedBy(f)
		if slices.Contains(orgs, anyOrg) {
			orgs = append(orgs, slices.Collect(maps.Keys(r.missing))...)
		}
		slices.Sort(orgs)
		for _, org := range slices.Compact(orgs) {
			name, _ := org.Split()
			found.Losses = append(found.Losses, corruption.Loss{Org: string(name), What: r.missing[org].describe(org == anyOrg)})
		}
		if err := report(found); err != nil {
			return err
		}
	}
	return plan.Done()
}

// affectedBy returns the organisations that lost data to f.
func affectedBy(f dbrepair.Finding) (orgs []engine.PartitionID) {
	for _, owner := range f.Owners {
		orgs = append(orgs, engine.PartitionID(owner))
	}
	for _, s := range f.Keys {
		org := engine.PartitionID(orgOfKey(s.First))
		if org == anyOrg || org != engine.PartitionID(orgOfKey(s.Last)) || s.First[1] != s.Last[1] {
			org = anyOrg
		}
		orgs = append(orgs, org)
	}
	if f.Lost && len(orgs) == 0 {
		orgs = append(orgs, anyOrg)
	}
	return orgs
}

// missing counts what the surviving records of an organisation prove to be gone.
type missing struct{ queued, retained, sessions int64 }

func (m missing) describe(uncertain bool) string {
	text := "queued or retained messages and changes to sessions"
	if uncertain {
		return "possibly " + text
	}
	var counts []string
	for i, n := range []int64{m.queued, m.retained, m.sessions} {
		if n > 0 {
			counts = append(counts, fmt.Sprintf("%s: %d", [...]string{"queued messages", "retained messages", "whole sessions"}[i], n))
		}
	}
	if counts != nil {
		text += " (known to be lost, " + strings.Join(counts, ", ") + ")"
	}
	return text
}
