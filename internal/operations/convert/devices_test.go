package convert

import (
	"bytes"
	"context"
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// oldDevices has a marked value in each column that stored format 19 and the SQL migrations leave in the clear.
// There are more devices than one transaction converts.
var oldDevices = []string{
	`UPDATE device_type SET info = '{"model":"planted"}', metadata = '{"a":"planted"}' WHERE org = 'ORG'`,
	`INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at, info, metadata, stated_metadata, extensions)
		WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 1100)
		SELECT 'ORG', 't', 'n' || i, 'u' || i, 'Device', (SELECT token_hash FROM device WHERE org = 'ORG' AND id = 'd'), 1, 1,
			'{"model":"planted"}', '{"a":"planted"}', '{"b":"planted"}', '{"c":"planted"}' FROM n`,
	`INSERT INTO device_location (org, type, device, place, measured_at, updated_at) VALUES ('ORG', 't', 'd', 'planted', 1, 1)`,
	`INSERT INTO device_log (org, type, device, id, message, severity, data, size, logged_at, received_at)
		VALUES ('ORG', 't', 'd', 'e', 'planted', 0, 'planted data', 1, 1, 1)`,
	`INSERT INTO managed_device (org, type, device, supports, dormant_at, active_at, firmware, replaced_metadata)
		VALUES ('ORG', 't', 'd', '', 0, 0, '{}', 'planted')`,
	`INSERT INTO decoder_state (org, type, device, name, content) VALUES ('ORG', 't', 'd', 'd', 'planted')`,
	`INSERT INTO device_job (org, id, action, filter, devices, maker, actor, created_at, state, total)
		VALUES ('ORG', 'j', '{}', 'planted', '', '', '{}', 1, 'done', 0)`,
	`INSERT INTO last_metadata (org, type, device, uid, metadata, changed_at) VALUES ('ORG', 't', 'd', 'u', 'planted', 1)`,
	`INSERT INTO handover_order (org, type, device, made_at, date_at, since, to_group, to_where, from_groups, metadata, due)
		VALUES ('ORG', 't', 'd', 1, 1, 0, 'g', '', '', 'planted', FALSE)`,
}

func TestDetailsOfDevicesAreSealedAcrossACrash(t *testing.T) {
	for _, point := range []string{
		"AFTER UPDATE ON device WHEN NEW.id = 'n999'",
		"AFTER UPDATE ON device_log WHEN NEW.sealed_data <> ''",
		"AFTER INSERT ON sealing_step WHEN NEW.name = 'details done'",
	} {
		t.Run(point, func(t *testing.T) {
			t.Parallel()
			w, ctx := iamtest.NewWorld(t), store.ForAll(t.Context())
			org, _ := w.Simple(t)
			for _, statement := range oldDevices {
				insert := func(tx *store.Tx) error {
					return store.Exec(ctx, tx, strings.ReplaceAll(statement, "ORG", string(org)))
				}
				require.OK(t, w.File.Update(ctx, func(tx *store.Tx) error {
					return decision.Unrecorded(ctx, tx, func() error { return insert(tx) })
				}))
			}
			read := func() records.Device {
				return require.Value(w.Devices.Device(t.Context(), w.Admin, org, "t", "n1000"))
			}
			before := read()
			s := State{DB: w.File, Ring: w.Ring, Audit: require.Value(audit.Open(ctx, w.File, w.Ring))}
			dbtest.Break(t, s.DB, point)
			if Run(ctx, s) == nil {
				t.Fatal("the conversion did not fail")
			}
			dbtest.Mend(t, s.DB)
			halfway := read()
			require.OK(t, Run(ctx, s))
			if after := read(); after != before || halfway != before || before.Info.Model != "planted" {
				t.Errorf("the device was %+v, then %+v, and is %+v", before, halfway, after)
			}
			checkLogData(t, s.DB, "planted data")
			checkNothingPlanted(t, w)
		})
	}
}

func checkLogData(t *testing.T, db store.DB, want string) {
	t.Helper()
	var got string
	require.OK(t, sealed.DeviceLogData.Visit(t.Context(), db.View, func(_ *store.Tx, x sealed.Cell) error {
		got = x.Value
		return nil
	}))
	if got != base64.StdEncoding.EncodeToString([]byte(want)) {
		t.Errorf("the data of the log entry is %q in base64, want %q", got, want)
	}
}

// checkNothingPlanted searches a dump of PostgreSQL, or SQLite's files after what a start does with them.
func checkNothingPlanted(t *testing.T, w *iamtest.World) {
	t.Helper()
	if file, ok := w.File.(interface{ Scrub(context.Context) error }); ok {
		require.OK(t, file.Scrub(t.Context()))
	}
	stored := dbtest.Dump(t, w.File)
	for _, name := range []string{"keepmq.db", "keepmq.db-wal"} {
		content, _ := os.ReadFile(filepath.Join(w.Dir, name)) // PostgreSQL has neither
		stored = append(stored, content...)
	}
	const inHex = "706c616e746564" // as a dump has bytes
	if !bytes.Contains(stored, []byte("n1000")) || bytes.Contains(stored, []byte("planted")) || bytes.Contains(stored, []byte(inHex)) {
		t.Error("clear text is left, or the search did not cover the devices")
	}
}
