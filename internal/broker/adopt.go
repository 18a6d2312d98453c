package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A LocalEngine keeps messages in this process: all of Config.Engine, or one group of a cluster.
type LocalEngine interface {
	engine.Router
	engine.Upkeep
	engine.Partitions
	// Stored returns the partitions that may have sessions or retained messages.
	Stored() []engine.PartitionID
}

// Adopt takes charge of an engine that has become local, or catches up after changes may
// have been missed; clients may be connected. It schedules the engine's wills. In the
// background it sets the limits again and drops the sessions of deleted principals.
// Whatever needs the Verifier is retried until that answers.
func (b *Broker) Adopt(ctx context.Context, e LocalEngine) error {
	for _, t := range b.allTenants() {
		t.forgetTold()
	}
	b.followRights(e)
	for _, id := range e.Stored() {
		b.retryInBackground(id, "set the limits of organisation "+string(id), func(ctx context.Context) error { return b.adoptOrg(ctx, id) })
	}
	return b.adoptWills(ctx, e)
}

// adoptWills schedules the wills of e, and keeps trying for those that it cannot schedule yet.
func (b *Broker) adoptWills(ctx context.Context, e engine.Router) error {
	left, err := b.recoverWills(ctx, e, nil)
	if err != nil || len(left) > 0 {
		b.retryInBackground(e, "recover wills", func(ctx context.Context) error {
			still, err := b.recoverWills(ctx, e, left)
			left = still
			if engine.InDoubt(err) {
				return nil // the next engine is adopted in its turn
			} else if err == nil && len(left) > 0 {
				return fmt.Errorf("%d are unreadable or in use", len(left))
			}
			return err
		})
	}
	return errs.While("recover wills", err)
}

// A sweep is the key of the chore that finds an organisation's deleted principals.
type sweep auth.OrgID

// adoptOrg sets an organisation's limits. The broker that has partition 0 then starts the sweep of all its partitions.
func (b *Broker) adoptOrg(ctx context.Context, id engine.PartitionID) error {
	if !b.stores(id) {
		return nil
	}
	org, partition := id.Split()
	ctx, cancel := context.WithTimeout(ctx, dropTimeout)
	defer cancel()
	seen := b.changes.Load()
	limits, err := b.cfg.Verifier.Limits(ctx, org, "")
	if err != nil {
		return err
	}
	t, _ := b.tenantOf(auth.Principal{Org: org})
	if !b.limitOrg(t, limits.Over(b.cfg.Limits), seen) {
		return errors.New("the limits may have changed meanwhile")
	}
	queues, ok := b.cfg.Engine.(engine.Queues)
	if partition != 0 || !ok {
		return nil
	}
	owners := map[auth.Principal]bool{{Org: org}: true}
	err = queues.EachQueue(ctx, org, func(q engine.Queue) {
		if who := q.Session.Owner; !q.Connected && who.Kind != auth.System && who.Kind != auth.Anonymous {
			owners[who] = true
		}
	})
	if err != nil {
		return err
	}
	b.retryInBackground(sweep(org), "drop the sessions of deleted clients of organisation "+string(org), func(ctx context.Context) error {
		for who := range owners {
			if err := b.dropIfGone(ctx, who); err != nil || !b.owns(org) {
				return err
			}
			delete(owners, who)
		}
		return nil
	})
	return nil
}

type sessionSet map[engine.SessionID]bool

// touch tells running recoveries that what they read of a will may be stale. b.mu is held.
func (b *Broker) touch(id engine.SessionID) {
	for touched := range b.recoveries {
		(*touched)[id] = true
	}
}

// recoverWills schedules the wills that e stores for the sessions in only, or for all sessions if only is nil.
// It returns the sessions to try again. After an error, it returns only unchanged.
func (b *Broker) recoverWills(ctx context.Context, e engine.Router, only sessionSet) (sessionSet, error) {
	touched, again := sessionSet{}, sessionSet{}
	b.mu.Lock()
	b.recoveries[&touched] = true
	b.mu.Unlock()
	defer func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.recoveries, &touched)
	}()
	for w, err := range e.Wills(ctx) {
		switch {
		case w == nil, err != nil && (ctx.Err() != nil || engine.InDoubt(err)):
			return only, err
		case only != nil && !only[w.Session]:
		case err == nil && !b.recoverWill(*w, touched), err != nil && !b.unreadableWill(ctx, w.Session, err):
			again[w.Session] = true
		}
	}
	return again, nil
}

// recoverWill schedules w, or reports false if its session has been in use since w was read.
func (b *Broker) recoverWill(w engine.Will, touched sessionSet) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if touched[w.Session] || b.sessions[w.Session] != nil || b.changing[w.Session] > 0 {
		return false
	}
	if b.wills[w.Session] == nil {
		b.scheduleLocked(&delayedWill{will: &w})
	}
	return true
}

// unreadableWill handles a will that cannot be read, and reports false if the failure may be temporary.
// If the organisation has been deleted, and its key with it, the engine does not know yet, so this drops the organisation.
func (b *Broker) unreadableWill(ctx context.Context, id engine.SessionID, why error) (settled bool) {
	org := auth.Principal{Org: id.Owner.Org}
	switch gone, err := b.isGone(ctx, org); {
	case gone:
		return b.drop(org) == nil
	case err != nil, errs.CodeOf(why) == errs.Unavailable, errors.Is(why, context.DeadlineExceeded):
		return false
	}
	b.log.Error("will cannot be read and is not published", "org", id.Owner.Org, "session", id.Client, "err", why)
	return true
}
