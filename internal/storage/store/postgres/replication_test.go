package postgres_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/postgres"
	"github.com/keepmq/keepmq/internal/storage/store/postgres/pgtest"
)

func TestReplication(t *testing.T) {
	primary, replica := pgtest.StartPair(t)
	ctx := t.Context()
	c := pgtest.Hosts(&pgtest.Server{Dir: t.TempDir()}, replica, primary, primary) // one is down, and one is named twice
	c.Leads = func() bool { return true }
	db, err := postgres.Open(ctx, c)
	require.OK(t, err)
	defer db.Close()

	// A deposed leader that wakes up leaves its successor's connections alone.
	deposed, attempts := c, 0
	waking, giveUp := context.WithCancel(ctx)
	defer giveUp()
	deposed.Leads = func() bool {
		if attempts++; attempts == 3 {
			giveUp()
		}
		return false
	}
	if _, err := postgres.Open(waking, deposed); err == nil {
		t.Fatal("a deposed leader has taken the database")
	}

	servers, err := postgres.FindServers(ctx, c)
	require.OK(t, err)
	defer servers.Close()
	if !servers.Writable.Led || servers.Replica.Led || servers.Failures == nil {
		t.Errorf("found %+v", servers)
	}
	require.OK(t, servers.AwaitReplica(ctx))
	err = servers.Writable.Update(store.ForAll(ctx), func(tx *store.Tx) error { return store.Exec(ctx, tx, `DELETE FROM data_key`) })
	if err == nil {
		t.Error("a Server has written")
	}

	// The replica's time stands still while nothing is written (bucardo/check_postgres#121).
	idle := time.Now().Truncate(time.Microsecond)
	require.OK(t, db.Heartbeat(ctx))
	waiting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for replayed := (time.Time{}); replayed.Before(idle); time.Sleep(20 * time.Millisecond) {
		replayed, err = servers.Replica.Replayed(waiting)
		require.OK(t, err)
	}

	// A replica that has replayed all that it has received looks current (EnterpriseDB/repmgr#519).
	replica.Disconnect(t)
	brief, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	if servers.AwaitReplica(brief) == nil {
		t.Error("a disconnected replica counts as following")
	}
}

func TestEveryHostOfAURLIsAsked(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so nothing is dialled
	_, err := postgres.FindServers(ctx, postgres.Config{DSN: secret.New("postgresql://keepmq:hidden@127.0.0.1:1,127.0.0.1:2/keepmq?sslmode=verify-full")})
	if text := fmt.Sprint(err); !strings.Contains(text, "127.0.0.1:1") || !strings.Contains(text, "127.0.0.1:2") || strings.Contains(text, "hidden") {
		t.Error(err)
	}
}
