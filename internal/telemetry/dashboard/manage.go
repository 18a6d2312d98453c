package dashboard

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func newID() string { return strings.ToLower(rand.Text()[:10]) }

// List returns the dashboards that the caller sees, by name.
func (s *Service) List(ctx context.Context, a iam.Actor, org auth.OrgID) ([]Dashboard, error) {
	c, err := s.caller(ctx, a, org)
	if err != nil {
		return nil, err
	}
	all, err := s.find(ctx, c, `d.person IS NULL OR d.person = $2`, c.person())
	slices.SortStableFunc(all, func(a, b Dashboard) int {
		return strings.Compare(strings.ToLower(a.Definition.Name), strings.ToLower(b.Definition.Name))
	})
	return all, err
}

// find returns the dashboards that a condition selects, as far as the caller sees them, oldest first.
func (s *Service) find(ctx context.Context, c *caller, condition string, args ...any) (all []Dashboard, err error) {
	all, err = store.Read(store.ForOrg(ctx, string(c.org)), s.DB, func(tx *store.Tx) ([]Dashboard, error) {
		return readDashboards(ctx, tx, c.org, condition, args...)
	})
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(d Dashboard) bool { return !c.sees(d) })
	for i := range all {
		if all[i], err = c.present(ctx, all[i]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Get returns one dashboard.
func (s *Service) Get(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (Dashboard, error) {
	c, err := s.caller(ctx, a, org)
	if err != nil {
		return Dashboard{}, err
	}
	d, err := s.stored(ctx, c, id)
	if err != nil {
		return Dashboard{}, err
	}
	return c.present(ctx, d)
}

// stored returns the whole of a dashboard in whose audience the caller is.
func (s *Service) stored(ctx context.Context, c *caller, id string) (d Dashboard, err error) {
	d, err = store.Read(store.ForOrg(ctx, string(c.org)), s.DB, func(tx *store.Tx) (Dashboard, error) {
		return readDashboard(ctx, tx, c.org, id)
	})
	if err == nil && !c.sees(d) {
		return Dashboard{}, noDashboard(id)
	}
	return d, err
}

// Create stores a dashboard. Without an audience, a person's dashboard is private, and any other is shared with the organisation.
func (s *Service) Create(ctx context.Context, a iam.Actor, org auth.OrgID, definition Definition, sharing Sharing) (Dashboard, error) {
	c, err := s.caller(ctx, a, org)
	if err != nil {
		return Dashboard{}, err
	}
	if sharing.Audience == "" {
		sharing.Audience = Org
		if c.person() != "" {
			sharing.Audience = Private
		}
	}
	d, err := c.prepare(ctx, Dashboard{ID: newID(), Definition: definition, Sharing: sharing})
	if err != nil {
		return Dashboard{}, err
	}
	s.warnOfConditions(ctx, a, org, d.Definition)
	err = s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		if err := s.write(ctx, tx, org, d); err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "dashboard.create", d.ID, d.details())
	})
	return d, err
}

func (s *Service) warnOfConditions(ctx context.Context, a iam.Actor, org auth.OrgID, d Definition) {
	conditions := map[string]bool{}
	for _, panel := range d.Panels {
		for _, source := range panel.Sources {
			conditions[source.Where] = true
		}
	}
	for where := range conditions {
		s.Devices.WarnOfCondition(ctx, a, org, where)
	}
}

// prepare checks that the caller may store d, and returns its next version.
func (c *caller) prepare(ctx context.Context, d Dashboard) (Dashboard, error) {
	if err := d.Definition.Check(); err != nil {
		return d, err
	}
	if err := d.Sharing.check(); err != nil {
		return d, err
	}
	if err := c.mayManage(d.Sharing); err != nil {
		return d, err
	}
	d.Version++
	d.Editable, d.person = true, ""
	if d.Sharing.Audience == Private {
		d.person = c.person()
		return d, nil
	}
	return d, c.checkWhole(ctx, d)
}

// checkWhole refuses a caller who does not see all of a shared dashboard, and so would lose a part by saving it.
func (c *caller) checkWhole(ctx context.Context, d Dashboard) error {
	_, whole, err := c.ownPanels(ctx, d.Definition.Panels)
	if err == nil && !whole {
		return errs.E(errs.Denied, "the dashboard names devices that are not in your groups; remove those sources, or make a private copy")
	}
	return err
}

func (d Dashboard) details() map[string]any {
	details := map[string]any{"name": d.Definition.Name, "audience": d.Sharing.Audience, "panels": len(d.Definition.Panels)}
	if len(d.Sharing.Groups) > 0 {
		details["groups"] = strings.Join(d.Sharing.Groups, " ")
	}
	return details
}

var errChanged = errs.E(errs.Conflict, "somebody has changed the dashboard meanwhile; load it again and repeat your change")

// Update lets edit change a dashboard's definition and sharing. Unless version is 0, it must be the stored one.
func (s *Service) Update(ctx context.Context, a iam.Actor, org auth.OrgID, id string, version int64, edit func(*Dashboard) error) (Dashboard, error) {
	c, d, err := s.editable(ctx, a, org, id)
	if err != nil {
		return Dashboard{}, err
	}
	if version != 0 && version != d.Version {
		return Dashboard{}, errChanged
	}
	if err := edit(&d); err != nil {
		return Dashboard{}, err
	}
	if d, err = c.prepare(ctx, d); err != nil {
		return Dashboard{}, err
	}
	s.warnOfConditions(ctx, a, org, d.Definition)
	err = s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		now, err := readDashboard(ctx, tx, org, id)
		if err != nil {
			return err
		}
		if now.Version != d.Version-1 {
			return errChanged
		}
		if err := s.checkLinksAllowChange(ctx, tx, c, d); err != nil {
			return err
		}
		d.groupsCreated, d.rebinds = now.groupsCreated, d.equal(now)
		if err := s.write(ctx, tx, org, d); err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "dashboard.update", id, d.details())
	})
	return d, err
}

// editable returns a dashboard that the caller may change.
func (s *Service) editable(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (*caller, Dashboard, error) {
	c, err := s.caller(ctx, a, org)
	if err != nil {
		return nil, Dashboard{}, err
	}
	d, err := s.stored(ctx, c, id)
	if err != nil {
		return nil, Dashboard{}, err
	}
	if err := c.mayManage(d.Sharing); err != nil {
		return nil, Dashboard{}, err
	}
	if d.Sharing.Audience == Private {
		return c, d, nil
	}
	return c, d, c.checkWhole(ctx, d)
}

// Delete removes a dashboard and its links.
func (s *Service) Delete(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	_, d, err := s.editable(ctx, a, org, id)
	if err != nil {
		return err
	}
	return s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		if err := s.Access.WarnOfDependents(ctx, tx, a, d.removal(org)); err != nil {
			return err
		}
		res, err := tx.ExecContext(ctx, `DELETE FROM dashboard WHERE org = $1 AND id = $2 AND version = $3`, org, id, d.Version)
		if err := store.Found(res, err, errChanged); err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, `DELETE FROM dashboard_link WHERE org = $1 AND dashboard = $2`, org, id); err != nil {
			return fmt.Errorf("delete dashboard links: %w", err)
		}
		return a.Record(ctx, tx, org, "dashboard.delete", id, d.details())
	})
}
