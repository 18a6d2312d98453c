package audit

import (
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An Unchanged makes a change depend on that nothing else of its organisation was
// changed since. As every change is on the record, in its own transaction, the length
// of the record tells. It is for one change after the other, and not for several at a time.
type Unchanged struct {
	org    auth.OrgID
	size   int64     // of the organisation's record
	seen   *store.Tx // the transaction that has passed
	passed bool      // the first change is made: what follows belongs to it
	missed bool

	sameTarget bool  // only changes of the same thing count; size is then that of the whole log
	first      Event // the record that has passed
}

// Missed reports whether a change was refused because another was made before.
func (u *Unchanged) Missed() bool { return u.missed }

type unchangedKey struct{}

// Unchanged returns a context whose first change is refused if anything of org is
// changed between now and then.
func (l *Log) Unchanged(ctx context.Context, org auth.OrgID) (context.Context, *Unchanged, error) {
	u := &Unchanged{org: org}
	err := l.db.View(store.ForAll(ctx), func(tx *store.Tx) error {
		err := tx.QueryRowContext(ctx, `SELECT size FROM audit_org WHERE org = $1`, string(org)).Scan(&u.size)
		return store.NoRow(err, nil)
	})
	if err != nil {
		return ctx, nil, errs.Wrap(errs.Unavailable, fmt.Errorf("read length of record: %w", err), "the audit log cannot be read now; try again")
	}
	return context.WithValue(ctx, unchangedKey{}, u), u, nil
}

// TargetUnchanged is Unchanged, but refuses a change only if its own target was changed.
// So a slow change succeeds in a busy organisation too.
func (l *Log) TargetUnchanged(ctx context.Context, org auth.OrgID) (context.Context, *Unchanged, error) {
	size, err := store.Value[int64](store.ForAll(ctx), l.db, `SELECT size FROM audit_head WHERE id = 1`)
	if err != nil {
		return ctx, nil, errs.Wrap(errs.Unavailable, err, "the audit log cannot be read now; try again")
	}
	u := &Unchanged{org: org, size: size, sameTarget: true}
	return context.WithValue(ctx, unchangedKey{}, u), u, nil
}

// ChangedByOthers reports whether another request has changed the target of a change that was made under TargetUnchanged.
func (l *Log) ChangedByOthers(ctx context.Context, u *Unchanged) (bool, error) {
	changed, err := store.Read(store.ForAll(ctx), l.db, func(tx *store.Tx) (bool, error) {
		requests, err := u.requestsFor(ctx, tx, u.first)
		return slices.ContainsFunc(requests, func(id string) bool { return id != u.first.RequestID }), err
	})
	if err != nil {
		return false, errs.Wrap(errs.Unavailable, err, "the audit log cannot be read now; try again")
	}
	return changed, nil
}

// requestsFor returns the requests that have changed the target of e since u began.
func (u *Unchanged) requestsFor(ctx context.Context, tx *store.Tx, e Event) ([]string, error) {
	const q = `SELECT request FROM audit_search WHERE org = $1 AND target = $2 AND seq >= $3 AND action LIKE $4`
	return store.Column[string](ctx, tx, q, string(e.Org), targetTerm(tx, e.Target), u.size, noun(e.Action)+".%")
}

// unchanged makes the check that ctx asks for, if any. The organisation has size records before e.
func unchanged(ctx context.Context, tx *store.Tx, e Event, size int64) error {
	u, _ := ctx.Value(unchangedKey{}).(*Unchanged)
	if u == nil || u.passed || u.org != e.Org || u.seen == tx {
		return nil
	}
	missed := size != u.size
	if u.sameTarget {
		requests, err := u.requestsFor(ctx, tx, e)
		if err != nil {
			return fmt.Errorf("look for other changes: %w", err)
		}
		missed = len(requests) > 0
	}
	u.missed = missed
	if missed {
		return errs.E(errs.Conflict, "something else was changed at the same time; try again")
	}
	u.seen, u.first = tx, e
	tx.OnCommit(func() { u.passed = true })
	return nil
}
