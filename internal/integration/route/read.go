package route

import (
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A caller is somebody who may work with routes. A caller who is limited to groups sees only their own routes.
type caller struct {
	actor   iam.Actor
	org     auth.OrgID
	limited bool
}

func (s *Service) permit(ctx context.Context, a iam.Actor, org auth.OrgID, p rbac.Permission) (caller, error) {
	c := caller{actor: a, org: org}
	err := s.cfg.Access.May(ctx, a, org, p, rbac.WholeOrg)
	if errs.CodeOf(err) == errs.Denied {
		c.limited = true
		err = s.cfg.Access.May(ctx, a, org, p, rbac.SomeDevices)
	}
	return c, err
}

func (c caller) sees(r *record) bool { return !c.limited || r.Owner.Principal == c.actor.Principal }

func errNoRoute(name string) error {
	return errs.E(errs.NotFound, "route %.50q not found; keepmq route list shows them", name)
}

// pick returns the route with a name.
func (c caller) pick(all []*record, name string) (*record, error) {
	i := slices.IndexFunc(all, func(r *record) bool { return r.name == name && c.sees(r) })
	if i < 0 {
		return nil, errNoRoute(name)
	}
	return all[i], nil
}

// An entry is a route, or a job of an action or a connector.
type entry struct {
	key    delivery.Key
	route  Route
	record *record // nil if the route is managed
}

// entries returns all that the caller sees: the routes, and then the actions and connectors.
func (s *Service) entries(ctx context.Context, c caller) ([]entry, error) {
	records, err := s.records(ctx, c.org)
	if err != nil {
		return nil, err
	}
	var all []entry
	for _, r := range records {
		if c.sees(r) {
			all = append(all, entry{r.key, r.route(), r})
		}
	}
	if c.limited {
		return all, nil
	}
	jobs := s.cfg.Runner.Jobs(c.org)
	for _, id := range slices.Sorted(maps.Keys(jobs)) {
		if job := jobs[id]; job.Managed {
			spec := Spec{From: strings.Join(job.Filters, " "), To: job.Target}
			route := Route{Name: job.Name, Spec: spec, Managed: true, ExactlyOnce: job.Kind.Transactional}
			all = append(all, entry{key: delivery.Key{Org: c.org, ID: id}, route: route})
		}
	}
	return all, nil
}

func (r *record) route() Route {
	route := Route{Name: r.name, Spec: r.Spec, Owner: r.Owner.Principal, Paused: r.paused, Created: r.Created, Updated: r.Updated}
	route.Devices = new(r.devices())
	route.ExactlyOnce = kindOf(r.Spec.To).With(r.Spec.Options).Transactional
	return route
}

func (s *Service) find(ctx context.Context, c caller, name string) (entry, error) {
	all, err := s.entries(ctx, c)
	if err != nil {
		return entry{}, err
	}
	i := slices.IndexFunc(all, func(e entry) bool { return e.route.Name == name })
	if i < 0 {
		return entry{}, errNoRoute(name)
	}
	return all[i], nil
}

// withStatus returns the route with its state. If a store cannot report the lag, that shows as the route's last error.
func (s *Service) withStatus(ctx context.Context, c caller, e entry) Route {
	status, err := s.cfg.Runner.Status(ctx, e.key)
	if status.Detail != "" && s.mayReadRecords(ctx, c, e.record) == nil {
		status.Error += ": " + status.Detail
	}
	status.Detail = ""
	if err != nil {
		status.Error = errs.Message(err)
	}
	if e.record != nil { // a route without messages has not yet noticed that its owner has lapsed
		if problem := s.whyDenied(ctx, e.record); problem != "" {
			status.State, status.Error = delivery.Denied, problem
		}
	}
	if e.route.Paused {
		status.State = delivery.Paused
	}
	if err == nil && status.State == delivery.Running && status.Failed > 0 && status.RejectionTime.After(status.ErrorTime) {
		status.Error, status.ErrorTime = "a message has failed; its list of failed messages says why", status.RejectionTime
	}
	status.Rejection = "" // Failed shows it to those who may receive the message
	e.route.Status = status
	return e.route
}

// whyDenied returns why a route may not run. If that cannot be found out, it returns "", and the runner's status is used.
func (s *Service) whyDenied(ctx context.Context, r *record) string {
	p, err := s.planOf(ctx, r)
	if err != nil {
		return ""
	}
	if _, err := s.ownerRights(ctx, r, p); errs.CodeOf(err) == errs.Denied {
		return errs.Message(err)
	}
	return ""
}

// List returns the routes of an organisation by name, and then its actions and connectors.
func (s *Service) List(ctx context.Context, a iam.Actor, org auth.OrgID) ([]Route, error) {
	c, err := s.permit(ctx, a, org, rbac.BridgeRead)
	if err != nil {
		return nil, err
	}
	entries, err := s.entries(ctx, c)
	if err != nil {
		return nil, err
	}
	all := make([]Route, len(entries))
	for i, e := range entries {
		all[i] = s.withStatus(ctx, c, e)
	}
	return all, nil
}

// Get returns one route.
func (s *Service) Get(ctx context.Context, a iam.Actor, org auth.OrgID, name string) (Route, error) {
	c, err := s.permit(ctx, a, org, rbac.BridgeRead)
	if err != nil {
		return Route{}, err
	}
	e, err := s.find(ctx, c, name)
	if err != nil {
		return Route{}, err
	}
	route := s.withStatus(ctx, c, e)
	route.OwnerName, err = s.nameOf(ctx, org, route.Owner)
	return route, err
}

// nameOf returns the name of a person, and nothing for another owner.
func (s *Service) nameOf(ctx context.Context, org auth.OrgID, owner auth.Principal) (name string, err error) {
	if owner.Kind != auth.Person {
		return "", nil
	}
	ctx = store.ForOrg(ctx, string(org))
	name, err = store.Read(ctx, s.cfg.DB, func(tx *store.Tx) (string, error) {
		return records.PersonName(ctx, tx, owner.ID)
	})
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	}
	return name, outage.Wrap(err)
}
