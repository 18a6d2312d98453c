package catalog_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

// tablesByField returns the tables of a resource, by the field of Tables that the schema asks for.
func tablesByField(r resource.Resource) map[string]string {
	return map[string]string{
		"Device":        r.Tables.Device,
		"Org":           r.Tables.Org,
		"Person":        r.Tables.Person,
		"Server":        r.Tables.Server,
		"Swept or Kept": r.Tables.Swept + " " + r.Tables.Kept,
	}
}

// fieldsInSchema selects each table with that field. It follows the foreign keys that cascade.
const fieldsInSchema = `WITH RECURSIVE deleted_with(name, parent) AS (
		SELECT name, name FROM sqlite_master WHERE type = 'table' AND name NOT IN ('goose_db_version', 'sqlite_sequence')
		UNION
		SELECT d.name, f."table" FROM deleted_with d, pragma_foreign_key_list(d.parent) f WHERE f.on_delete = 'CASCADE'
	)
	SELECT d.name || ':' || CASE
		WHEN max(parent = 'device') THEN 'Device'
		WHEN max(parent = 'org') THEN 'Org'
		WHEN max(parent = 'person') THEN 'Person'
		WHEN EXISTS (SELECT 1 FROM pragma_table_info(d.name) c WHERE c.name = 'org') THEN 'Swept or Kept'
		ELSE 'Server' END
	FROM deleted_with d GROUP BY d.name`

func TestEveryTableIsDeclaredAsTheSchemaHasIt(t *testing.T) {
	t.Parallel()
	declared := map[string]string{}
	for _, r := range catalog.Resources {
		for field, tables := range tablesByField(r) {
			for table := range strings.FieldsSeq(tables) {
				declared[table] = field
			}
		}
	}
	ctx := store.ForAll(t.Context())
	var rows []string
	err := dbtest.OpenSQLite(t, t.TempDir()).View(ctx, func(tx *store.Tx) (err error) {
		rows, err = store.Column[string](ctx, tx, fieldsInSchema)
		return err
	})
	require.OK(t, err)
	for _, row := range rows {
		table, field, _ := strings.Cut(row, ":")
		switch declared[table] {
		case field:
		case "":
			t.Errorf("the table %s belongs to no resource; add it to Tables.%s in its package's resources.go", table, field)
		default:
			t.Errorf("the table %s is declared under %s, but its foreign keys say %s", table, declared[table], field)
		}
		delete(declared, table)
	}
	for table := range declared {
		t.Errorf("no migration creates the declared table %s", table)
	}
}

func TestConditionsOnDevicesAreValidSQL(t *testing.T) {
	db := dbtest.Open(t, t.TempDir())
	for _, p := range catalog.Parts {
		if p.Devices == "" {
			continue
		}
		if _, err := store.Column[bool](store.ForOrg(t.Context(), "abc123"), db, `SELECT `+p.Devices+records.FromDevices, "abc123"); err != nil {
			t.Errorf("%s: %v", p.Name, err)
		}
	}
}

// columnsInSchema selects each column of an organisation's tables, and whether it is part of a foreign key that cascades.
const columnsInSchema = `SELECT t.name || '.' || c.name,
		EXISTS (SELECT 1 FROM pragma_foreign_key_list(t.name) f WHERE f."from" = c.name AND f.on_delete = 'CASCADE')
	FROM sqlite_master t, pragma_table_info(t.name) c
	WHERE t.type = 'table' AND EXISTS (SELECT 1 FROM pragma_table_info(t.name) o WHERE o.name = 'org')`

func TestEveryReferenceByNameIsDeclared(t *testing.T) {
	t.Parallel()
	declared := map[string]bool{}
	for _, r := range catalog.Resources {
		for _, reference := range r.References {
			declared[reference.Column] = true
		}
	}
	type column struct {
		name     string
		cascades bool
	}
	fields := func(c *column) []any { return []any{&c.name, &c.cascades} }
	columns, err := store.Collect(store.ForAll(t.Context()), dbtest.OpenSQLite(t, t.TempDir()), fields, columnsInSchema)
	require.OK(t, err)
	looksLikeReference := regexp.MustCompile(`[._]((group|team|role|device_type)(_id)?s?|types)$`)
	for _, c := range columns {
		if looksLikeReference.MatchString(c.name) && !c.cascades && !declared[c.name] {
			t.Errorf("%s can outlive what it names; give it a foreign key, or add it to References in its package's resources.go", c.name)
		}
		delete(declared, c.name)
	}
	for name := range declared {
		t.Errorf("no migration creates the declared column %s", name)
	}
}
