// Package registrytest opens the dependencies that the tests of every service need: a database,
// a key ring, a certificate authority, an audit log and a registry, all of them real.
// The package's TestMain must call dbtest.Main.
package registrytest

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/loginservice/logintest"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// A Fixture is the state in one data folder. It is closed when its test ends.
type Fixture struct {
	Dir      string
	DB       store.DB
	Ring     *keyring.Ring
	CA       *ca.CA
	Audit    *audit.Log
	Registry *registry.Registry
	Log      *slog.Logger
}

// New returns a fixture in a new folder, without organisations or people.
func New(t testing.TB) *Fixture {
	t.Helper()
	return Open(t, t.TempDir(), registry.Config{})
}

// Open opens the state in dir, as a start of the server does. It sets DB, Ring and Issuer
// of the registry's configuration. Without a Log, nothing is logged.
func Open(t testing.TB, dir string, config registry.Config) *Fixture {
	t.Helper()
	db := dbtest.Open(t, dir)
	ring, err := keyring.Open(t.Context(), dir, db)
	require.OK(t, err)
	authority, err := ca.Open(t.Context(), db, ring)
	require.OK(t, err)
	auditLog, err := audit.Open(t.Context(), db, ring)
	require.OK(t, err)
	config.DB = db
	config.Ring = ring
	config.Issuer = authority
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	config.LoginServices = logintest.Config()
	return &Fixture{Dir: dir, DB: db, Ring: ring, CA: authority, Audit: auditLog, Registry: registry.New(config), Log: config.Log}
}

// OpenEngine opens the folder's message store until the test ends.
func (f *Fixture) OpenEngine(t testing.TB) *partition.Local {
	t.Helper()
	engine, err := partition.OpenLocal(context.Background(), f.EngineOptions())
	require.OK(t, err)
	t.Cleanup(func() {
		if err := engine.Close(); err != nil {
			t.Error(err)
		}
	})
	return engine
}

// EngineOptions returns the options of the folder's message store, for a test that opens and closes it itself.
func (f *Fixture) EngineOptions() embedded.Options {
	return embedded.Options{
		Dir: filepath.Join(f.Dir, "messages"),
		Log: f.Log,
		Sealer: func(ctx context.Context, org auth.OrgID) (embedded.Sealer, error) {
			return f.Ring.Sealer(ctx, org)
		},
	}
}
