package audit

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Walk calls visit with the records of a scope in the interval [from, until), oldest first.
// They come from the search index and have no Detail; Get returns it. visit runs outside
// any transaction.
func (l *Log) Walk(ctx context.Context, s Scope, from, until time.Time, visit func(*Record) error) error {
	const size = 5000
	q, args := `SELECT at, seq, org, actor, action, target, address FROM audit_search WHERE (at, seq) > ($1, $2)`, []any{from.UnixMicro(), -1}
	if !s.All {
		q, args = q+` AND org = $3`, append(args, string(s.Org))
	}
	if s.Operation {
		q += ` AND ` + operationWhere
	}
	q += ` ORDER BY at, seq LIMIT ` + strconv.Itoa(size)
	for page := []Record{}; ; {
		err := l.db.View(scoped(ctx, s), func(tx *store.Tx) error {
			page = page[:0]
			var r Record
			var at int64
			err := store.Each(ctx, tx, func(rows *sql.Rows) error {
				err := rows.Scan(&at, &r.Seq, (*string)(&r.Org), &r.Actor, &r.Action, &r.Target, &r.Address)
				r.Time = store.FromMicros(at)
				page = append(page, r)
				return err
			}, q, args...)
			if err != nil {
				return err
			}
			return restoreTargets(ctx, tx, page)
		})
		if err != nil {
			return fmt.Errorf("read audit record: %w", err)
		}
		for i := range page {
			if !page[i].Time.Before(until) {
				return nil
			}
			if err := visit(&page[i]); err != nil {
				return err
			}
		}
		if len(page) < size {
			return nil
		}
		args[0], args[1] = page[size-1].Time.UnixMicro(), page[size-1].Seq
	}
}

// Get returns the whole of a record that Walk found.
func (l *Log) Get(ctx context.Context, r *Record) (whole Record, err error) {
	err = l.db.View(scoped(ctx, Scope{Org: r.Org}), func(tx *store.Tx) error {
		all, err := readRecords(ctx, tx, []int64{r.Seq})
		if err == nil {
			whole = all[0]
		}
		return err
	})
	return whole, err
}

// PrunedBefore returns the time of an organisation's oldest record if retention has removed
// earlier ones, and else the zero time.
func (l *Log) PrunedBefore(ctx context.Context, org auth.OrgID) (time.Time, error) {
	const q = `SELECT (SELECT (SELECT MIN(at) FROM audit_search WHERE org = $1) FROM audit_org WHERE org = $1 AND kept > 0)`
	at, err := store.Value[sql.NullInt64](scoped(ctx, Scope{Org: org}), l.db, q, string(org))
	if !at.Valid {
		return time.Time{}, err
	}
	return store.FromMicros(at.Int64), err
}
