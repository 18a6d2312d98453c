package destinationtest

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// A table that passes the test takes a message, and one that fails it takes none.
func TestPostgresProbeChecksColumns(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.own(`CREATE DOMAIN epoch AS bigint;
		CREATE FUNCTION complete() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN NEW.site = 'a'; RETURN NEW; END$$`)
	const completed = `; CREATE TRIGGER complete BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION complete()`
	for _, c := range []struct {
		layout, table, says string
		fails               bool
	}{
		{"raw", "(time bigint, payload jsonb)", "the column time of the table \"t\" has the type bigint", true},
		{"raw", "(time epoch, payload jsonb)", "change it to timestamptz", true},
		{"raw", "(time varchar(10), payload jsonb)", "character varying(10)", true},
		{"raw", "(id integer, payload jsonb)", "column id", true},
		{"raw", "(retain smallint, payload jsonb)", "column retain", true},
		{"raw", "(site text NOT NULL, payload jsonb)", "the column site is NOT NULL", true},
		{"readings", "(channel text, value date)", "column value", true},
		{"raw", "(site text NOT NULL, payload jsonb)" + completed, "does not fill these columns: site", false},
		{"raw", "(ts timestamptz DEFAULT now(), device_id text, payload jsonb)", "to fill: time, id, topic, device_type, device, payload_bytes", false},
		{"raw", "(ts timestamptz DEFAULT now(), device_id text, payload jsonb)", "does not fill these columns: ts, device_id", false},
		{"raw", "(id bigserial, time timestamptz, payload jsonb)", "to fill: id, topic", false},
		{"raw", "(time timestamp, payload jsonb)", "gets UTC", false}, // influxdata/telegraf#13763
		{"raw", "(time timestamptz(0), payload jsonb)", "rounds or cuts", false},
		{"raw", "(device text NOT NULL, payload jsonb)", "The column device is NOT NULL", false},
		{"raw", "(payload jsonb, payload_bytes jsonb)", "payload_bytes has the type jsonb, which refuses some", false},
		{"raw", "(payload jsonb)", "not JSON fails", false},
		{"readings", "(channel text, value real)", "value has the type real, which rounds", false},
		{"readings", "(channel text, value numeric(5, 1))", "numeric(5,1), which rounds", false},
		{"readings", "(channel varchar(5), value integer)", "integer, which refuses some values", false},
		{"readings", "(channel text, value float8)", "a reading that is a text fails", false},
	} {
		db.own("DROP TABLE IF EXISTS t; CREATE TABLE t " + c.table)
		db.config.Options.Table, db.config.Options.Layout = "t", c.layout
		said, err := db.kind.Probe(limited(t), db.config)
		if (err != nil) != c.fails || !strings.Contains(said+errs.Message(err), c.says) {
			t.Errorf("%s: got %q, %v; want %q", c.table, said, err, c.says)
		}
		if !c.fails {
			db.deliver(nil, message(1))
		}
	}

	db.own("DROP TABLE t")
	db.open()
	said, err := db.kind.Probe(limited(t), db.config)
	if err != nil || !strings.HasSuffix(said, `the table "t".`) {
		t.Errorf("of the route's own table: %q, %v", said, err)
	}
	db.own("REVOKE INSERT ON t FROM CURRENT_USER; GRANT INSERT (channel, value) ON t TO CURRENT_USER")
	_, err = db.kind.Probe(limited(t), db.config)
	db.wantError(err, "may not write to the column time")
}

func TestPostgresFindsIDs(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.exec("ALTER DATABASE " + db.config.URL.Path[1:] + " SET timezone = 'America/Denver'")
	odd := message(2)
	odd.ID = `m"2\,}`
	for columns, searchable := range map[string]bool{
		"id text, time timestamptz": true, "id uuid, time timestamp(0)": true, "id bytea": true, "id char(40), time text": true,
		"id bigserial": false, "time timestamptz": false,
	} {
		db.own("DROP TABLE IF EXISTS messages; CREATE TABLE messages (payload jsonb, " + columns + ")")
		d, _ := db.open()
		db.write(d, 2, message(1), odd)
		table, ok := d.(destination.Table)
		if !ok {
			t.Fatal("it is no Table")
		}
		for _, since := range []time.Time{{}, odd.Time} {
			found, err := table.Find(limited(t), []string{"m1", odd.ID, "m3"}, since)
			if searchable && !maps.Equal(found, map[string]bool{"m1": true, odd.ID: true}) || errors.Is(err, destination.ErrCannotFind) == searchable {
				t.Errorf("%s: found %v, %v", columns, found, err)
			}
		}
	}
}
