package orgs

import (
	"os"
	"reflect"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

func TestExistingHomesGetTheTypeOfNewOnes(t *testing.T) {
	db := dbtest.Open(t, t.TempDir())
	migration, err := os.ReadFile("../../storage/store/migrations/0311_home_type.sql")
	require.OK(t, err)
	ctx := store.ForAll(t.Context())
	var all map[auth.OrgID]records.TypeMappings
	err = db.Update(ctx, func(tx *store.Tx) (err error) {
		for _, q := range []string{
			`INSERT INTO org (id, name, profile, disabled, created_at)
					VALUES ('home00', 'a', 'home', FALSE, 1), ('taken0', 'b', 'home', FALSE, 1), ('plain0', 'c', 'plain', FALSE, 1)`,
			`INSERT INTO device_type (org, id, class, description, created_at) VALUES ('taken0', 'hemtjanst', 'Device', '', 1)`,
			string(migration),
		} {
			if _, err := tx.ExecContext(ctx, q); err != nil {
				return err
			}
		}
		specs, err := records.ReadTableSpecs(ctx, tx, "")
		all = map[auth.OrgID]records.TypeMappings{}
		for org, spec := range specs {
			if len(spec.Types) > 0 {
				all[org] = spec.Types
			}
		}
		return err
	})
	require.OK(t, err)
	want := map[auth.OrgID]records.TypeMappings{
		"home00": {"hemtjanst": mapping.OfHome("home00")},
		"taken0": {"hemtjanst": nil, "hemtjanst-2": mapping.OfHome("taken0")},
	}
	want["home00"]["hemtjanst"].Register, want["taken0"]["hemtjanst-2"].Register = 1000, 1000 // package formerdefaults raises that
	if !reflect.DeepEqual(all, want) {
		t.Errorf("the mappings are %v, want %v", all, want)
	}
}
