// Package servicestest builds a server's services for the tests of front ends, in the same way as the program does.
package servicestest

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/services"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// New builds all services on base and on the engine in p. It opens the other stores, and gives defaults to the
// inputs that the test has left out. No background work runs.
func New(t testing.TB, base *registrytest.Fixture, c services.Config, p services.Process) *services.Set {
	t.Helper()
	c.DB, c.Ring, c.Audit, c.Registry, c.Log = base.DB, base.Ring, base.Audit, base.Registry, base.Log
	if c.URL == nil {
		c.URL = func() string { return "https://localhost" }
	}
	if c.LimitLog == nil {
		c.LimitLog = quota.NewLog(nil)
	}
	if c.Webhooks == nil {
		c.Webhooks = webhook.New(webhook.Guard{}, nil)
	}
	c.Post = mailqueue.New(mailqueue.Config{DB: c.DB, Ring: c.Ring, Mail: new(mail.Sender), Server: c.URL, Log: c.Log})
	set, err := services.New(t.Context(), c)
	require.OK(t, err)

	p.Blobs, err = blob.Open(filepath.Join(base.Dir, "artifacts"), c.Ring)
	require.OK(t, err)
	sealer := func(ctx context.Context, org auth.OrgID) (tsdb.Sealer, error) { return c.Ring.Sealer(ctx, org) }
	p.Readings, err = tsdb.Open(tsdb.Options{Dir: filepath.Join(base.Dir, "history"), Log: c.Log, Sealer: sealer})
	require.OK(t, err)
	t.Cleanup(func() {
		set.History.Run(t.Context()) // the context has ended, so this only stops the recorders
		if err := p.Readings.Close(); err != nil {
			t.Error(err)
		}
	})
	require.OK(t, set.Open(t.Context(), p))
	return set
}
