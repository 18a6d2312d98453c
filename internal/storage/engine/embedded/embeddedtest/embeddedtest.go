// Package embeddedtest opens stores in memory.
package embeddedtest

import (
	"context"
	"log/slog"
	"strconv"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/storage/engine/enginetest"
)

// unsealed stores messages as they are.
type unsealed struct{}

func (unsealed) Seal(dst, plain, _ []byte) []byte           { return append(dst, plain...) }
func (unsealed) Open(dst, sealed, _ []byte) ([]byte, error) { return append(dst, sealed...), nil }

// Options returns the options of an empty store in memory.
func Options() embedded.Options {
	return embedded.Options{
		Dir: "0", FS: vfs.NewMem(), Log: slog.New(slog.DiscardHandler), Limits: embedded.Limits{Queue: enginetest.Limits.Queue},
		Sealer: func(context.Context, auth.OrgID) (embedded.Sealer, error) { return unsealed{}, nil },
	}
}

func open(t testing.TB, fs vfs.FS, n int) *embedded.Engine {
	t.Helper()
	o := Options()
	o.Dir, o.FS = strconv.Itoa(n), fs
	e, err := embedded.Open(context.Background(), o)
	require.OK(t, err)
	t.Cleanup(func() { _ = e.Close() })
	return e
}

// A Join builds the engine under test from embedded ones.
type Join func(*testing.T, []engine.Store) engine.Engine

// Stores returns stores for the contract test, each with n embedded engines.
func Stores(n int, join Join) func(*testing.T) enginetest.Store {
	return func(*testing.T) enginetest.Store { return &store{n: n, join: join, fs: vfs.NewCrashableMem()} }
}

type store struct {
	n    int
	join Join
	fs   *vfs.MemFS
	open []*embedded.Engine
}

func (s *store) Open(t *testing.T) engine.Engine {
	s.Close(t)
	var all []engine.Store
	for i := range s.n {
		e := open(t, s.fs, i)
		s.open, all = append(s.open, e), append(all, e)
	}
	return s.join(t, all)
}

func (s *store) Close(t *testing.T) {
	for _, e := range s.open {
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	}
	s.open = nil
}

func (s *store) Crash(t *testing.T) {
	synced := s.fs.CrashClone(vfs.CrashCloneCfg{})
	s.Close(t)
	s.fs = synced
}
