package postgres

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// probe implements destination.Kind.Probe.
func probe(ctx context.Context, c destination.Config) (_ string, err error) {
	w := &writer{config: c, dialer: destination.NewDialer(c)}
	defer w.Close()
	defer func() { err = w.explain(err) }()
	w.table, w.positions = tableNames(c.Options)
	if w.conn, err = w.connect(ctx); err != nil {
		return "", err
	}
	if _, err := w.checkWritable(ctx, w.positions); err != nil {
		return "", err
	}
	exists, err := w.checkWritable(ctx, w.table)
	if err != nil {
		return "", err
	}
	if !exists {
		return "The connection works. The route will create the table " + w.table + ".", nil
	}
	types, err := w.readTypes(ctx)
	if err != nil {
		return "", err
	}
	if err := w.useColumns(types); err != nil {
		return "", err
	}
	findings, err := w.findings(ctx)
	if err != nil {
		return "", err
	}
	works := "The connection works, and the route may write to the table " + w.table + "."
	return strings.Join(append([]string{works}, findings...), " "), nil
}

// checkWritable returns an error unless the user may insert into a table or, if that is missing, create it.
func (w *writer) checkWritable(ctx context.Context, table string) (exists bool, _ error) {
	rows, err := w.query(ctx, `SELECT has_any_column_privilege(to_regclass($1), 'INSERT'),
		has_schema_privilege(CASE WHEN cardinality(parse_ident($1)) = 2 THEN (parse_ident($1))[1] ELSE current_schema() END, 'CREATE')`, table)
	if err != nil {
		return false, err
	}
	if len(rows) != 1 || len(rows[0]) != 2 {
		return false, errUnexpectedAnswer
	}
	inserts, creates := rows[0][0], rows[0][1]
	if string(inserts) == "f" {
		return true, errs.E(errs.Unavailable, "the user may not write to the table %s; grant it INSERT", table)
	}
	if inserts == nil && string(creates) != "t" {
		return false, errs.E(errs.Unavailable, "the table %s is missing, and the user may not create it; grant it CREATE on the schema", table)
	}
	return inserts != nil, nil
}
