package postgres_test

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/storage/store/postgres"
	"github.com/keepmq/keepmq/internal/storage/store/postgres/pgtest"
)

func TestNewConnectionsUseThePresentPasswordAndCA(t *testing.T) {
	port := freePort(t)
	s := pgtest.StartTLS(t, port)
	admin := s.Config("postgres")
	pgtest.Exec(t, admin, `ALTER DATABASE postgres OWNER TO `+pgtest.Owner)
	query := url.Values{"sslmode": {"verify-full"}, "sslrootcert": {s.CAFile}}.Encode()
	var file atomic.Pointer[secret.String]
	write := func(password, database string) {
		u := url.URL{Scheme: "postgresql", User: url.UserPassword(pgtest.Role, password), Host: fmt.Sprint("localhost:", port), Path: database, RawQuery: query}
		dsn := secret.New(u.String())
		file.Store(&dsn)
	}
	write(pgtest.Password, "/postgres")
	read := func() (secret.String, error) { return *file.Load(), nil }
	db := require.Value(postgres.Open(t.Context(), postgres.Config{DSN: *file.Load(), ReadDSN: read, OwnerDSN: admin.OwnerDSN}))
	t.Cleanup(func() { _ = db.Close() }) // the test ends with broken connections

	const disconnect = `SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE usename = '` + pgtest.Role + `'`
	recovers := func(condition string) {
		t.Helper()
		pgtest.Exec(t, admin, disconnect)
		require.EventuallyOK(t, 30*time.Second, condition, func() error { return db.SetFolderStamp(t.Context(), 1) })
		require.EventuallyOK(t, 30*time.Second, "the lock is held again", func() error { return postgres.CheckLockHeld(t.Context(), db) })
	}
	fails := func(want string) {
		t.Helper()
		pgtest.Exec(t, admin, disconnect)
		require.Eventually(t, 30*time.Second, "the error says: "+want, func() bool {
			_, err := postgres.FolderStamp(t.Context(), db)
			return strings.Contains(errs.Message(err), want)
		})
	}

	write("second", "/postgres")
	recovers("the old password is used while the database has it")
	pgtest.Exec(t, admin, `ALTER ROLE `+pgtest.Role+` PASSWORD 'second'`)
	recovers("the new password is used")

	ca := require.Value(os.ReadFile(s.CAFile))
	otherCA := pgtest.StartTLS(t, freePort(t)).CAFile
	require.OK(t, os.WriteFile(s.CAFile, require.Value(os.ReadFile(otherCA)), 0o600))
	fails("cannot be reached")
	require.OK(t, os.WriteFile(s.CAFile, ca, 0o600))

	write("third", "/other")
	recovers("a URL of another database is not followed")
	pgtest.Exec(t, admin, `ALTER ROLE `+pgtest.Role+` PASSWORD 'third'`)
	fails("restart KeepMQ")
}

func freePort(t *testing.T) int {
	t.Helper()
	l := require.Value(net.Listen("tcp", "127.0.0.1:0"))
	require.OK(t, l.Close())
	return l.Addr().(*net.TCPAddr).Port
}
