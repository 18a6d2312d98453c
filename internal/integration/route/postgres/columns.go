package postgres

import (
	"regexp"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

const maxColumns = 100

var (
	columnName = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,62}$`)
	// columnType matches all types that may become a part of CREATE TABLE.
	columnType = regexp.MustCompile(`(?i)^(smallint|integer|int|bigint|real|float|double precision|numeric|decimal|boolean|text|` +
		`char|character|varchar|character varying|date|time|timestamp|timestamptz|json|jsonb|uuid)` +
		`( ?\(\d{1,5}(, ?\d{1,3})?\))?( with(out)? time zone)?$`)
)

func checkColumns(columns []destination.Column) error {
	if len(columns) > maxColumns {
		return errs.E(errs.Invalid, "a table may have %d columns", maxColumns)
	}
	for i, c := range columns {
		repeated := slices.ContainsFunc(columns[:i], func(earlier destination.Column) bool { return earlier.Name == c.Name })
		if !columnName.MatchString(c.Name) || repeated {
			return errs.E(errs.Invalid, "column %.70q needs a name of its own, of at most %d letters, digits and _, with no digit first", c.Name, maxName)
		}
		if !columnType.MatchString(c.Type) {
			return errs.E(errs.Invalid, "column %s cannot have the type %.50q; use one such as INTEGER, REAL, VARCHAR(36), TIMESTAMP or JSONB", c.Name, c.Type)
		}
	}
	return nil
}

// layout returns the columns that the user has named, or else those of the route's layout.
func (w *writer) layout() *layout {
	if len(w.config.Columns) == 0 {
		return layoutOf(w.config.Options)
	}
	l := &layout{name: "of the destination"}
	for i, c := range w.config.Columns {
		definition := c.Type
		if !c.Nullable {
			definition += " NOT NULL"
		}
		value := func(b []byte, r *row) []byte {
			if r.Row[i] == nil {
				return nil
			}
			return append(b, r.Row[i]...)
		}
		l.columns = append(l.columns, column{c.Name, definition, value})
		l.required = append(l.required, c.Name)
	}
	return l
}
