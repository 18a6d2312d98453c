package destinationtest

import (
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/integration/route/postgres"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/storage/store/postgres/pgtest"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/test/framework/faultproxy"
	"github.com/keepmq/keepmq/test/framework/server"
)

// sharedPostgres is started by the first test that needs it, and ends with the process.
var sharedPostgres struct {
	sync.Mutex
	server pgtest.TLSServer
	ca     string
}

// A database is a fixture with a superuser's connection.
type database struct {
	fixture
	admin *pgx.Conn
}

func postgresServer(t *testing.T) (pgtest.TLSServer, string) {
	sharedPostgres.Lock()
	defer sharedPostgres.Unlock()
	if sharedPostgres.ca == "" {
		sharedPostgres.server = pgtest.StartTLS(t, server.FreePort(t))
		sharedPostgres.ca = string(require.Value(os.ReadFile(sharedPostgres.server.CAFile)))
	}
	return sharedPostgres.server, sharedPostgres.ca
}

func newDatabase(t *testing.T) database {
	s, ca := postgresServer(t)
	connect := func(name string) *pgx.Conn {
		conn := require.Value(pgx.Connect(t.Context(), fmt.Sprintf("host=%s port=%d user=%s dbname=%s", s.Dir, s.Port, pgtest.Super, name)))
		t.Cleanup(func() { _ = conn.Close(context.Background()) }) // the test is over
		return conn
	}
	name := uniqueName()
	first := connect("postgres")
	require.Value(first.Exec(t.Context(), "CREATE DATABASE "+name+" OWNER "+pgtest.Role+" STRATEGY file_copy"))
	t.Cleanup(func() { require.Value(first.Exec(context.Background(), "DROP DATABASE "+name+" WITH (FORCE)")) })

	db := database{admin: connect(name)}
	db.fixture = fixture{t: t, kind: postgres.Kind, config: newConfig(fmt.Sprintf("postgres://localhost:%d/%s", s.Port, name))}
	db.config.Options = destination.Options{Username: pgtest.Role, CA: ca}
	db.config.Secret = secret.New(pgtest.Password)
	db.spoil = func(m *destination.Message) { m.Topic = "not\xffUTF-8" }
	db.arrived = db.arrivals("payload->>'n'", "messages")
	return db
}

// arrivals reads a table in the order of its transactions and commands.
func (db database) arrivals(n, table string) func() []arrival {
	return func() []arrival {
		if db.column("SELECT (to_regclass('" + table + "') IS NULL)::text")[0] == "true" {
			return nil
		}
		rows := require.Value(db.admin.Query(db.t.Context(), "SELECT ("+n+")::int, topic, device, (extract(epoch FROM time) * 1000)::bigint FROM "+table+
			" ORDER BY xmin::text::bigint, ctid"))
		return require.Value(pgx.CollectRows(rows, pgx.RowToStructByPos[arrival]))
	}
}

func (db database) exec(script string) {
	db.t.Helper()
	if _, err := db.admin.Exec(db.t.Context(), script); err != nil {
		db.t.Fatal(err)
	}
}

// own runs a script as the route's user.
func (db database) own(script string) {
	db.t.Helper()
	db.exec("SET ROLE " + pgtest.Role + "; " + script + "; RESET ROLE")
}

func (db database) column(query string) []string {
	return require.Value(pgx.CollectRows(require.Value(db.admin.Query(db.t.Context(), query)), pgx.RowTo[string]))
}

func (db database) wantColumn(query string, want ...string) {
	db.t.Helper()
	if got := db.column(query); !slices.Equal(got, want) {
		db.t.Errorf("%s:\n got %q\nwant %q", query, got, want)
	}
}

func withPayload(n int, payload string) destination.Message {
	m := message(n)
	m.Payload = []byte(payload)
	return m
}

func withReadings(n int, values ...reading.Value) destination.Message {
	m := message(n)
	m.Readings = values
	return m
}

func TestPostgresContract(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	contract(t, func(t *testing.T) fixture { return newDatabase(t).fixture })
}

// Both ways in, COPY and INSERT, store the same, and take nothing for syntax.
func TestPostgresRawRows(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	odd := "a\t'); DROP TABLE messages; --\n\\.\n\\N\r$1 ü"
	for _, withBadRow := range []bool{false, true} {
		db := newDatabase(t)
		batch := []destination.Message{
			withPayload(1, "{\n\t\"a\": \"b\\\\u0000\\n\", \"long\": 12345678901234567890}"),
			withPayload(2, "\x00\xff\\"), withPayload(3, `{"a":`), withPayload(4, ""), withPayload(5, `"\u0000"`), withPayload(6, "\"\xff\""),
		}
		batch[0].Topic, batch[0].Retain = odd, true
		batch[0].ContentType, batch[0].CorrelationData = "a/b", []byte{0}
		batch[0].User = []mqtt.UserProperty{{Key: "k", Value: "1"}, {Key: "k"}}
		batch[1].Type, batch[1].Device = "", ""
		rejected := map[int]string{}
		if withBadRow {
			batch = append(batch, withPayload(7, `"\ud800"`), withPayload(8, "1e999999"), message(9))
			batch[8].Device = "a\x00b"
			rejected = map[int]string{6: "22P02", 7: "22003", 8: "0x00"}
		}
		db.deliver(rejected, batch...)
		db.wantColumn("SELECT concat(payload, '|', payload_bytes) FROM messages ORDER BY id",
			`{"a": "b\\u0000\n", "long": 12345678901234567890}|`, `|\x00ff5c`, `|\x7b2261223a`, `|\x`, `|\x225c753030303022`, `|\x22ff22`)
		db.wantColumn("SELECT concat_ws('|', topic, device_type, device, qos, retain, properties) FROM messages WHERE id < 'm3' ORDER BY id",
			odd+`|pump|d1|1|t|{"user": [["k", "1"], ["k", ""]], "content_type": "a/b", "correlation_data": "AA=="}`, "site/d2|1|f")
	}
}

func TestPostgresReadings(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.own(`CREATE SCHEMA "Plant"`)
	db.config.Options.Layout, db.config.Options.Table = destination.Readings, "Plant.select"
	long := strings.Repeat("c", 100) // as a column's name it would be cut
	db.deliver(map[int]string{1: "no readings", 2: "UTF8"},
		withReadings(1,
			reading.Value{Channel: "a", Number: 0.1, Time: 1_700_000_000_123, Nanos: 456_789},
			reading.Value{Channel: "b", Text: reading.EmptyText},
			reading.Value{Channel: long, Number: 1 << 53, Residue: 1},
			reading.Value{Channel: "d", Number: math.Inf(-1)}),
		withReadings(2),
		withReadings(3, reading.Value{Channel: "good", Number: 1}, reading.Value{Channel: "bad", Text: "a\xff"}))
	db.wantColumn(`SELECT concat_ws('|', id, channel, value, text, digits) FROM "Plant"."select" ORDER BY channel`,
		"m1|a|0.1", "m1|b|", "m1|"+long+"|9.007199254740992e+15|9007199254740993", "m1|d|-Infinity")
	db.wantColumn(`SELECT concat(extract(epoch FROM time), nanos) FROM "Plant"."select" WHERE channel = 'a'`, "1700000000.123456789")
	db.wantColumn(`SELECT last_offset::text FROM "Plant".keepmq_routes`, "3")
}

func TestPostgresReadingsKeepTheirSpelling(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.config.Options.Layout = destination.Readings
	var values []reading.Value
	for _, text := range []string{"1.10", "01234", "2.5"} {
		number, residue, _, _ := reading.ParseSpelled(text)
		values = append(values, reading.Value{Channel: "a" + text, Time: 1_700_000_000_000, Number: number, Residue: residue})
	}
	db.deliver(nil, withReadings(1, values...))
	db.deliver(nil, withReadings(4, values...)) // the same device again: repeats are still found
	db.wantColumn(`SELECT concat_ws('|', value, text, digits) FROM readings ORDER BY value`, "1.1|1.10", "2.5", "1234|01234")
}

// PostgreSQL has no NUL in texts, which devices pad with it: https://github.com/influxdata/telegraf/issues/12983
func TestPostgresReadingsWithNUL(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.config.Options.Layout = destination.Readings
	db.deliver(map[int]string{}, withReadings(1,
		reading.Value{Channel: "a", Text: "AP-1\x00\x00"},
		reading.Value{Channel: "b", Text: "x\x00y"},
		reading.Value{Channel: "c", Text: "\x00"},
		reading.Value{Channel: "d", Number: 21}))
	db.wantColumn(`SELECT concat_ws('|', channel, value, text) FROM readings ORDER BY channel`, "a|AP-1", "b|x\uFFFDy", "c|", "d|21")
}

// tally writes one batch over a new connection, and returns what the destination has counted.
func (db database) tally(batch ...destination.Message) (counted destination.Tally) {
	db.t.Helper()
	d, _ := db.open()
	require.OK(db.t, d.Write(limited(db.t), destination.Batch{
		Messages: batch, Upto: at(len(batch)),
		Reject: func(context.Context, []destination.Rejection) error { return nil },
		Count:  func(t destination.Tally) { counted = t },
	}))
	return counted
}

func TestPostgresCountsChangedTexts(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.config.Options.Layout = destination.Readings
	padded := reading.Value{Channel: "a", Text: "AP-1\x00"}
	stored := withReadings(1, padded, reading.Value{Channel: "b", Text: "x\x00y"}, reading.Value{Channel: "c", Text: reading.EmptyText})
	rejected := withReadings(2, padded)
	db.spoil(&rejected)
	if got := db.tally(stored, rejected); got.ChangedTexts != 2 {
		t.Errorf("got %+v", got)
	}
	db.own("DROP TABLE readings; CREATE TABLE readings (channel text, value float8, text bytea)")
	if got := db.tally(stored); got.ChangedTexts != 0 {
		t.Errorf("with a column that holds every byte: %+v", got)
	}
}

func TestPostgresStoresARepeatedReadingOnce(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.config.Options.Layout = destination.Readings
	const then = 1_700_000_000_123
	level := reading.Value{Channel: "level", Number: 0.1, Time: then}
	timed := []reading.Value{
		level,
		{Channel: "level", Number: 0.2, Time: then},
		{Channel: "level", Number: 0.1, Time: then, Nanos: 1},
		{Channel: "level", Number: 0.1, Time: then, Nanos: 1000},
		{Channel: "count", Number: 1 << 53, Time: then},
		{Channel: "count", Number: 1 << 53, Residue: 1, Time: then},
		{Channel: "name", Text: "a\t\x00", Time: then},
		{Channel: "name", Text: reading.EmptyText, Time: then},
	}
	untimed := reading.Value{Channel: "pulse", Number: 1}
	rejected := withReadings(9, level, reading.Value{Channel: "late", Time: then}, reading.Value{Channel: "bad", Text: "\xff"})
	// Messages whose numbers differ by 3 have the same device. All have the same time of arrival.
	for _, step := range []struct {
		name           string
		batch          []destination.Message
		added, repeats int
	}{
		{"within a batch", []destination.Message{withReadings(0, timed...), withReadings(3, timed...)}, 8, 8},
		{"in a later batch", []destination.Message{withReadings(6, timed...)}, 0, 8},
		{"beside a new reading", []destination.Message{withReadings(6, level, reading.Value{Channel: "level", Number: 0.1, Time: then + 1})}, 1, 1},
		{"of another device", []destination.Message{withReadings(1, level)}, 1, 0},
		{"without a time", []destination.Message{withReadings(0, untimed, untimed), withReadings(3, untimed)}, 3, 0},
		{"in the same message again", []destination.Message{withReadings(3, untimed), withReadings(6, untimed)}, 1, 1},
		{"of a rejected message", []destination.Message{withReadings(3, level), rejected, withReadings(6, rejected.Readings[1])}, 1, 1},
	} {
		db.open()
		before := len(db.column("SELECT id FROM readings"))
		counted := db.tally(step.batch...)
		added := len(db.column("SELECT id FROM readings")) - before
		if added != step.added || counted.RepeatedValues != uint64(step.repeats) {
			t.Errorf("%s: %d rows were added, and it counted %+v", step.name, added, counted)
		}
	}
	db.deliver(map[int]string{1: "UTF8"}, withReadings(3, level), rejected)
}

// A table in which the route cannot look for repeats takes every reading.
func TestPostgresKeepsRepeatsInDoubt(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.config.Options.Layout = destination.Readings
	level := reading.Value{Channel: "level", Number: 1, Time: 1_700_000_000_000}
	const unreadable = "REVOKE SELECT ON readings FROM CURRENT_USER"
	for _, change := range []string{
		unreadable, "DROP INDEX readings_time_idx", "ALTER TABLE readings ADD site text DEFAULT current_user", "ALTER TABLE readings DROP nanos",
	} {
		db.own("DROP TABLE IF EXISTS readings")
		d, _ := db.open()
		db.write(d, 1, withReadings(0, level))
		db.own(change)
		if change == unreadable { // the open connection finds that out by a search that fails
			db.write(d, 2, withReadings(3, level))
		} else {
			db.deliver(nil, withReadings(3, level))
		}
		db.wantColumn("SELECT id FROM readings ORDER BY id", "m0", "m3")
		said, err := db.kind.Probe(limited(t), db.config)
		if err != nil || !strings.Contains(said, "gets a second row") {
			t.Errorf("%s: the test says %q, %v", change, said, err)
		}
	}
}

func TestPostgresUsersTable(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.own(`CREATE TABLE messages (id bigserial PRIMARY KEY, time timestamptz, topic varchar(10), device text,
			payload jsonb CHECK ((payload->>'n')::int <> 2) UNIQUE DEFERRABLE INITIALLY DEFERRED, note text DEFAULT 'mine');
		CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS
			$$BEGIN IF NEW.payload->>'n' = '3' THEN RAISE 'three is unlucky'; END IF; RETURN NEW; END$$;
		CREATE TRIGGER refuse BEFORE INSERT ON messages FOR EACH ROW EXECUTE FUNCTION refuse()`)
	batch := append(messages(1, 5), withPayload(6, `{"n": 1}`), withPayload(7, "text"))
	batch[3].Topic = "more than ten characters"
	db.deliver(map[int]string{1: "check constraint", 2: "three is unlucky", 3: "too long", 5: "unique", 6: "payload_bytes"}, batch...)
	db.holds(message(1), message(5))

	db.config.Options.Layout, db.config.Options.Table = destination.Readings, "messages"
	db.failsToOpen("lacks the column channel")
}

// A user who may only insert needs no more, and row-level security, which forbids COPY, applies.
func TestPostgresLeastRights(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.open()
	db.exec(`ALTER DATABASE ` + db.config.URL.Path[1:] + ` OWNER TO super; ALTER TABLE messages OWNER TO super; ALTER TABLE keepmq_routes OWNER TO super;
		GRANT INSERT ON messages TO keepmq; GRANT SELECT, INSERT, UPDATE ON keepmq_routes TO keepmq;
		REVOKE EXECUTE ON FUNCTION pg_terminate_backend FROM PUBLIC;
		ALTER TABLE messages ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON messages WITH CHECK (device <> 'd2')`)
	db.deliver(map[int]string{1: "row-level security"}, messages(1, 3)...)
	db.holds(message(1), message(3))

	// What is not a message's fault rejects none.
	for script, part := range map[string]string{
		"REVOKE INSERT ON messages FROM keepmq": "permission denied",
		"ALTER TABLE messages RENAME TO gone":   "not exist",
	} {
		d, _ := db.open()
		db.exec(script)
		db.wantError(d.Write(limited(t), destination.Batch{Messages: messages(4, 4), Upto: at(4)}), part)
		db.close(d)
		db.exec("ALTER TABLE IF EXISTS gone RENAME TO messages; GRANT INSERT ON messages TO keepmq")
	}
	db.wantPosition(at(3))
}

// A batch of nothing but bad rows must not take a round trip for each, or it would never end within a route's time limit.
func TestPostgresManyBadRows(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	f, proxy := newDatabase(t).through()
	d, _ := f.open()
	batch := messages(1, 1000)
	for i := range batch {
		f.spoil(&batch[i])
	}
	proxy.Before(100, faultproxy.Requests, proxy.Cut)
	if reasons := f.write(d, 1000, batch...); len(reasons) != 1000 {
		t.Errorf("%d were rejected", len(reasons))
	}
}

func TestPostgresCommitsDurably(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.exec("ALTER DATABASE " + db.config.URL.Path[1:] + " SET synchronous_commit = off")
	db.own("CREATE TABLE messages (payload jsonb, setting text DEFAULT current_setting('synchronous_commit'))")
	db.deliver(nil, message(1))
	db.wantColumn("SELECT setting FROM messages", "on")
}

func TestPostgresRoutesCreateOneTableTogether(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	var routes sync.WaitGroup
	for range 6 {
		config := db.config
		config.Route = uniqueName()
		routes.Go(func() {
			d := postgres.Kind.New(config)
			defer db.close(d)
			if _, err := d.Open(limited(t)); err != nil {
				t.Error(err)
			}
		})
	}
	routes.Wait()
	db.wantColumn("SELECT count(*)::text FROM pg_indexes WHERE tablename = 'messages'", "1")
}

// TimescaleDB is not packaged for the tests. A function with the signature of its own stands in for it.
func TestPostgresAsksForHypertable(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.exec(`CREATE SCHEMA "Time scale"; GRANT USAGE ON SCHEMA "Time scale" TO keepmq;
		CREATE TABLE calls (call text); GRANT INSERT ON calls TO keepmq;
		CREATE FUNCTION "Time scale".create_hypertable(relation regclass, time_column_name name, partitioning_column name = NULL) RETURNS void
			LANGUAGE sql AS $$INSERT INTO calls VALUES (relation || ' ' || time_column_name)$$;
		INSERT INTO pg_extension VALUES (99999, 'timescaledb', 10, '"Time scale"'::regnamespace, false, '2', NULL, NULL)`)
	db.open()
	db.deliver(nil, message(1))
	db.wantColumn("SELECT call FROM calls", "messages time")
}

// The server's own settings for PostgreSQL are the operator's.
func TestPostgresIgnoresEnvironment(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	db := newDatabase(t)
	folder := t.TempDir()
	write := func(name, text string) string { return writeFile(t, folder, name, text) }
	for name, value := range map[string]string{
		"HOME": folder, "PGPASSWORD": pgtest.Password, "PGPASSFILE": write(".pgpass", "*:*:*:*:"+pgtest.Password),
		"PGHOST": folder, "PGPORT": "none", "PGUSER": pgtest.Super, "PGOPTIONS": "-c default_transaction_read_only=on", "PGTZ": "nowhere",
		"PGSSLMODE": "disable", "PGSSLROOTCERT": write("root.crt", db.config.Options.CA), "PGSSLCERT": "missing", "PGSSLKEY": "missing",
		"PGSSLNEGOTIATION": "direct", "PGTARGETSESSIONATTRS": "standby", "PGREQUIREAUTH": "gss", "PGCONNECT_TIMEOUT": "never",
		"PGSERVICEFILE": write("services", "[mine]\npassword="+pgtest.Password+"\n"),
	} {
		t.Setenv(name, value)
	}
	for _, service := range []string{"", "mine", "missing"} {
		t.Setenv("PGSERVICE", service)
		db.deliver(nil, message(1))
		f := db.fixture
		f.config.Secret = secret.String{}
		f.failsToOpen("password authentication failed")
		unknownAuthority(t, db.fixture)
	}
}
