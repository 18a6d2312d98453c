package alarm

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// rowsAtOnce is the number of rows at which a statement is quickest.
const rowsAtOnce = 50

// placeholders adds values to a statement, and returns their placeholders with commas between.
func placeholders[T any](q *iam.Statement, values ...T) string {
	all := make([]string, len(values))
	for i, v := range values {
		all[i] = q.Arg(v)
	}
	return strings.Join(all, ", ")
}

// A storedState sums up what is stored for one rule and source.
type storedState struct {
	firingSince  int64 // in microseconds; 0 if no alarm stands
	heard        int64 // in microseconds, at the last transition
	checkpointed bool  // alarm_pending has a row
	pendingSince int64 // 0 if that row no longer counts
}

func (l *loader) readStates(ctx context.Context, r *running, sources []string) (map[string]storedState, error) {
	states := map[string]storedState{}
	for some := range slices.Chunk(sources, rowsAtOnce) {
		q := iam.Statement{Args: []any{l.b.org, r.Name, r.version().UnixMicro(), l.b.coverage.since, r.Part}}
		where := ` WHERE org = $1 AND rule = $2 AND part = $5 AND ` + q.In("source", some)
		query := `SELECT source, MAX(CASE cleared_at WHEN 0 THEN raised_at ELSE 0 END), MAX(reading_at), FALSE, 0 FROM alarm` + where + ` GROUP BY source
			UNION ALL SELECT source, 0, 0, TRUE, CASE WHEN version = $3 AND epoch_ms = $4 THEN since_ms ELSE 0 END FROM alarm_pending` + where
		merge := func(rows *sql.Rows) error {
			var source string
			var row storedState
			if err := rows.Scan(&source, &row.firingSince, &row.heard, &row.checkpointed, &row.pendingSince); err != nil {
				return err
			}
			x := states[source]
			if row.checkpointed {
				x.checkpointed, x.pendingSince = true, row.pendingSince
			} else {
				x.firingSince, x.heard = row.firingSince, row.heard
			}
			states[source] = x
			return nil
		}
		if err := l.s.DB.View(ctx, func(tx *store.Tx) error { return store.Each(ctx, tx, merge, query, q.Args...) }); err != nil {
			return nil, err
		}
	}
	return states, nil
}

// firingAfter selects a page of the sources with a standing alarm of one part of a rule.
const firingAfter = `SELECT source FROM alarm WHERE org = $1 AND rule = $2 AND cleared_at = 0 AND source > $3 AND part = $5 ORDER BY source LIMIT $4`

// eachFiring calls fn with the sources that have a standing alarm of a rule, a batch at a time. The rule's other parts do not count.
func (s *Service) eachFiring(ctx context.Context, org auth.OrgID, r *Rule, fn func([]string) error) error {
	return s.eachPage(fn, func(after string) ([]string, error) {
		return store.Column[string](ctx, s.DB, firingAfter, org, r.Name, after, s.batch, r.Part)
	})
}

// eachPage calls fn with the sorted sources that read returns, a batch at a time.
func (s *Service) eachPage(fn func([]string) error, read func(after string) ([]string, error)) error {
	for after := ""; ; {
		sources, err := read(after)
		if err != nil || len(sources) == 0 {
			return err
		}
		after = sources[len(sources)-1]
		if err := fn(sources); err != nil || len(sources) < s.batch {
			return err
		}
	}
}
