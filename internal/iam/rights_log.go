package iam

import (
	"context"
	"iter"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/iam/rightslog"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/catchup"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// positionEvery is how often an idle reader of the feed learns the log's position.
const positionEvery = 100 * time.Millisecond

// LogEffects records in tx whose grants the effects touch, for the next leader of a cluster.
// Call announced after Announce. Effects that touch nobody get an entry too, so that a
// database which has lost them is noticed.
func (r *Core) LogEffects(ctx context.Context, tx *store.Tx, effects ...Effect) (announced func(), err error) {
	if r.RightsLog == nil {
		return func() {}, nil
	}
	var c rightslog.Change
	for _, e := range effects {
		c.Everyone = c.Everyone || e.Everyone
		c.Principals = append(c.Principals, e.Affected...)
		c.Principals = append(c.Principals, e.Renew...)
		if e.Limits != nil {
			c.Principals = append(c.Principals, auth.Principal{Org: e.Limits.Org})
		}
	}
	return r.RightsLog.Append(ctx, tx, c)
}

// LogAhead runs a change that has transactions of its own, such as the certificate authority's. It records e first, so the next
// leader knows of the change, at whatever point this leader fails. The function change must announce its effects before it returns.
func (r *Core) LogAhead(ctx context.Context, e Effect, change func() error) error {
	if r.RightsLog == nil {
		return change()
	}
	var announced func()
	err := r.DB.Update(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		tx.Raise(store.Urgent) // a revocation must work on a full disk
		announced, err = r.LogEffects(ctx, tx, e)
		return err
	})
	if err != nil {
		return Outage.Wrap(err)
	}
	defer announced()
	err = change()
	if err == nil {
		return nil
	}
	if code := errs.CodeOf(err); code == errs.Internal || code == errs.Unavailable {
		r.RightsLog.Distrust() // its commit may yet take effect
	}
	return err
}

// CatchUp returns the log from which brokers catch up, or nil if none is kept.
func (r *Core) CatchUp() catchup.Log {
	if r.RightsLog == nil {
		return nil
	}
	return loggedFeed{r.RightsLog, &r.Feed}
}

// A loggedFeed relates the changes in a Feed to positions in the log.
type loggedFeed struct {
	*rightslog.Log
	feed *Feed
}

// Follow implements catchup.Log.
func (l loggedFeed) Follow(ctx context.Context, told func(catchup.Position)) iter.Seq2[auth.Change, error] {
	rd := l.feed.Subscribe()
	stop := context.AfterFunc(ctx, func() { l.feed.Unsubscribe(rd) })
	return func(yield func(auth.Change, error) bool) {
		defer stop()
		defer l.feed.Unsubscribe(rd)
		for {
			// The position is read first: all changes up to it are in the feed by then.
			at := l.Announced()
			if l.feed.drained(rd) {
				told(at)
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(sleep.Aligned(positionEvery)):
			case change, ok := <-rd.C:
				if !ok {
					yield(auth.Change{}, errMissed)
					return
				}
				if !yield(change, nil) {
					return
				}
			}
		}
	}
}
