package audit

import (
	"context"
	"fmt"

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

// unchanged checks that org's record had size records before what tx appends, if ctx
// asks for it.
func unchanged(ctx context.Context, tx *store.Tx, org auth.OrgID, size int64) error {
	u, _ := ctx.Value(unchangedKey{}).(*Unchanged)
	if u == nil || u.passed || u.org != org || u.seen == tx {
		return nil
	}
	if u.missed = size != u.size; u.missed {
		return errs.E(errs.Conflict, "something else was changed at the same time; try again")
	}
	u.seen = tx
	tx.OnCommit(func() { u.passed = true })
	return nil
}
