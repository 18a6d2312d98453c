package decision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// Repeat changes restored rows as the entries say, and returns how many it has changed. It records nothing.
// An entry of a table that has no rule any more is left out.
func (all Rules) Repeat(ctx context.Context, tx *store.Tx, entries []Entry) (changed int, err error) {
	byTable := map[string][]Entry{}
	for _, e := range entries {
		byTable[e.Table] = append(byTable[e.Table], e)
	}
	err = Unrecorded(ctx, tx, func() error {
		for _, r := range all {
			for _, e := range byTable[r.Table] {
				did, err := r.repeat(ctx, tx, e)
				if err != nil {
					return fmt.Errorf("repeat a decision about %s: %w", r.Table, err)
				}
				if did {
					changed++
				}
			}
		}
		return nil
	})
	return changed, err
}

// Undone describes, by organisation, the deletions of data among the entries. A restore is the way to undo an accidental one, so it
// brings that data back, and must say so. Call it before Repeat.
func (all Rules) Undone(ctx context.Context, tx *store.Tx, entries []Entry) (map[string][]string, error) {
	undone := map[string][]string{}
	for _, r := range all {
		if r.Undone == nil {
			continue
		}
		for _, e := range entries {
			if e.Table != r.Table {
				continue
			}
			c, err := r.changeOf(ctx, tx, e)
			if err != nil {
				return nil, err
			}
			if text := r.Undone(*c); text != "" {
				undone[e.Org] = append(undone[e.Org], text)
			}
		}
	}
	for _, texts := range undone {
		slices.Sort(texts)
	}
	return undone, nil
}

func (r Rule) changeOf(ctx context.Context, tx *store.Tx, e Entry) (c *Change, err error) {
	c = &Change{Org: e.Org, Deleted: e.Deleted}
	if c.Later, err = decodeRow(e.Row); err != nil {
		return nil, err
	}
	c.Restored, err = r.find(ctx, tx, e.Org, c.Later)
	return c, err
}

func (r Rule) repeat(ctx context.Context, tx *store.Tx, e Entry) (changed bool, err error) {
	c, err := r.changeOf(ctx, tx, e)
	if err != nil {
		return false, err
	}
	if r.Before != nil {
		err := r.Before(ctx, tx, c)
		if errors.Is(err, SkipRow) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	switch {
	case c.Restored == nil && r.Add && !c.Deleted:
		return r.insert(ctx, tx, c)
	case c.Restored == nil:
		return false, nil
	case c.Deleted && r.Deleted == Delete:
		row := within(e.Org).having(r.Key, c.Restored, r.Key)
		return true, store.Exec(ctx, tx, `DELETE FROM `+r.Table+row.where(), row.args...)
	}
	return r.update(ctx, tx, c)
}

// insert adds a row, unless it lacks a parent. Such a parent was made after the backup.
func (r Rule) insert(ctx context.Context, tx *store.Tx, c *Change) (bool, error) {
	for _, p := range r.Parents {
		if found, err := p.has(ctx, tx, c.Org, c.Later); err != nil || !found {
			return false, err
		}
	}
	if c.Org != "" {
		c.Later["org"] = c.Org
	}
	var columns, placeholders []string
	args := &condition{}
	for _, column := range append(r.Columns(), "org") {
		if value, recorded := c.Later[column]; recorded && !slices.Contains(columns, column) {
			columns, placeholders = append(columns, column), append(placeholders, args.arg(value))
		}
	}
	q := `INSERT INTO ` + r.Table + ` (` + quoted(columns) + `) VALUES (` + strings.Join(placeholders, ", ") + `) ON CONFLICT DO NOTHING`
	n, err := store.Affected(ctx, tx, q, args.args...)
	return n > 0, err
}

func (r Rule) update(ctx context.Context, tx *store.Tx, c *Change) (bool, error) {
	var columns []string
	var values []any
	for column := range strings.FieldsSeq(r.Follow) {
		if value, recorded := c.Later[column]; recorded && !c.Later.agrees(c.Restored, column) {
			columns, values = append(columns, column), append(values, value)
		}
	}
	for column := range strings.FieldsSeq(r.Longest) {
		later, restored := c.Later.Number(column), c.Restored.Number(column)
		if c.Later[column] != nil && restored != 0 && (later == 0 || later > restored) {
			columns, values = append(columns, column), append(values, c.Later[column])
		}
	}
	restricting, restricted := r.restrictions()
	for i, column := range restricting {
		wanted := c.Later.Text(column) == restricted[i] || i == 0 && r.returns(c)
		if wanted && c.Restored.Text(column) != restricted[i] {
			columns, values = append(columns, column), append(values, restricted[i])
		}
	}
	if len(columns) == 0 {
		return false, nil
	}
	return true, r.set(ctx, tx, c.Org, c.Restored, columns, values)
}

// FollowCurrent copies the columns of Follow of one of the server's rows from a running server to restored data.
// It is for a row that is restored with an organisation, but whose entries are not the organisation's.
func (all Rules) FollowCurrent(ctx context.Context, current, restored *store.Tx, table string, key Row) error {
	for _, r := range all {
		if r.Table != table {
			continue
		}
		row, err := r.find(ctx, current, "", key)
		if err != nil || row == nil {
			return err
		}
		c := &Change{Later: row}
		if c.Restored, err = r.find(ctx, restored, "", key); err != nil {
			return err
		}
		if r.Before != nil {
			if err := r.Before(ctx, restored, c); err != nil {
				return err
			}
		}
		columns := strings.Fields(r.Follow)
		return Unrecorded(ctx, restored, func() error { return r.set(ctx, restored, "", key, columns, row.values(columns)) })
	}
	return nil
}

// returns reports whether the restored row is one that was deleted, and comes back disabled. If a later row has taken its key,
// it gets that row's credentials. So enabling it never revives a secret that was replaced by deleting and creating.
func (r Rule) returns(c *Change) bool {
	return r.Deleted == Disable && (c.Deleted || r.replaced(c.Restored, c.Later))
}

func (r Rule) replaced(restored, later Row) bool {
	return r.Identity != "" && !later.agrees(restored, r.Identity)
}

// A Return is a client, or a destination of data, that was deleted and that a restore has brought back disabled.
type Return struct {
	Org, Noun, Name string
	// Replaced is set if it was changed, or its name was used again. Enabling it is then more than undoing a deletion.
	Replaced bool

	rule Rule
	row  Row
}

// Kind names the kind of x for people.
func (x Return) Kind() string {
	if x.Replaced {
		return "replaced " + x.Noun
	}
	return x.Noun
}

// Returned lists those of an organisation, or with "" of all. It leaves out those that somebody had disabled before deleting them.
func (all Rules) Returned(ctx context.Context, tx *store.Tx, org string) ([]Return, error) {
	var found []Return
	for _, r := range all {
		if r.Deleted != Disable {
			continue
		}
		of := within(org)
		of.terms = append(of.terms, "subject = "+of.arg(r.Table))
		entries, err := ofOrgs.read(ctx, tx, strings.Join(of.terms, " AND ")+` ORDER BY org, name`, of.args...)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			row, err := r.returnedRow(ctx, tx, e)
			if err != nil {
				return nil, err
			}
			if row != nil {
				name, err := r.nameOf(ctx, tx, e.Org, row)
				if err != nil {
					return nil, err
				}
				later, err := decodeRow(e.Row)
				if err != nil {
					return nil, err
				}
				found = append(found, Return{Org: e.Org, Noun: r.Noun, Name: name, Replaced: r.replaced(row, later), rule: r, row: row})
			}
		}
	}
	return found, nil
}

// returnedRow returns the row of an entry if that is a Return, or else nil.
func (r Rule) returnedRow(ctx context.Context, tx *store.Tx, e Entry) (Row, error) {
	later, err := decodeRow(e.Row)
	if err != nil {
		return nil, err
	}
	columns, restricted := r.restrictions()
	if later.Text(columns[0]) == restricted[0] {
		return nil, nil
	}
	row, err := r.find(ctx, tx, e.Org, later)
	if err != nil || row == nil {
		return nil, err
	}
	if row.Text(columns[0]) != restricted[0] || !r.returns(&Change{Deleted: e.Deleted, Restored: row, Later: later}) {
		return nil, nil
	}
	return row, nil
}

func (r Rule) nameOf(ctx context.Context, tx *store.Tx, org string, row Row) (string, error) {
	if r.Label == "" {
		return strings.Join(row.texts(r.Key), ":"), nil
	}
	c := within(org).having(r.Key, row, r.Key)
	return store.Value[string](ctx, tx, `SELECT `+r.Label+` FROM `+r.Table+c.where(), c.args...)
}

// Enable enables x, which is a decision like any other. It does nothing if x has changed since it was listed.
func (x Return) Enable(ctx context.Context, tx *store.Tx) (bool, error) {
	name := x.rule.nameIn(x.row)
	entries, err := ofOrgs.read(ctx, tx, `org = $1 AND subject = $2 AND name = $3`, x.Org, x.rule.Table, name)
	if err != nil || len(entries) == 0 {
		return false, err
	}
	if row, err := x.rule.returnedRow(ctx, tx, entries[0]); err != nil || row == nil {
		return false, err
	}
	columns, restricted := x.rule.restrictions()
	enabled := "0"
	if restricted[0] == "0" {
		enabled = "1"
	}
	if err := x.rule.set(ctx, tx, x.Org, x.row, columns[:1], []any{enabled}); err != nil || x.rule.Enabled == nil {
		return true, err
	}
	return true, x.rule.Enabled(ctx, tx, x.Org, x.row)
}
