package sqlite

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/migrations"
)

// What was said about device types is there still when its tables have others' places.
func TestInterfacesMove(t *testing.T) {
	before := fstest.MapFS{}
	names, err := fs.Glob(migrations.Files(), "*.sql")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		b, err := fs.ReadFile(migrations.Files(), name)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(b), "CREATE TABLE twin_model") {
			break
		}
		before[name] = &fstest.MapFile{Data: b}
	}
	path := filepath.Join(t.TempDir(), "keepmq.db")
	db, err := open(t.Context(), path, before)
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		for _, q := range []string{
			`INSERT INTO org (id, name, profile, created_at) VALUES ('ours00', '', 'iot-2', 1)`,
			`INSERT INTO device_type (org, id, class, description, created_at) VALUES ('ours00', 't', 'Device', '', 1)`,
			`INSERT INTO twin_type (org, type, draft, active, activated_at) VALUES ('ours00', 't', '{}', '{"a":1}', 7)`,
			`INSERT INTO twin_active (org, type, kind, id, name, body, activated_at) VALUES ('ours00', 't', 'schema', 's', 'n', '{}', 7)`,
		} {
			if _, err := tx.ExecContext(t.Context(), q); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	db = newDB(t, path)
	var active, name string
	err = db.View(store.ForAll(t.Context()), func(tx *store.Tx) error {
		return tx.QueryRowContext(t.Context(), `SELECT m.active, p.name FROM twin_model m JOIN twin_part p ON p.org = m.org AND p.type = m.type WHERE m.device_type = 't' AND m.activated_at = 7`).Scan(&active, &name)
	})
	if err != nil || active != `{"a":1}` || name != "n" {
		t.Errorf("after the move: %q, %q, %v", active, name, err)
	}
}
