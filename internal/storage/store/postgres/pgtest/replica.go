package pgtest

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/internal/storage/store/postgres"
)

// Replicated is the database of StartPair. It has no schema yet.
const Replicated = "replicated"

// StartPair starts two new servers: a primary, and a replica that streams from it.
func StartPair(t testing.TB) (primary, replica *Server) {
	t.Helper()
	if _, err := program("postgres"); err != nil {
		testtool.Missing(t, "PostgreSQL")
	}
	settings := []string{"wal_level = replica", "max_wal_senders = 2", "wal_keep_size = 128MB"}
	primary, err := start(nil, settings...)
	require.OK(t, err)
	settings = append(settings, fmt.Sprintf("primary_conninfo = 'host=%s user=%s'", primary.Dir, Super))
	require.OK(t, primary.create(Replicated, ""))
	replica, err = startFrom(primary, nil, settings...)
	require.OK(t, err)
	return primary, replica
}

// baseBackup makes dir the folder of a replica of an idle server.
func (s *Server) baseBackup(dir string) error {
	if err := s.administer("CHECKPOINT"); err != nil {
		return err
	}
	// The replica takes the log from the stream, so it does not matter how much of that is copied.
	const script = `cp -a "$1/data" "$2" && mv "$2/data/postmaster.pid" "$2/data/standby.signal"`
	if out, err := exec.Command("sh", "-c", script, "sh", s.Dir, dir).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// Hosts returns a configuration for Replicated that lists all of the servers.
func Hosts(servers ...*Server) postgres.Config {
	var dirs []string
	for _, s := range servers {
		dirs = append(dirs, s.Dir)
	}
	all := Server{Dir: strings.Join(dirs, ","), port: 5432}
	return all.Config(Replicated)
}

// Disconnect ends the streaming of a replica.
func (s *Server) Disconnect(t testing.TB) {
	t.Helper()
	const await = `DO $$ BEGIN WHILE EXISTS (SELECT FROM pg_stat_wal_receiver) LOOP PERFORM pg_sleep(0.02); END LOOP; END $$`
	Exec(t, s.Config("postgres"), `ALTER SYSTEM SET primary_conninfo = ''`, `SELECT pg_reload_conf()`, await)
}

// Promote makes a replica writable.
func (s *Server) Promote(t testing.TB) {
	t.Helper()
	Exec(t, s.Config("postgres"), `SELECT pg_promote()`)
}
