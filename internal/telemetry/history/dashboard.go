package history

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	maxDashboards = 30 // of one person in an organisation
	maxPlots      = 24
)

// A Dashboard is the plots that one person has put together.
type Dashboard struct {
	Name  string
	Plots []tsdb.Name
}

// Dashboards returns the caller's dashboards by name.
func (s *Service) Dashboards(ctx context.Context, a iam.Actor, org auth.OrgID) (all []Dashboard, err error) {
	if _, err := s.Reader(ctx, a, org); err != nil {
		return nil, err
	}
	err = s.DB.View(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		all, err = dashboardsIn(ctx, tx, org, a.Principal.ID)
		return err
	})
	return all, err
}

func dashboardsIn(ctx context.Context, tx *store.Tx, org auth.OrgID, person string) (all []Dashboard, err error) {
	rows, err := tx.QueryContext(ctx, `SELECT name, plots FROM dashboard WHERE org = $1 AND person = $2 ORDER BY name`, org, person)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var d Dashboard
		var plots []byte
		if err := rows.Scan(&d.Name, &plots); err != nil {
			return nil, err
		}
		if err := json.Unmarshal(plots, &d.Plots); err != nil {
			return nil, err
		}
		all = append(all, d)
	}
	return all, rows.Err()
}

// Pin adds a plot to one of the caller's dashboards, or removes it. A dashboard
// exists as long as it has a plot.
func (s *Service) Pin(ctx context.Context, a iam.Actor, org auth.OrgID, name string, plot tsdb.Name, add bool) error {
	r, err := s.Reader(ctx, a, org)
	if err != nil {
		return err
	}
	if name == "" || !safetext.IsLine(name, 60) {
		return errs.E(errs.Invalid, "a dashboard's name must have 1 to 60 characters, without control characters")
	}
	if add {
		c, err := r.Channel(ctx, plot.Source, plot.Channel)
		if plot = c.Name; err != nil {
			return err
		}
	}
	return s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		all, err := dashboardsIn(ctx, tx, org, a.Principal.ID)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(all, func(d Dashboard) bool { return d.Name == name })
		if i < 0 {
			i, all = len(all), append(all, Dashboard{})
		}
		plots := slices.DeleteFunc(all[i].Plots, func(p tsdb.Name) bool { return p == plot })
		if add {
			plots = append(plots, plot)
		}
		if len(all) > maxDashboards || len(plots) > maxPlots {
			return errs.E(errs.Exhausted, "you can have %d dashboards with %d plots each; remove some first", maxDashboards, maxPlots)
		}
		text, _ := json.Marshal(plots) // strings always marshal
		_, err = tx.ExecContext(ctx, `DELETE FROM dashboard WHERE org = $1 AND person = $2 AND name = $3`, org, a.Principal.ID, name)
		if err == nil && len(plots) > 0 {
			_, err = tx.ExecContext(ctx, `INSERT INTO dashboard (org, person, name, plots) VALUES ($1, $2, $3, $4)`, org, a.Principal.ID, name, string(text))
		}
		if err != nil {
			return err
		}
		return audit.Append(ctx, tx, event(a, org, "dashboard.update", name, map[string]any{"plots": len(plots)}))
	})
}
