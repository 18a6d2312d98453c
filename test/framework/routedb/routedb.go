// Package routedb starts destinations for the tests of routes: a PostgreSQL database behind a faulty proxy, and InfluxDB.
package routedb

import (
	"context"
	"fmt"
	"net"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store/postgres/pgtest"
	"github.com/keepmq/keepmq/test/framework/faultproxy"
	"github.com/keepmq/keepmq/test/framework/server"
)

// Allow is the configuration that lets a server reach the database.
const Allow = "routes: {allow: [127.0.0.0/8]}\n"

// The credentials of the database, and its name.
const (
	User     = pgtest.Role
	Password = pgtest.Password
	Name     = "plant"
)

// numberRows adds the column arrival to each new table. A row's position does not show when it
// was written: a short row may fill the gap in an earlier page.
const numberRows = `CREATE FUNCTION number_rows() RETURNS event_trigger LANGUAGE plpgsql AS $$
	DECLARE name text;
	BEGIN
		FOR name IN SELECT object_identity FROM pg_event_trigger_ddl_commands() WHERE command_tag = 'CREATE TABLE' LOOP
			EXECUTE 'ALTER TABLE ' || name || ' ADD arrival bigint GENERATED ALWAYS AS IDENTITY';
		END LOOP;
	END$$;
	CREATE EVENT TRIGGER number_rows ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION number_rows()`

// A Database has a server of its own, and ends with the test.
type Database struct {
	*faultproxy.Proxy
	Port   string // of the proxy, on localhost
	CAFile string
	CA     string

	t     *testing.T
	admin *pgx.Conn
}

// Start returns an empty Database.
func Start(t *testing.T) *Database {
	t.Helper()
	s := pgtest.StartTLS(t, server.FreePort(t))
	db := &Database{Proxy: faultproxy.New(t), CAFile: s.CAFile, t: t}
	ca, err := os.ReadFile(s.CAFile)
	require.OK(t, err)
	db.CA = string(ca)
	address, err := db.Forward(fmt.Sprint("localhost:", s.Port))
	require.OK(t, err)
	_, db.Port, err = net.SplitHostPort(address)
	require.OK(t, err)
	db.connect(s, "postgres")
	db.Exec("CREATE DATABASE " + Name + " OWNER " + User + " STRATEGY file_copy")
	db.connect(s, Name)
	db.Exec(numberRows)
	return db
}

func (db *Database) connect(s pgtest.TLSServer, name string) {
	conn, err := pgx.Connect(db.t.Context(), fmt.Sprintf("host=%s port=%d user=%s dbname=%s", s.Dir, s.Port, pgtest.Super, name))
	require.OK(db.t, err)
	db.t.Cleanup(func() { _ = conn.Close(context.Background()) }) // the test is over
	db.admin = conn
}

// URL returns the address of the database behind the proxy.
func (db *Database) URL() string { return "postgres://localhost:" + db.Port + "/" + Name }

// Route returns the API's definition of a route into the table messages.
func (db *Database) Route(name, from string) map[string]string {
	return map[string]string{"name": name, "from": from, "to": db.URL(), "username": User, "password": Password, "ca": db.CA}
}

// Exec runs SQL as the superuser, bypassing the proxy.
func (db *Database) Exec(script string) {
	db.t.Helper()
	_, err := db.admin.Exec(db.t.Context(), script)
	require.OK(db.t, err)
}

// Column returns an expression's text for each row of a table, in the order in which they were written.
func (db *Database) Column(expression, table string) []string {
	db.t.Helper()
	rows, err := db.admin.Query(db.t.Context(), "SELECT ("+expression+")::text FROM "+table+" ORDER BY arrival")
	require.OK(db.t, err)
	all, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.OK(db.t, err)
	return all
}
