package route

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/postgres/pgtest"
	"github.com/keepmq/keepmq/test/framework/server"
)

// Each test begins with the numbers 0 to 9 in the table messages, which the route has created.
func TestAdministratorChangesTheDatabase(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	pg := pgtest.StartTLS(t, server.FreePort(t))
	for name, test := range map[string]func(table){
		"renamed_column": renamedColumn, "dropped_column": droppedColumn, "needed_column": neededColumn, "retyped_column": retypedColumn,
		"renamed_both":  renamedBoth,
		"swapped_table": swappedTable, "moved_table": movedTable, "dropped_table": droppedTable, "earlier_release": routeOfAnEarlierRelease,
		"dropped_position": droppedPosition, "emptied_both": emptiedBoth, "older_position": olderPosition, "newer_position": newerPosition,
		"restored": restoredDatabase, "hidden_rows": hiddenRows, "spare_schema": spareSchema, "partitions": lossInPartitions,
		"lost_answer": positionGoneAfterALostAnswer, "second_loss": secondLoss,
	} {
		t.Run(name, func(t *testing.T) {
			db := table{fixture: start(t)}
			for _, database := range []string{"postgres", name} {
				conn, err := pgx.Connect(t.Context(), fmt.Sprintf("host=%s port=%d user=%s dbname=%s", pg.Dir, pg.Port, pgtest.Super, database))
				require.OK(t, err)
				t.Cleanup(func() { require.OK(t, conn.Close(context.Background())) })
				db.conn = conn
				if database != name {
					db.exec(fmt.Sprintf("DROP DATABASE IF EXISTS %q WITH (FORCE)", name))
					db.exec(fmt.Sprintf("CREATE DATABASE %q OWNER %s", name, pgtest.Role))
				}
			}
			db.exec("SET ROLE " + pgtest.Role)
			ca, err := os.ReadFile(pg.CAFile)
			require.OK(t, err)
			db.create("out", Spec{
				From: "site/#", To: fmt.Sprintf("postgres://localhost:%d/%s", pg.Port, name),
				Options: destination.Options{Username: pgtest.Role, CA: string(ca)}, Password: secret.New(pgtest.Password),
			})
			db.deliver(0, 10)
			test(db)
		})
	}
}

func (db table) value(query string) (text string) {
	db.t.Helper()
	require.OK(db.t, db.conn.QueryRow(db.t.Context(), "SELECT COALESCE(("+query+")::text, '')").Scan(&text))
	return text
}

func (db table) deliver(from, to int) delivery.Status {
	db.t.Helper()
	db.publish(meter1, numbers(from, to)...)
	return db.await("out", idle)
}

// hasOnce waits for the backlog, and checks that a table has each of these numbers once, and that no loss is reported.
func (db table) hasOnce(name string, from, to int) delivery.Status {
	db.t.Helper()
	s := db.await("out", idle)
	got := strings.Fields(db.value(`SELECT string_agg(payload::text, ' ' ORDER BY payload::int) FROM ` + name))
	if !slices.Equal(got, numbers(from, to)) || s.Dropped()+s.Rejected > 0 {
		db.t.Fatalf("%s has %v, want %d to %d; status %+v", name, got, from, to-1, s)
	}
	return s
}

func undecided(s delivery.Status) bool { return len(s.Changed) > 0 }

var quotedCommand = regexp.MustCompile("`keepmq route ([^`]+)`")

// asks waits until the route needs a decision, and checks its reason, its alert and the commands that it offers.
func (db table) asks(reason string, commands ...string) {
	db.t.Helper()
	s := db.await("out", func(s delivery.Status) bool { return undecided(s) && strings.Contains(s.Error, reason) })
	var offered []string
	for _, match := range quotedCommand.FindAllStringSubmatch(s.Error, -1) {
		offered = append(offered, match[1])
	}
	if !slices.Equal(offered, append([]string{"retry out"}, commands...)) || s.State != delivery.Retrying {
		db.t.Errorf("status %+v, want the commands %q", s, commands)
	}
	db.alerted("route.changed")
}

func (db table) accept(resend bool) {
	db.t.Helper()
	require.OK(db.t, db.Accept(db.t.Context(), db.owner, ours, "out", resend))
}

func (db table) restart() {
	db.stop()
	db.run(db.cfg)
}

// Neither a restart nor an edit makes the route forget the column.
func renamedColumn(db table) {
	db.exec(`ALTER TABLE messages RENAME device TO machine`)
	db.publish(meter1, "10")
	db.asks("no longer has a column device", "accept out")
	db.restart()
	db.update("out", Change{Where: new("true")})
	db.asks("no longer has a column device", "accept out")
	_, err := db.ProbeChange(db.t.Context(), db.owner, ours, "out", Change{})
	db.refused(err, errs.Invalid, "would go on waiting")
	db.exec(`ALTER TABLE messages RENAME machine TO device`)
	db.retry("out")
	db.hasOnce("messages WHERE device = 'm1'", 0, 11)
}

func droppedColumn(db table) {
	ctx := db.t.Context()
	db.refused(db.Accept(ctx, db.owner, ours, "out", false), errs.Conflict, "waits for no decision")
	db.exec(`ALTER TABLE messages DROP topic, DROP qos`)
	db.publish(meter1, "10")
	db.asks("column qos", "accept out")
	if db.Accept(ctx, db.key(records.Application{Org: theirs, Role: rbac.Owner}), ours, "out", false) == nil {
		db.t.Error("another organisation may decide")
	}
	db.accept(false)
	if s := db.hasOnce("messages", 0, 11); !slices.Equal(s.Unstored, []string{"topic", "qos"}) {
		db.t.Errorf("status %+v", s)
	}
	db.restart()
	db.deliver(11, 12)
	db.hasOnce("messages", 0, 12)
}

func neededColumn(db table) {
	db.exec(`ALTER TABLE messages RENAME payload TO body`)
	db.publish(meter1, "10")
	db.asks("column payload")
	db.refused(db.Accept(db.t.Context(), db.owner, ours, "out", false), errs.Conflict, "cannot go on like this")
}

// Types that hold as much need no decision, and neither does a new column (confluentinc/kafka-connect-jdbc#1193).
func retypedColumn(db table) {
	db.exec(`ALTER TABLE messages ALTER topic TYPE varchar, ALTER qos TYPE int, ADD note text`)
	db.deliver(10, 11)
	db.exec(`ALTER TABLE messages ALTER time TYPE date`)
	db.publish(meter1, "11")
	db.asks("the column time now has the type date, which rounds", "accept out")
	db.exec(`ALTER TABLE messages ALTER time TYPE bigint USING 0`)
	db.retry("out")
	db.asks("bigint, which cannot hold")
	db.exec(`ALTER TABLE messages ALTER time TYPE timestamptz USING now()`)
	db.retry("out")
	db.hasOnce("messages", 0, 12)
}

// The name stays free for the administrator's own table.
func swappedTable(db table) {
	db.exec(`ALTER TABLE messages RENAME TO old`)
	db.publish(meter1, "10")
	db.asks(`"messages" is now old`, "set out --table old", "accept out")
	db.exec(`CREATE TABLE messages (LIKE old) PARTITION BY RANGE (time); ALTER TABLE messages ATTACH PARTITION old DEFAULT`)
	db.retry("out")
	db.hasOnce("messages", 0, 11)
}

func renamedBoth(db table) {
	db.exec(`ALTER TABLE messages RENAME TO old; ALTER TABLE old RENAME device TO machine`)
	db.publish(meter1, "10")
	db.update("out", Change{Table: new("old")})
	db.await("out", func(s delivery.Status) bool { return slices.Equal(s.Changed, []string{"column device"}) })
	db.exec(`ALTER TABLE old RENAME machine TO device`)
	db.retry("out")
	db.hasOnce("old WHERE device = 'm1'", 0, 11)
}

func movedTable(db table) {
	db.exec(`CREATE SCHEMA archive; ALTER TABLE messages SET SCHEMA archive`)
	db.publish(meter1, "10")
	db.asks("is now archive.messages", "set out --table archive.messages", "accept out")
	db.update("out", Change{Table: new("archive.messages")})
	db.hasOnce("archive.messages", 0, 11)
}

// A new route of the same name starts afresh (confluentinc/kafka-connect-jdbc#849).
func droppedTable(db table) {
	db.stop()
	db.exec(`DROP TABLE messages`)
	db.run(db.cfg)
	db.publish(meter1, "10")
	db.asks(`"messages" is gone`, "accept out")
	db.accept(false)
	db.hasOnce("messages", 10, 11)

	stored, err := db.records(db.t.Context(), ours)
	require.OK(db.t, err)
	p, err := db.planOf(db.t.Context(), stored[0])
	require.OK(db.t, err)
	require.OK(db.t, db.Delete(db.t.Context(), db.owner, ours, "out"))
	db.cfg.Runner.Await(db.t.Context())
	left, err := store.Value[int](store.ForAll(db.t.Context()), db.cfg.DB, `SELECT COUNT(*) FROM route_table`)
	if err != nil || left != 0 {
		db.t.Errorf("%d tables are remembered: %v", left, err)
	}
	db.exec(`DROP TABLE messages`)
	db.create("out", p.spec)
	db.deliver(11, 12)
	db.hasOnce("messages", 11, 12)
}

// Such a route has only the numbers of its commits.
func routeOfAnEarlierRelease(db table) {
	downgrade := func(ctx context.Context, tx *store.Tx) error {
		counts, err := store.Value[string](ctx, tx, `SELECT counts FROM route_count`)
		if err != nil {
			return err
		}
		counts = regexp.MustCompile(`,"(place|last|earliest)":"[^"]*"`).ReplaceAllString(counts, "")
		if err := store.Exec(ctx, tx, `UPDATE route_count SET counts = $1`, counts); err != nil {
			return err
		}
		return store.Exec(ctx, tx, `DELETE FROM route_table`)
	}
	db.stop()
	db.transact(downgrade)
	db.exec(`ALTER TABLE messages RENAME TO old; DELETE FROM keepmq_routes`)
	db.run(db.cfg)
	db.asks(`"messages" is gone, and the route's position is gone`, "accept out", "accept out --resend")
	db.exec(`ALTER TABLE old RENAME TO messages`)
	db.retry("out")
	db.await("out", func(s delivery.Status) bool { return len(s.Changed) == 1 })
	db.accept(false)
	db.deliver(10, 11)
	db.hasOnce("messages", 0, 11)

	db.stop()
	db.transact(downgrade)
	db.run(db.cfg)
	db.await("out", idle)
	db.exec(`ALTER TABLE messages DROP device`)
	db.publish(meter1, "11")
	db.asks("column device", "accept out")
}

// Whatever the owner answers, the ids keep the rows from doubling (Altinity/clickhouse-sink-connector#1185).
func droppedPosition(db table) {
	for i, script := range []string{`DROP TABLE keepmq_routes`, `TRUNCATE keepmq_routes`, `DROP TABLE keepmq_routes`} {
		db.exec(script)
		db.publish(meter1, strconv.Itoa(10+i))
		db.asks("position", "accept out", "accept out --resend")
		if i == 2 {
			db.restart()
			db.setPaused(true)
			db.refused(db.Accept(db.t.Context(), db.owner, ours, "out", false), errs.Conflict, "keepmq route enable out")
			db.setPaused(false)
			db.asks("position", "accept out", "accept out --resend")
		}
		db.accept(i != 1)
		if s := db.hasOnce("messages", 0, 11+i); s.Resent != 0 {
			db.t.Errorf("status %+v", s)
		}
	}
}

func emptiedBoth(db table) {
	db.exec(`DELETE FROM keepmq_routes; DELETE FROM messages WHERE payload::int IN (3, 9)`)
	db.publish(meter1, "10")
	db.asks("position", "accept out", "accept out --resend")
	db.accept(true)
	if s := db.hasOnce("messages", 0, 11); s.Resent != 2 {
		db.t.Errorf("status %+v", s)
	}

	db.exec(`DELETE FROM keepmq_routes; DELETE FROM messages WHERE payload::int = 10`)
	db.publish(meter1, "11")
	db.asks("position", "accept out", "accept out --resend")
	db.accept(false)
	if s := db.await("out", idle); s.Resent != 2 || s.DroppedRewound != 1 {
		db.t.Errorf("without resending: %+v", s)
	}
}

const (
	savePosition    = `CREATE TABLE saved AS TABLE keepmq_routes`
	restorePosition = `DELETE FROM keepmq_routes; INSERT INTO keepmq_routes TABLE saved`
)

// Only the position has gone back. After a restart the route knows the last id of each commit.
func olderPosition(db table) {
	db.exec(savePosition)
	db.deliver(10, 15)
	db.exec(restorePosition)
	db.deliver(15, 16)
	db.stop()
	db.exec(restorePosition)
	db.run(db.cfg)
	db.deliver(16, 17)
	if s := db.hasOnce("messages", 0, 17); s.Resent != 0 {
		db.t.Errorf("status %+v", s)
	}
}

func newerPosition(db table) {
	db.exec(`UPDATE keepmq_routes SET last_offset = last_offset + 1000, retried = 7`)
	db.deliver(10, 12)
	db.exec(`UPDATE keepmq_routes SET last_offset = last_offset + 1000, writer = 'somebody'`)
	db.deliver(12, 14)
	db.hasOnce("messages", 0, 14)
}

// The route sends again what is missing, without being asked.
func restoredDatabase(db table) {
	db.exec(savePosition)
	db.deliver(10, 15)
	db.exec(restorePosition + `; DELETE FROM messages WHERE payload::int >= 12`)
	db.deliver(15, 16)
	if s := db.hasOnce("messages", 0, 16); s.Resent != 3 {
		db.t.Errorf("status %+v", s)
	}
	db.alerted("route.rewound")
}

// Rows that the route may not see are not taken for missing.
func hiddenRows(db table) {
	db.exec(savePosition)
	for i, script := range []string{
		`REVOKE SELECT ON messages FROM CURRENT_USER`,
		`GRANT SELECT ON messages TO CURRENT_USER; ALTER TABLE messages ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
			CREATE POLICY writes ON messages FOR INSERT WITH CHECK (true)`,
	} {
		db.deliver(10+2*i, 11+2*i)
		db.exec(restorePosition + "; " + script)
		db.publish(meter1, strconv.Itoa(11+2*i))
		db.asks("cannot search the table", "accept out", "accept out --resend")
		db.accept(false)
		db.await("out", idle)
	}
	db.exec(`RESET ROLE`)
	db.hasOnce("messages", 0, 14)
}

// What has gone to another place is not missing here, whether or not somebody copies it over.
func spareSchema(db table) {
	db.exec(`CREATE SCHEMA spare`)
	db.update("out", Change{Table: new("spare.messages")})
	db.deliver(10, 15)
	db.exec(`INSERT INTO messages TABLE spare.messages`)
	db.update("out", Change{Table: new("")})
	db.deliver(15, 20)
	db.hasOnce("messages", 0, 20)
	db.update("out", Change{Table: new("spare.messages")})
	db.deliver(20, 21)
	db.hasOnce("spare.messages WHERE payload::int > 14", 20, 21)
}

// One decision holds for all partitions, also for one that is idle. A new one does not create the table again.
func lossInPartitions(db table) {
	db.inCluster()
	topics := db.divide(2)
	db.publish(topics[0], "10")
	db.publish(topics[1], "11")
	db.await("out", idle)
	db.exec(`DROP TABLE keepmq_routes; ALTER TABLE messages DROP device`)
	db.publish(topics[0], "12")
	db.asks("position", "accept out", "accept out --resend")
	db.accept(true)
	db.await("out", idle)
	db.publish(topics[1], "13")
	db.hasOnce("messages", 0, 14)

	db.exec(`ALTER TABLE messages RENAME TO old`)
	db.publish(db.divide(3)[2], "14")
	db.asks("is now old", "set out --table old", "accept out")
	db.exec(`ALTER TABLE old RENAME TO messages`)
	db.retry("out")
	db.hasOnce("messages", 0, 15)
}

// A write has failed for the route, and yet its row is there, as when only the answer to a commit is lost.
func positionGoneAfterALostAnswer(db table) {
	db.exec(trigger(`PERFORM pg_terminate_backend(pg_backend_pid())`))
	db.publish(meter1, "10")
	db.await("out", in(delivery.Retrying))
	id := db.cfg.Runner.Head(db.t.Context(), db.keyOfRoute(), 1)[0]
	db.exec(`DROP TRIGGER on_insert ON messages; DROP TABLE keepmq_routes;
		INSERT INTO messages (time, id, topic, payload, qos, retain) VALUES (now(), '` + id + `', 't', '10', 1, false)`)
	db.retry("out")
	db.asks("position", "accept out", "accept out --resend")
	db.accept(false)
	db.deliver(11, 12)
	db.hasOnce("messages", 0, 12)
}

func (f *fixture) keyOfRoute() delivery.Key {
	stored, err := f.records(f.t.Context(), ours)
	require.OK(f.t, err)
	return stored[0].key
}

// A decision covers only what the route had reported.
func secondLoss(db table) {
	db.exec(`ALTER TABLE messages DROP device`)
	db.publish(meter1, "10")
	db.asks("column device", "accept out")
	db.exec(`ALTER TABLE messages DROP topic`)
	require.OK(db.t, db.cfg.Runner.Accept(db.t.Context(), db.keyOfRoute(), delivery.Acceptance{Parts: []string{"column device"}}))
	db.await("out", func(s delivery.Status) bool { return slices.Equal(s.Changed, []string{"column topic"}) })
	db.accept(false)
	db.hasOnce("messages", 0, 11)
}
