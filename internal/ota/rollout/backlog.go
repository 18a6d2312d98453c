package rollout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	// maxAtOnce limits the devices that Start selects before it returns, and the devices per state that one round checks.
	maxAtOnce = 10_000
	// maxBatch limits the remaining devices that one transaction adds, or applies an order to.
	maxBatch = 1000
)

// A backlog is the work on a rollout's devices that did not fit into one transaction.
// It is stored with each batch, and no device starts an update until it is done.
type backlog struct {
	Choice *choice            `json:"choice,omitempty"`
	Order  order              `json:"order,omitempty"`
	After  records.DeviceName `json:"after,omitzero"` // the last device that Order has reached

	// Conditions holds the conditions of the plan's groups when Choice began or resumed. A changed one could add devices that nobody has counted.
	Conditions map[string]string `json:"conditions,omitempty"`
}

func (b backlog) isEmpty() bool { return b.Choice == nil && b.Order == "" }

// An order is a change to all devices of a rollout. The values are stored.
type order string

const (
	orderSettle    order = "settle" // only the last step of every order: see stack.settle
	orderRetry     order = "retry"
	orderSkip      order = "skip"
	orderBack      order = "back"
	orderBackAgain order = "back again" // for a rollout that is going back already
	orderCancel    order = "cancel"
	orderDelete    order = "delete"
)

// apply carries out o for one device of the rollout id.
func (o order) apply(s stack, id string, now time.Time) {
	own := s.indexOf(id)
	switch o {
	case orderRetry:
		s[own].retry(s[own].in, now)
	case orderSkip:
		s[own].apply(leftOut, now)
	case orderBack:
		s.withdraw(own)
		fallthrough
	case orderBackAgain:
		for i := range s {
			if s[i].State == Stuck && s[i].in.goesBack() && sameVersion(s[i].in.version, s[own].in.version) {
				s[i].forgetFailure()
				s[i].apply(retried, now)
			}
		}
	}
}

func (r Rollout) saveBacklog(ctx context.Context, tx *store.Tx) error {
	text, err := json.Marshal(r.backlog)
	if err != nil {
		return err
	}
	if r.backlog.isEmpty() {
		text = nil
	}
	return store.Exec(ctx, tx, `UPDATE rollout SET backlog = $3 WHERE org = $1 AND id = $2`, r.org, r.ID, string(text))
}

// issueOrder applies an order to the first devices, and leaves the rest to the backlog, where it replaces any earlier order.
// r is already in the state that the order leads to.
func (s *Service) issueOrder(ctx context.Context, tx *store.Tx, r *Rollout, o order) error {
	r.backlog.Order, r.backlog.After = o, records.DeviceName{}
	if o != orderRetry && o != orderSkip {
		r.backlog.Choice = nil
	}
	return s.continueOrder(ctx, tx, r)
}

func (s *Service) continueOrder(ctx context.Context, tx *store.Tx, r *Rollout) error {
	some := span{after: r.backlog.After}
	q := iam.Statement{Args: []any{r.org, r.ID, s.batch + 1}}
	query := `SELECT type, device FROM rollout_device t WHERE org = $1 AND rollout = $2 AND ` + some.condition(&q) + ` ORDER BY type, device LIMIT $3`
	names, err := store.List(ctx, tx, (*records.DeviceName).ScanRow, query, q.Args...)
	if err != nil {
		return err
	}
	if len(names) > s.batch {
		names = names[:s.batch]
		some.last = names[len(names)-1]
	}
	if err := s.applyOrder(ctx, tx, *r, names); err != nil {
		return err
	}
	r.backlog.After = some.last
	if !some.reachesEnd() {
		tx.OnCommit(s.backlogDue.Notify)
		return r.saveBacklog(ctx, tx)
	}
	if r.backlog.Order == orderDelete {
		return store.Exec(ctx, tx, `DELETE FROM rollout WHERE org = $1 AND id = $2`, r.org, r.ID)
	}
	r.backlog.Order = ""
	tx.OnCommit(s.Wake)
	return r.saveBacklog(ctx, tx)
}

// applyOrder applies r's order to some of its devices.
func (s *Service) applyOrder(ctx context.Context, tx *store.Tx, r Rollout, names []records.DeviceName) error {
	c := s.reconciler(tx, r.org, r.name)
	c.rollouts[r.ID] = r // its new state may not be stored yet
	for _, some := range listsOf(names) {
		if r.backlog.Order == orderDelete {
			q := iam.Statement{Args: []any{r.org, r.ID}}
			query := `DELETE FROM rollout_device AS t WHERE org = $1 AND rollout = $2 AND ` + some.condition(&q)
			if err := store.Exec(ctx, tx, query, q.Args...); err != nil {
				return err
			}
			continue
		}
		if r.goesBack() {
			if err := respellPrevious(ctx, tx, r, some); err != nil {
				return err
			}
		}
		err := c.reconcile(ctx, some, r.ID, func(one stack) { r.backlog.Order.apply(one, r.ID, s.Now()) })
		if err != nil {
			return err
		}
	}
	return nil
}

// processBacklogs processes one batch of each rollout's backlog, and reports whether any made progress.
func (s *Service) processBacklogs(ctx context.Context) (progress bool, err error) {
	all, err := store.Read(store.ForAll(ctx), s.DB, func(tx *store.Tx) ([]Rollout, error) {
		return selectRollouts(ctx, tx, `backlog <> '' AND r.org IN (`+records.EnabledOrgs+`)`)
	})
	for _, r := range all {
		var problem error
		switch {
		case r.backlog.Order != "":
			problem = s.orderMore(ctx, r)
		case r.State == Running && !s.restored(r):
			problem = s.chooseMore(ctx, r)
		default:
			continue
		}
		if problem != nil {
			err = errors.Join(err, fmt.Errorf("%s of %s: %w", r.ID, r.org, problem))
			continue
		}
		progress = true
	}
	return progress, err
}

func (s *Service) orderMore(ctx context.Context, which Rollout) error {
	return s.update(ctx, which.org, func(tx *store.Tx) error {
		r, err := read(ctx, tx, which.org, which.ID)
		if err != nil || r.backlog.Order == "" {
			return err
		}
		return s.continueOrder(ctx, tx, &r)
	})
}

func (s *Service) runBacklogs(ctx context.Context) {
	background.Run(ctx, s.Log, background.Job{
		Do: func(ctx context.Context) error {
			progress, err := s.processBacklogs(ctx)
			if progress {
				s.backlogDue.Notify()
			}
			return err
		},
		AtStart: true,
		Wake:    s.backlogDue,
		Next:    background.After(time.Minute),
		Retry:   background.RetryAfter(5 * time.Second),
		Failure: "cannot change the devices of a large rollout; trying again",
	})
}
