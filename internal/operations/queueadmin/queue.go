// Package queueadmin lets an organisation see and empty the queues of its persistent
// sessions, and warns it before one is full.
//
// The engine holds the queues and enforces their limits. This package decides who
// may touch them, and puts every change on the audit record.
package queueadmin

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Service manages the queues of all organisations. Every field is required.
type Service struct {
	DB        store.DB
	Access    access.Checker
	OrgLimits *limits.Service
	Verifier  *verify.Service
	Engine    engine.Managed
	Alerts    *alert.Service
	Warnings  Warnings
	Limits    quota.Limits // of the installation
	Log       *slog.Logger
}

// ID returns the name of a queue in the API and on the command line. Client
// identifiers are not used for this: they may hold anything, shell syntax included.
func ID(q engine.Queue) string { return strconv.FormatUint(q.ID, 36) }

// Client returns the client identifier of a queue's session, for display.
func Client(q engine.Queue) string { return strings.ReplaceAll(q.Session.Client, "\x00", " over ") }

// Policy returns what a queue does when it is full, as client.queue_full calls it.
func Policy(q engine.Queue) string {
	switch {
	case q.DropOldest:
		return "drop_oldest"
	case q.EndWhenFull:
		return "end_session"
	}
	return "refuse"
}

// may requires access to all devices besides p, because queues name any of them.
func (s *Service) may(ctx context.Context, a iam.Actor, org auth.OrgID, p rbac.Permission) error {
	if err := s.Access.May(ctx, a, org, p, rbac.WholeOrg); err != nil {
		return err
	}
	return s.Access.May(ctx, a, org, rbac.DeviceRead, rbac.WholeOrg)
}

// List returns the fullest queues of an organisation, at most limit of them.
func (s *Service) List(ctx context.Context, a iam.Actor, org auth.OrgID, limit int) ([]engine.Queue, error) {
	if err := s.may(ctx, a, org, rbac.LimitRead); err != nil {
		return nil, err
	}
	var top []engine.Queue
	err := s.Engine.EachQueue(ctx, org, func(q engine.Queue) {
		if q.Session.Owner.Kind == auth.System && q.Percent() == 0 {
			return // the server's own sessions are of interest only when they fall behind
		}
		top = keepFullest(top, q, limit)
	})
	if err != nil {
		return nil, err
	}
	return top, nil
}

// keepFullest adds q to top, which has at most limit queues, the fullest first.
func keepFullest(top []engine.Queue, q engine.Queue, limit int) []engine.Queue {
	if len(top) == limit && fuller(q, top[limit-1]) > 0 {
		return top
	}
	i, _ := slices.BinarySearchFunc(top, q, fuller)
	top = slices.Insert(top, i, q)
	return top[:min(len(top), limit)]
}

func fuller(x, y engine.Queue) int {
	return cmp.Or(cmp.Compare(y.Percent(), x.Percent()), cmp.Compare(y.Messages, x.Messages), cmp.Compare(x.ID, y.ID))
}

// Clear drops the waiting messages of a queue, and returns how many.
func (s *Service) Clear(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (int64, error) {
	q, err := s.record(ctx, a, org, id, "queue.clear")
	if err != nil {
		return 0, err
	}
	return s.Engine.ClearQueue(ctx, org, q.ID)
}

// Delete ends the session of a queue, with its subscriptions and messages.
func (s *Service) Delete(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	q, err := s.record(ctx, a, org, id, "queue.delete")
	if err != nil {
		return err
	}
	if err := s.Engine.DeleteQueue(ctx, org, q.ID); err != nil {
		return err
	}
	s.resolveAlerts(ctx, q)
	return nil
}

// record authorises an action on a queue and writes it to the audit record. That
// comes first, so that no message is dropped off the record.
func (s *Service) record(ctx context.Context, a iam.Actor, org auth.OrgID, id, action string) (engine.Queue, error) {
	var q engine.Queue
	if err := s.may(ctx, a, org, rbac.OrgWrite); err != nil {
		return q, err
	}
	number, _ := strconv.ParseUint(id, 36, 64)
	err := s.Engine.EachQueue(ctx, org, func(x engine.Queue) {
		if x.ID == number {
			q = x
		}
	})
	if err != nil {
		return engine.Queue{}, err
	}
	if q.ID == 0 {
		return q, errs.E(errs.NotFound, "queue %.20q not found; keepmq queue list shows the IDs", id)
	}
	return q, s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		return a.Record(ctx, tx, org, action, ID(q), map[string]any{"owner": q.Session.Owner.String(), "messages": q.Messages})
	})
}
