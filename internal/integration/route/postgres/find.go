package postgres

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// findTimeout bounds a search for ids, which reads the whole table if that has no index on its time or its ids.
const findTimeout = "20s"

// Find is part of destination.Table.
func (w *writer) Find(ctx context.Context, ids []string, since time.Time) (map[string]bool, error) {
	found, err := w.find(ctx, ids, since)
	if state := sqlState(err); state == insufficientPrivilege || state == queryCanceled {
		return nil, destination.ErrCannotFind
	}
	if err != nil {
		return nil, w.explain(err)
	}
	if found == nil {
		return nil, destination.ErrCannotFind
	}
	return found, nil
}

// find returns nil if the table does not show its ids.
func (w *writer) find(ctx context.Context, ids []string, since time.Time) (map[string]bool, error) {
	values, cast := w.storedIDs(ids)
	if values == nil {
		return nil, nil //nolint:nilnil // see above
	}
	recent := "TRUE"
	if t := w.types["time"]; !since.IsZero() && (t.name == "timestamptz" || t.name == "timestamp") {
		// The column may round to seconds.
		recent = fmt.Sprintf(`"time" >= '%s'`, since.Add(-time.Second).UTC().Format(time.RFC3339))
	}
	search := fmt.Sprintf(`SELECT n FROM unnest($1::text[]) WITH ORDINALITY AS sought (id, n)
		WHERE sought.id::%s IN (SELECT stored.id FROM %s AS stored WHERE %s)`, cast, w.table, recent)

	var batch pgconn.Batch // it is one transaction
	batch.ExecParams(`SELECT row_security_active($1::text), set_config('statement_timeout', $2, true)`, texts(w.table, findTimeout), nil, nil, nil)
	batch.ExecParams(search, texts(textArray(values)), nil, nil, nil)
	results, err := w.conn.ExecBatch(ctx, &batch).ReadAll()
	if err != nil {
		return nil, err
	}
	if len(results) != 2 || len(results[0].Rows) != 1 || len(results[0].Rows[0]) != 2 {
		return nil, errUnexpectedAnswer
	}
	if string(results[0].Rows[0][0]) == "t" { // a policy may hide rows that are there
		return nil, nil //nolint:nilnil // see above
	}
	found := map[string]bool{}
	for _, row := range results[1].Rows {
		if len(row) != 1 {
			return nil, errUnexpectedAnswer
		}
		n, err := strconv.Atoi(string(row[0]))
		if err != nil || n < 1 || n > len(ids) {
			return nil, errUnexpectedAnswer
		}
		found[ids[n-1]] = true
	}
	return found, nil
}

// storedIDs returns the value of the column id in the first row of each message, and its type. It returns nil if there is no such column.
func (w *writer) storedIDs(ids []string) (values []string, cast string) {
	i := slices.IndexFunc(w.encoder.columns, func(c column) bool { return c.name == "id" })
	if i < 0 || len(w.config.Columns) > 0 {
		return nil, ""
	}
	switch t := w.types["id"]; {
	case t.name == "uuid", t.name == "bytea":
		cast = t.name
	case t.isText:
		cast = "text"
	default:
		return nil, ""
	}
	values = make([]string, len(ids))
	for n, id := range ids {
		values[n] = string(w.encoder.columns[i].value([]byte{}, &row{Message: &destination.Message{ID: id}}))
	}
	return values, cast
}

var arrayEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// textArray returns the literal of an array.
func textArray(values []string) string {
	quoted := make([]string, len(values))
	for i, value := range values {
		quoted[i] = `"` + arrayEscapes.Replace(value) + `"`
	}
	return "{" + strings.Join(quoted, ",") + "}"
}
