// Package dump turns the rows of the state into records and back, in a form that
// is the same for SQLite and PostgreSQL.
//
// It reads the tables from the migrations, so a new table is included without a
// change here. A table with a column org belongs to organisations.
package dump

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Schema is the tables of one version, each after those it refers to.
type Schema []*table

type table struct {
	name           string
	columns, types []string
	key, parents   []string
	optionalOrg    bool
	alwaysOfOrg    bool // each row refers to an organisation that exists, directly or through its parents
	inSQLite       bool // see ForSQLite
}

// ReadSchema describes the tables of a SQLite database.
func ReadSchema(ctx context.Context, db store.DB) (s Schema, err error) {
	err = db.View(ctx, func(tx *store.Tx) error {
		var failed error
		list := func(query string, args ...any) []string {
			all, err := store.Column[string](ctx, tx, query, args...)
			if err != nil {
				failed = err
			}
			return all
		}
		seen := map[string]bool{}
		var visit func(names []string)
		visit = func(names []string) {
			for _, name := range names {
				if seen[name] {
					continue
				}
				seen[name] = true
				t := &table{name: name, columns: list(`SELECT name FROM pragma_table_info($1) ORDER BY cid`, name),
					types:       list(`SELECT type FROM pragma_table_info($1) ORDER BY cid`, name),
					key:         list(`SELECT name FROM pragma_table_info($1) WHERE pk > 0 ORDER BY pk`, name),
					parents:     list(`SELECT "table" FROM pragma_foreign_key_list($1)`, name),
					optionalOrg: list(`SELECT name FROM pragma_table_info($1) WHERE name = 'org' AND "notnull" = 0`, name) != nil}
				visit(t.parents)
				isOrgParent := func(p *table) bool { return p.alwaysOfOrg && slices.Contains(t.parents, p.name) }
				t.alwaysOfOrg = name == "org" || !t.optionalOrg && slices.ContainsFunc(s, isOrgParent)
				s = append(s, t)
			}
		}
		visit(list(`SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite%' AND name NOT LIKE 'goose%' ORDER BY name`))
		return failed
	})
	return s, err
}

// Without returns the schema less some tables.
func (s Schema) Without(names ...string) Schema {
	return slices.DeleteFunc(slices.Clone(s), func(t *table) bool { return slices.Contains(names, t.name) })
}

// where selects the rows of an organisation, $1, or those of the installation.
// It is "" if the table has none.
func (t *table) where(ofOrg bool) string {
	org, rest := "org = $1", ""
	switch {
	case t.name == "org":
		org = "id = $1"
	case t.name == "data_key":
		org, rest = "name = 'org:' || $1", "name NOT LIKE 'org:%'"
	// The audit record and the ledger of certificates outlive an organisation.
	case !slices.Contains(t.columns, "org") || strings.HasPrefix(t.name, "audit_") || t.name == "ca_certificate" || t.name == "installation":
		org, rest = "", "TRUE"
	case !t.alwaysOfOrg:
		rest = "org IS NULL OR org NOT IN (SELECT id FROM org)"
	}
	if ofOrg {
		return org
	}
	return rest
}

func quoted(names []string) string { return `"` + strings.Join(names, `", "`) + `"` }

// Rows returns the rows of an organisation or, with "", of the installation. A
// record's key is its table.
func (s Schema) Rows(ctx context.Context, tx *store.Tx, org string) func(add func(key, value []byte) error) error {
	return func(add func(key, value []byte) error) error {
		for _, t := range s {
			if err := t.read(ctx, tx, org, add); err != nil {
				return fmt.Errorf("table %s: %w", t.name, err)
			}
		}
		return nil
	}
}

func (t *table) read(ctx context.Context, tx *store.Tx, org string, add func(key, value []byte) error) error {
	where, args := t.where(org != ""), []any{org}
	if where == "" {
		return nil
	}
	if org == "" {
		args = nil
	}
	from := ` FROM ` + t.name + ` WHERE ` + where + ` ORDER BY ` + quoted(t.key)
	if t.inSQLite {
		return t.readEncoded(ctx, tx, from, args, add)
	}
	rows, err := tx.QueryContext(ctx, `SELECT `+quoted(t.columns)+from, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	values, into := make([]any, len(t.columns)), make([]any, len(t.columns))
	for i := range values {
		into[i] = &values[i]
	}
	key, row := []byte(t.name), []byte(nil)
	for rows.Next() && err == nil {
		if err = rows.Scan(into...); err == nil {
			row, err = appendRow(row[:0], values)
		}
		if err == nil {
			err = add(key, row)
		}
	}
	if err != nil {
		return err
	}
	return rows.Err()
}

// Inserter returns a function that inserts records. It replaces the two kinds of
// row that can exist already: the head of the audit record, and an organisation.
func (s Schema) Inserter(ctx context.Context, tx *store.Tx) func(key, value []byte) error {
	return s.inserter(ctx, tx, false)
}

// inserter is Inserter. With replace, it replaces existing rows too, wherever their key shows that they are the same organisation's.
func (s Schema) inserter(ctx context.Context, tx *store.Tx, replace bool) func(key, value []byte) error {
	ctx = context.WithoutCancel(ctx) // tx ends with it anyway, and watching it takes a goroutine for each statement
	var t *table
	var insert string
	return func(key, value []byte) error {
		if t == nil || t.name != string(key) {
			i := slices.IndexFunc(s, func(t *table) bool { return t.name == string(key) })
			if i < 0 {
				return fmt.Errorf("unknown table %.60q", key)
			}
			t, insert = s[i], s[i].insert(replace && slices.Contains(s[i].key, "org"))
		}
		values, err := parseRow(value, t.types)
		if i := slices.Index(t.columns, "person"); err == nil && i >= 0 && values[i] != nil && t.where(true) != "" && t.needsPerson() {
			if found, err := store.Column[int64](ctx, tx, `SELECT 1 FROM person WHERE id = $1`, values[i]); len(found) == 0 {
				return err // the person has been deleted since
			}
		}
		if err == nil {
			_, err = tx.ExecContext(ctx, insert, values...)
		}
		if err != nil {
			return fmt.Errorf("insert into %s: %w", t.name, err)
		}
		return nil
	}
}

// needsPerson reports whether a row cannot exist without the person that it names. A letter
// can: an invitation goes to somebody who has no account yet.
func (t *table) needsPerson() bool {
	return slices.Contains(t.parents, "person") || slices.Contains(t.parents, "member")
}

// orgState is the columns of an existing organisation that a restore leaves alone, because they are the operator's decisions.
var orgState = []string{"disabled", "deleting", "restoring"}

func (t *table) insert(replace bool) string {
	var numbers, set []string
	for i, c := range t.columns {
		numbers = append(numbers, fmt.Sprint("$", i+1))
		if slices.Contains(t.key, c) || t.name == "org" && slices.Contains(orgState, c) {
			continue
		}
		set = append(set, fmt.Sprintf(`%q = excluded.%q`, c, c))
	}
	q := `INSERT INTO ` + t.name + ` (` + quoted(t.columns) + `) VALUES (` + strings.Join(numbers, ", ") + `)`
	if !replace && t.name != "org" && t.name != "audit_head" {
		return q
	}
	q += ` ON CONFLICT (` + quoted(t.key) + `) DO `
	if len(set) == 0 {
		return q + `NOTHING`
	}
	return q + `UPDATE SET ` + strings.Join(set, ", ")
}

// Empty deletes the rows of an organisation, except the organisation itself.
func (s Schema) Empty(ctx context.Context, tx *store.Tx, org string) error {
	for _, t := range slices.Backward(s.Without("org")) {
		if where := t.where(true); where != "" {
			if _, err := tx.ExecContext(ctx, `DELETE FROM `+t.name+` WHERE `+where, org); err != nil {
				return fmt.Errorf("empty %s: %w", t.name, err)
			}
		}
	}
	return nil
}

// Count returns the number of rows in each table that has any.
func (s Schema) Count(ctx context.Context, tx *store.Tx) (map[string]int64, error) {
	all := map[string]int64{}
	for _, t := range s {
		n, err := store.Column[int64](ctx, tx, `SELECT COUNT(*) FROM `+t.name)
		if err != nil {
			return nil, err
		}
		if n[0] > 0 {
			all[t.name] = n[0]
		}
	}
	return all, nil
}
