package route

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Failed returns a page of a route's failed messages, oldest first, without those that the actor may not receive.
// next is the value of after for the following page, or 0 if there is none.
func (s *Service) Failed(
	ctx context.Context, a iam.Actor, org auth.OrgID, name string, after int64, limit int,
) (page []delivery.Failure, next int64, err error) {
	c, err := s.permit(ctx, a, org, rbac.BridgeRead)
	if err != nil {
		return nil, 0, err
	}
	e, err := s.find(ctx, c, name)
	if err != nil {
		return nil, 0, err
	}
	rights, err := s.rightsOf(ctx, a, org)
	if err != nil {
		return nil, 0, err
	}
	inbound := e.record != nil && strings.Contains(e.route.From, "://")
	if inbound { // a record belongs to no device until it has a topic
		if err := s.mayReadRecords(ctx, c, e.record); err != nil {
			return nil, 0, err
		}
	}
	all, err := s.cfg.Runner.Failures(ctx, e.key, after, limit)
	if err != nil {
		return nil, 0, err
	}
	if len(all) == limit && limit > 0 {
		next = all[limit-1].Number
	}
	if inbound {
		return all, next, nil
	}
	for _, f := range all {
		name, err := topic.ParseName(f.Topic)
		if err == nil && rights.receives(name) && !rights.predates(name, f.Queued()) {
			f.Payload = rights.payload(f.From, name, f.Payload)
			page = append(page, f)
		}
	}
	return page, next, nil
}

func (s *Service) mayReadRecords(ctx context.Context, c caller, r *record) error {
	if r != nil && r.Owner.Principal == c.actor.Principal {
		return nil
	}
	if err := s.cfg.Access.May(ctx, c.actor, c.org, rbac.EventReceive, rbac.WholeOrg); err != nil {
		return err
	}
	return s.cfg.Access.May(ctx, c.actor, c.org, rbac.CommandReceive, rbac.WholeOrg)
}

// Retry makes the route try its failed messages again, with its present definition: the message with this id, or all if id
// is empty. It returns their number. A route that waits after an error tries again at once.
func (s *Service) Retry(ctx context.Context, a iam.Actor, org auth.OrgID, name, id string) (int64, error) {
	return s.changeFailed(ctx, a, org, name, id, "route.retry", s.cfg.Runner.Retry)
}

// Discard deletes the failed message with this id, or all if it is empty. It returns their number.
func (s *Service) Discard(ctx context.Context, a iam.Actor, org auth.OrgID, name, id string) (int64, error) {
	return s.changeFailed(ctx, a, org, name, id, "route.discard", s.cfg.Runner.Discard)
}

// Skip moves up to count messages from the head of a route that is stuck to its list of failed messages, and returns their number.
func (s *Service) Skip(ctx context.Context, a iam.Actor, org auth.OrgID, name string, count int) (int64, error) {
	c, err := s.permit(ctx, a, org, rbac.BridgeWrite)
	if err != nil {
		return 0, err
	}
	e, err := s.find(ctx, c, name)
	if err != nil {
		return 0, err
	}
	if count < 1 || count > delivery.MaxFailed {
		return 0, errs.E(errs.Invalid, "count must be from 1 to %d", delivery.MaxFailed)
	}
	ids := s.cfg.Runner.Head(ctx, e.key, count)
	if len(ids) == 0 {
		return 0, errs.E(errs.Conflict, "no message holds up route %s; keepmq route show says what it is doing", name)
	}
	err = s.cfg.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		return a.Record(ctx, tx, org, "route.skip", name, map[string]any{"messages": len(ids), "first": ids[0]})
	})
	if err != nil {
		return 0, outage.Wrap(err)
	}
	n, err := s.cfg.Runner.Skip(ctx, e.key, ids)
	return int64(n), err
}

type failedChange func(context.Context, *store.Tx, delivery.Key, string) (int64, error)

func (s *Service) changeFailed(ctx context.Context, a iam.Actor, org auth.OrgID, name, id, action string, change failedChange) (n int64, err error) {
	c, err := s.permit(ctx, a, org, rbac.BridgeWrite)
	if err != nil {
		return 0, err
	}
	e, err := s.find(ctx, c, name)
	if err != nil {
		return 0, err
	}
	missing := errs.E(errs.NotFound, "route %s has no failed message %.100q; keepmq route failed lists them", name, id)
	if !safetext.IsLine(id, 1000) {
		return 0, missing
	}
	ctx = store.ForOrg(ctx, string(org))
	err = s.cfg.DB.Update(ctx, func(tx *store.Tx) (err error) {
		n, err = change(ctx, tx, e.key, id)
		switch {
		case err != nil:
			return err
		case n == 0 && id != "":
			return missing
		case n == 0:
			return nil
		}
		return a.Record(ctx, tx, org, action, name, map[string]any{"messages": n})
	})
	return n, outage.Wrap(err)
}
