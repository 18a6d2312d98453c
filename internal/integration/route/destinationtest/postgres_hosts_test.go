package destinationtest

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/integration/route/postgres"
)

func TestPostgresFindsWritableHost(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	host, name := db.config.URL.Host, db.config.URL.Path[1:]
	db.config.URL = require.Value(postgres.ParseURL("postgres://[::1]:1,localhost:2,localhost/" + name + "?channel_binding=require"))
	// One server plays both parts.
	readOnly := map[string]string{"localhost:2": "on", "localhost:5432": "off"}
	db.config.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if readOnly[address] == "" {
			return nil, errs.E(errs.Denied, "not allowed")
		}
		db.exec("ALTER DATABASE " + name + " SET default_transaction_read_only = " + readOnly[address])
		return new(net.Dialer).DialContext(ctx, network, host)
	}
	db.deliver(nil, message(1))
	db.holds(message(1))
	readOnly["localhost:5432"] = "on"
	db.failsToOpen("[::1]:1: not allowed; localhost:2: it is read-only; localhost:5432: it is read-only")
}

func TestPostgresSocketAndChannelBinding(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	s, _ := postgresServer(t)
	overTCP, name := db.fixture, db.config.URL.Path[1:]
	db.config.URL = require.Value(postgres.ParseURL(fmt.Sprintf("postgres:///%s?host=%s&port=%d", name, s.Dir, s.Port)))
	db.failsToOpen("routes.sockets")
	db.config.Sockets = []string{fmt.Sprintf("%s/.s.PGSQL.%d", s.Dir, s.Port)}
	db.failsToOpen("must ask for a password")

	file := db.column("SHOW hba_file")[0]
	rules := fmt.Sprintf("local %[1]s all scram-sha-256\nhost %[1]s all all password\n%s", name, require.Value(os.ReadFile(file)))
	writeFile(t, filepath.Dir(file), filepath.Base(file), rules)
	const loadTime = "SELECT pg_conf_load_time()::text"
	before := db.column(loadTime)[0]
	db.exec("SELECT pg_reload_conf()")
	for ctx := limited(t); db.column(loadTime)[0] == before && ctx.Err() == nil; {
		db.exec("SELECT pg_sleep(0.005)")
	}
	db.deliver(nil, message(1))
	encoded := require.Value(postgres.ParseURL(fmt.Sprintf("postgres://%s:%d/%s", url.PathEscape(s.Dir), s.Port, name)))
	db.config.URL = require.Value(postgres.ParseURL(encoded.String()))
	db.deliver(nil, message(2))
	db.holds(messages(1, 2)...)
	wrongSecret(t, db.fixture)

	overTCP.open()
	overTCP.config.URL.RawQuery = "channel_binding=require"
	overTCP.failsToOpen("channel")
}
