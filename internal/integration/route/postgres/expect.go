package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// This file compares the database with the parts that the route has used before.

// Expect is part of destination.Table.
func (w *writer) Expect(e destination.Expectation) { w.expected = e }

// Usage is part of destination.Table.
func (w *writer) Usage() destination.Usage {
	usage := destination.Usage{Object: w.object, Columns: map[string]destination.ColumnType{}}
	for _, c := range w.layout().columns {
		t, ok := w.types[c.name]
		if !ok {
			usage.Unstored = append(usage.Unstored, c.name)
			continue
		}
		usage.Columns[c.name] = destination.ColumnType{Name: t.name, Modifier: t.modifier}
	}
	return usage
}

// A comparison collects the losses that the route's owner has not accepted.
type comparison struct {
	destination.Change
	accepted []string
}

func (c *comparison) add(part, format string, arguments ...any) {
	if slices.Contains(c.accepted, part) {
		return
	}
	c.Parts = append(c.Parts, part)
	c.Reasons = append(c.Reasons, fmt.Sprintf(format, arguments...))
}

// checkExpected fails with a destination.Change that names all missing parts, so that the owner decides only once.
func (w *writer) checkExpected(ctx context.Context, found schema) error {
	c := comparison{accepted: w.expected.Accepted}
	if err := w.compareTable(ctx, &c, found); err != nil {
		return err
	}
	if err := w.comparePosition(ctx, &c, found); err != nil {
		return err
	}
	if len(c.Parts) == 0 {
		return nil
	}
	return errs.Wrap(errs.Conflict, &c.Change, c.Error())
}

func (w *writer) compareTable(ctx context.Context, c *comparison, found schema) (err error) {
	if earlier := w.expected.Earlier; earlier != nil && found.object != "" && earlier.Object == found.object {
		w.expected.Usage = earlier
	}
	if w.expected.Usage == nil {
		return nil
	}
	if found.object != "" {
		w.compareColumns(c, found.types)
		return nil
	}
	c.NewName, err = w.findRenamed(ctx)
	if err != nil {
		return err
	}
	if c.NewName == "" {
		c.add(destination.TablePart, "the table %s is gone", w.table)
		return nil
	}
	c.add(destination.TablePart, "the table %s is now %s", w.table, c.NewName)
	return nil
}

func (w *writer) compareColumns(c *comparison, present map[string]baseType) {
	l := w.layout()
	for _, column := range l.columns {
		before, used := w.expected.Usage.Columns[column.name]
		if !used {
			continue
		}
		now, ok := present[column.name]
		if !ok {
			c.add("column "+column.name, "the table %s no longer has a column %s that the route can fill", w.table, column.name)
			c.Essential = c.Essential || slices.Contains(l.required, column.name)
			continue
		}
		fit := w.fitOf(column.name, now)
		if fit == takesAll || now.isAtLeast(before) {
			continue
		}
		c.add("column "+column.name+" "+now.text, "the column %s now has the type %s, which %s", column.name, w.config.Quote(now.text), fit)
		c.Essential = c.Essential || fit == takesNone
	}
}

// isAtLeast reports whether a type equals an earlier one, or differs only by a greater length or precision.
func (t baseType) isAtLeast(before destination.ColumnType) bool {
	if t.name != before.Name {
		return false
	}
	if t.name == "numeric" || before.Modifier < 0 { // a numeric's modifier has two numbers, and -1 means no limit
		return t.modifier == before.Modifier
	}
	return t.modifier >= before.Modifier
}

// findRenamed returns the present name of the table that the route has used, or "" if it is gone.
// Another server may have given the same OID to any table, so the table must also have the columns.
func (w *writer) findRenamed(ctx context.Context) (string, error) {
	const q = `SELECT CASE WHEN n.nspname = current_schema() AND cardinality(parse_ident($3)) = 1 THEN '' ELSE n.nspname || '.' END || c.relname
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE c.oid = NULLIF($1, '')::oid AND c.relkind IN ('r', 'p', 'v', 'f')
		AND $2::name[] <@ ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid)`
	used := w.expected.Usage
	rows, err := w.query(ctx, q, used.Object, textArray(slices.Collect(maps.Keys(used.Columns))), w.table)
	if err != nil {
		return "", err
	}
	if len(rows) != 1 || len(rows[0]) != 1 || !tableName.Match(rows[0][0]) {
		return "", nil
	}
	return string(rows[0][0]), nil
}

func (w *writer) comparePosition(ctx context.Context, c *comparison, found schema) error {
	if !w.expected.Position {
		return nil
	}
	if !found.hasPositions {
		c.add(destination.PositionPart, "the table %s, which held the route's position, is gone", w.positions)
		return nil
	}
	rows, err := w.query(ctx, "SELECT 1 FROM "+w.positions+" WHERE route = $1", w.config.Writer())
	if err != nil {
		return err
	}
	if len(rows) == 0 {
		c.add(destination.PositionPart, "the route's position is gone from the table %s", w.positions)
	}
	return nil
}
