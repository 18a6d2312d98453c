package audit

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// After returns up to limit records behind the number seq, the oldest first. Those
// whose texts were removed are left out. -1 is before the first.
func (l *Log) After(ctx context.Context, seq int64, limit int) ([]Record, error) {
	var list []Record
	err := l.db.View(store.ForAll(ctx), func(tx *store.Tx) error {
		list = nil
		const q = `SELECT seq, record FROM audit_event WHERE seq > $1 ORDER BY seq LIMIT $2`
		return store.Each(ctx, tx, func(rows *sql.Rows) error {
			var n int64
			var text []byte
			err := rows.Scan(&n, &text)
			if err != nil {
				return err
			}
			if text, err = openText(ctx, tx, n, text); err != nil {
				return err
			}
			r, err := parseRecord(text, n)
			if err != nil {
				return err
			}
			list = append(list, r)
			return nil
		}, q, seq, limit)
	})
	if err != nil {
		return nil, fmt.Errorf("follow audit record: %w", err)
	}
	return list, nil
}

// Adopt puts a record of another process at the end of this one, in the caller's
// transaction. It says which one it was there, and when.
func Adopt(ctx context.Context, tx *store.Tx, from string, r Record) error {
	kind, rest, _ := strings.Cut(r.Actor, ":")
	org, id, ok := strings.Cut(rest, ":")
	k := slices.Index(actors(), kind)
	if !ok || k < 0 {
		return errs.E(errs.Invalid, "record %d of the %s does not say who acted", r.Seq, from)
	}
	detail := maps.Clone(r.Detail)
	if detail == nil {
		detail = map[string]any{}
	}
	detail["recorded"] = map[string]any{"by": from, "seq": r.Seq, "time": r.Time}
	return Append(ctx, tx, Event{
		Org: r.Org, Actor: auth.Principal{Org: auth.OrgID(org), Kind: auth.Kind(k), ID: id}, Action: r.Action, Target: r.Target,
		Detail: detail, Address: r.Address, RequestID: r.RequestID,
	})
}

// actors returns the names of the kinds of principals, each in its place.
func actors() []string {
	var names []string
	for k := auth.AnyKind; k.String() != "unknown"; k++ {
		names = append(names, k.String())
	}
	return names
}
