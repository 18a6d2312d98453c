package ledger

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A key identifies a fact within one scope.
type key struct{ name, parent string }

// A writer updates the ledger at one moment.
type writer struct {
	*Service
	tx  *store.Tx
	now time.Time
}

// holding returns the values of the facts that hold according to the ledger.
func (w writer) holding(ctx context.Context, s scope) (map[key]string, error) {
	q := s.where()
	return facts(ctx, w.tx, `SELECT name, parent, value FROM rights_fact WHERE ended_at = 0 AND `+strings.Join(q.Where, " AND "), q.Args...)
}

// sync ends the facts that stopped holding and begins the new ones.
func (w writer) sync(ctx context.Context, scopes ...scope) error {
	const end = `UPDATE rights_fact SET ended_at = $5 WHERE org = $1 AND kind = $2 AND name = $3 AND parent = $4 AND ended_at = 0`
	const begin = `INSERT INTO rights_fact (org, kind, name, parent, began_at, value) VALUES ($1, $2, $3, $4, $5, $6)
		ON CONFLICT (org, kind, name, parent, began_at) DO UPDATE SET ended_at = 0, value = excluded.value`
	done := map[scope]bool{}
	for _, s := range scopes {
		if done[s] {
			continue
		}
		done[s] = true
		was, err := w.holding(ctx, s)
		if err != nil {
			return err
		}
		is, err := w.current(ctx, s)
		if err != nil {
			return err
		}
		for k, old := range was {
			if v, ok := is[k]; ok && v == old {
				delete(is, k)
			} else if _, err := w.tx.ExecContext(ctx, end, s.org, s.kind, k.name, k.parent, w.now.UnixMicro()); err != nil {
				return err
			}
		}
		for k, v := range is {
			if _, err := w.tx.ExecContext(ctx, begin, s.org, s.kind, k.name, k.parent, w.now.UnixMicro(), v); err != nil {
				return err
			}
		}
	}
	return nil
}

// beginDevices is sync for new devices, which have no facts yet.
func (w writer) beginDevices(ctx context.Context, org auth.OrgID, names []records.DeviceName) error {
	for some := range slices.Chunk(names, records.NamesAtOnce) {
		q := iam.Statement{Args: []any{org, deviceFact, w.now.UnixMicro()}}
		begin := `INSERT INTO rights_fact (org, kind, began_at, name, parent, value) SELECT CAST($1 AS TEXT), $2, $3, ` + deviceRows +
			` AND (type, id) IN ` + records.NameList(&q, some) + `
			ON CONFLICT (org, kind, name, parent, began_at) DO UPDATE SET ended_at = 0, value = excluded.value`
		if err := store.Exec(ctx, w.tx, begin, q.Args...); err != nil {
			return err
		}
	}
	return nil
}

// move ends and begins memberships of a group. Unlike sync, it does not read the other members.
func (w writer) move(ctx context.Context, org auth.OrgID, m iam.Moves) error {
	for some := range slices.Chunk(m.Out, records.NamesAtOnce) {
		q := iam.Statement{Args: []any{org, groupFact, m.Group, w.now.UnixMicro()}}
		end := `UPDATE rights_fact SET ended_at = $4 WHERE org = $1 AND kind = $2 AND parent = $3 AND ended_at = 0 AND ` + q.In("name", some)
		if err := store.Exec(ctx, w.tx, end, q.Args...); err != nil {
			return err
		}
	}
	for some := range slices.Chunk(m.In, records.NamesAtOnce) {
		q := iam.Statement{Args: []any{org, groupFact, m.Group, w.now.UnixMicro()}}
		rows := make([]string, len(some))
		for i, name := range some {
			rows[i] = `($1, $2, $3, $4, ` + q.Arg(name) + `, '{}')`
		}
		begin := `INSERT INTO rights_fact (org, kind, parent, began_at, name, value) VALUES ` + strings.Join(rows, ", ") + `
			ON CONFLICT (org, kind, name, parent, began_at) DO UPDATE SET ended_at = 0`
		if err := store.Exec(ctx, w.tx, begin, q.Args...); err != nil {
			return err
		}
	}
	return nil
}

// startFact marks an organisation whose facts have been complete since it began.
const startFact = "start"

// all records an organisation that is new to the ledger. For a known organisation it checks only the holders of
// roles, since only their rights depend on the release.
func (w writer) all(ctx context.Context, org auth.OrgID) error {
	started, err := w.holding(ctx, scope{org: org, kind: startFact})
	if err != nil {
		return err
	}
	scopes := []scope{{org: org, kind: applicationFact}, {org: org, kind: serviceFact}, {org: org, kind: personFact}}
	if len(started) == 0 {
		if _, err := w.tx.ExecContext(ctx, `DELETE FROM rights_fact WHERE org = $1`, org); err != nil {
			return err
		}
		// There may be a million devices, so the database copies them itself.
		for kind, rows := range map[string]string{deviceFact: deviceRows, groupFact: groupRows, startFact: `'', '', '' FROM org WHERE id = $1`} {
			q := `INSERT INTO rights_fact (org, kind, began_at, name, parent, value) SELECT CAST($1 AS TEXT), $2, $3, ` + rows
			if _, err := w.tx.ExecContext(ctx, q, org, kind, w.now.UnixMicro()); err != nil {
				return err
			}
		}
		scopes = append(scopes, scope{org: org, kind: orgFact}, scope{org: org, kind: lockFact}, scope{org: org, kind: userFact})
	}
	return w.sync(ctx, scopes...)
}
