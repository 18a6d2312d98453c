package route

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/store/postgres/pgtest"
	"github.com/keepmq/keepmq/test/framework/server"
)

// A table is a fixture whose route "out" writes to the table messages, in a database of its own.
type table struct {
	*fixture
	conn *pgx.Conn
}

func (db table) exec(script string) {
	db.t.Helper()
	_, err := db.conn.Exec(db.t.Context(), script)
	require.OK(db.t, err)
}

// holds checks the payloads in the table, in the order of their arrival.
func (db table) holds(want ...string) {
	db.t.Helper()
	var got []string
	require.OK(db.t, db.conn.QueryRow(db.t.Context(), `SELECT array_agg(payload::text ORDER BY n) FROM messages`).Scan(&got))
	if !slices.Equal(got, want) {
		db.t.Errorf("the table has %.20q, want %.20q", got, want)
	}
}

func trigger(body string) string {
	return `; CREATE FUNCTION on_insert() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE x int; BEGIN ` + body + `; RETURN NEW; END $$;
		CREATE TRIGGER on_insert BEFORE INSERT ON messages FOR EACH ROW EXECUTE FUNCTION on_insert()`
}

func TestIntoPostgres(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	pg := pgtest.StartTLS(t, server.FreePort(t))
	for name, c := range map[string]struct {
		ddl  string // follows CREATE TABLE
		test func(table)
	}{
		"partition": {`PARTITION BY RANGE ((payload::int)); CREATE TABLE old PARTITION OF messages FOR VALUES FROM (0) TO (5)`, missingPartition},
		"trigger": {trigger(`IF NEW.payload = '-1' THEN RAISE 'unknown meter' USING ERRCODE = '53100'; END IF;
			SELECT 1 / (NEW.payload::int + 2) INTO STRICT x WHERE NEW.payload <> '-3'`), randomBadRows},
		"timeout": {trigger(`PERFORM pg_sleep(0.02)`) + `; ALTER DATABASE timeout SET statement_timeout = '2s'`, statementTimeout},
		"mended":  {trigger(`IF NEW.n < 10 THEN RAISE 'migrating'; END IF`), mendedDuringAWrite},
		"columns": {"", addedColumn},
		"parts":   {"", onceThroughFaults},
		"crowded": {`; ALTER DATABASE crowded CONNECTION LIMIT 3`, fewConnections},
		"epochs":  {"", epochsOutlastALayout},
		"restore": {"", restoredPartitions},
		"tail":    {trigger(`IF NEW.payload = '-1' THEN RAISE 'unknown meter'; END IF`), refusedTail},
		"rewind":  {"", rewound},
		"regions": {"", superseded},
		"edits":   {"", editsIntoPostgres},
		"aside":   {trigger(`PERFORM pg_terminate_backend(pg_backend_pid())`), editMeetsAWriteWithQoS0},
		"layout":  {"", layoutMeetsTheBacklog},
	} {
		t.Run(name, func(t *testing.T) {
			db := table{fixture: start(t)}
			connect := func(database string) {
				conn, err := pgx.Connect(t.Context(), fmt.Sprintf("host=%s port=%d user=%s dbname=%s", pg.Dir, pg.Port, pgtest.Super, database))
				require.OK(t, err)
				t.Cleanup(func() { require.OK(t, conn.Close(context.Background())) })
				db.conn = conn
			}
			connect("postgres")
			db.exec(fmt.Sprintf("DROP DATABASE IF EXISTS %q WITH (FORCE)", name))
			db.exec(fmt.Sprintf("CREATE DATABASE %q OWNER %s", name, pgtest.Role))
			connect(name)
			db.exec("SET ROLE " + pgtest.Role + "; CREATE TABLE messages (n serial, payload jsonb) " + c.ddl)
			ca, err := os.ReadFile(pg.CAFile)
			require.OK(t, err)
			db.create("out", Spec{
				From: "site/#", To: fmt.Sprintf("postgres://localhost:%d/%s", pg.Port, name),
				Options: destination.Options{Username: pgtest.Role, CA: string(ca)}, Password: secret.New(pgtest.Password),
			})
			c.test(db)
		})
	}
}

// The partitions end in the middle of a batch.
func missingPartition(db table) {
	db.atOnce("out", numbers(0, 20)...)
	s := db.await("out", func(s delivery.Status) bool { return s.State == delivery.Retrying && s.Lag == 15 })
	if s.Failed != 0 || !strings.Contains(s.Error, "no partition") {
		db.t.Errorf("status %+v", s)
	}
	db.alerted("route.failing")
	db.stop()
	db.run(db.cfg)
	db.exec(`CREATE TABLE rest PARTITION OF messages DEFAULT`)
	if s := db.await("out", idle); s.Delivered != 20 || s.Rejected != 0 {
		db.t.Errorf("status %+v", s)
	}
	db.holds(numbers(0, 20)...)
}

// However bad rows are spread over batches, exactly they fail, and the others arrive once and in order.
func randomBadRows(db table) {
	random := rand.New(rand.NewPCG(66, 1))
	var good []string
	bad := 0
	for n := range 40 {
		for range random.IntN(2) * random.IntN(8) {
			db.publish(meter1, strconv.Itoa(-1-random.IntN(3)))
			bad++
		}
		good = append(good, strconv.Itoa(n))
		db.publish(meter1, good[n])
		if n%10 == 9 {
			db.await("out", idle)
		}
	}
	db.holds(good...)
	if s := db.await("out", idle); s.Failed != int64(bad) || s.Delivered != 40 || s.Dropped() != 0 || s.Resent != 0 {
		db.t.Errorf("status %+v, want %d failed", s, bad)
	}
}

func mendedDuringAWrite(db table) {
	db.atOnce("out", numbers(0, 20)...)
	db.await("out", idle)
	db.holds(numbers(0, 20)...)
}

func statementTimeout(db table) {
	db.atOnce("out", numbers(0, 110)...)
	db.await("out", idle)
	db.holds(numbers(0, 110)...)
}

func addedColumn(db table) {
	db.publish(meter1, "\xff")
	db.await("out", func(s delivery.Status) bool { return idle(s) && s.Failed == 1 })
	db.exec(`ALTER TABLE messages ADD payload_bytes bytea`)
	db.retry("out")
	db.await("out", func(s delivery.Status) bool { return s.Failed == 0 && s.Delivered == 1 })
}

// The statement does what the first write of a promoted standby does.
func superseded(db table) {
	db.publish(meter1, numbers(0, 5)...)
	db.await("out", idle)
	db.exec(`UPDATE keepmq_routes SET writer = 'west', epoch = split_part(epoch, '-', 1) || '-zzzzzzzzzzz', retried = 7`)
	db.publish(meter1, "5")
	stopped := func(s delivery.Status) bool { return strings.Contains(s.Error, "has taken over the destination") }
	db.await("out", stopped)
	db.stop()
	db.limits.Store(new(quota.Defaults().With(quota.OrgQueue, 100*minBacklogShares))) // this is no order to take it back
	db.run(db.cfg)
	db.await("out", stopped)
	db.holds(numbers(0, 5)...)

	for _, paused := range []bool{true, false} {
		require.OK(db.t, db.SetPaused(db.t.Context(), db.owner, ours, "out", paused))
	}
	if s := db.await("out", idle); s.Resent != 0 || s.Dropped() != 0 {
		db.t.Errorf("status %+v", s)
	}
	db.holds(numbers(0, 6)...)
}

// The connection survives here, as it can behind a pooler. The table has no ids, so the route asks before it sends anything again.
func rewound(db table) {
	const goBack = `DELETE FROM keepmq_routes; INSERT INTO keepmq_routes TABLE replica; DELETE FROM messages WHERE payload::int >= 5`
	deliver := func(from, to int) delivery.Status {
		db.publish(meter1, numbers(from, to)...)
		return db.await("out", idle)
	}
	deliver(0, 5)
	db.exec(`CREATE TABLE replica AS TABLE keepmq_routes`)
	deliver(5, 10)
	db.exec(goBack)
	db.publish(meter1, "10")
	db.await("out", undecided)
	db.accept(true)
	if s := deliver(11, 12); s.Resent != 5 || s.Dropped() != 0 || s.Delivered != 12 {
		db.t.Errorf("status %+v", s)
	}
	db.holds(numbers(0, 12)...)
	db.alerted("route.rewound")

	db.stop() // which forgets the recent messages
	db.exec(goBack)
	db.run(db.cfg)
	if s := deliver(12, 13); s.DroppedRewound != 7 || s.Dropped() != 7 {
		db.t.Errorf("after a restart: %+v", s)
	}
	db.holds(append(numbers(0, 5), "12")...)

	db.exec(goBack)
	_, err := db.Update(db.t.Context(), db.owner, ours, "out", Change{Where: new("$ != 12"), Backlog: ApplyBacklog})
	require.OK(db.t, err)
	db.await("out", undecided)
	db.accept(true)
	if s := deliver(13, 14); s.DroppedRewound != 8 || s.Resent != 5 {
		db.t.Errorf("with a condition that leaves the lost message out: %+v", s)
	}
}
