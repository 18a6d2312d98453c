package erasure

import (
	"os"
	"testing"

	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

// outliving are the tables that may name a device and are not deleted with it, and what an erasure does there.
var outliving = map[string]string{
	"alarm":                  "alarm's devices.SetAside",
	"alert":                  "alert.DeleteAbout",
	"alert_delivery":         "alert.DeleteAbout",
	"artifact_download":      "eraseRows",
	"channel_unit":           "history's devices.SetAside",
	"client_state":           "eraseRows",
	"dashboard_link":         "eraseRows",
	"enrolment_batch_device": "eraseRows",

	"audit_search":         "remains",
	"incident":             "remains",
	"lockout":              "remains",
	"device_job":           "only its id remains",
	"device_job_failure":   "only its id remains",
	"device_tombstone":     "only its id remains",
	"installation":         "only its id remains",
	"reading_import":       "only its id remains",
	"state_deleted_device": "only its id and a version remain",

	"client_authority": "an authority's subject",
	"mqtt_client":      "an MQTT user's client id",
	"sign_in_subject":  "a person",
	"usage_day":        "a count",
}

func TestEveryReferenceToADeviceIsHandled(t *testing.T) {
	const q = `SELECT DISTINCT m.name FROM sqlite_master m, pragma_table_info(m.name) c WHERE m.type = 'table'
		AND c.name IN ('device', 'devices', 'device_id', 'source', 'sources', 'who', 'client', 'principal', 'subject', 'target', 'topic')
		AND NOT EXISTS (SELECT 1 FROM pragma_foreign_key_list(m.name) f WHERE f."table" = 'device' AND f.on_delete = 'CASCADE')`
	s := New(Config{DB: dbtest.OpenSQLite(t, t.TempDir())})
	tables, err := s.column(store.ForAll(t.Context()), q)
	if err != nil {
		t.Fatal(err)
	}
	for _, table := range tables {
		if outliving[table] == "" {
			t.Errorf("%s may name a device: let it cascade from device, or erase its rows and list it in outliving", table)
		}
	}
}
