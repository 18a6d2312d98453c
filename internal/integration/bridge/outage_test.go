package bridge

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestEngineOutage(t *testing.T) {
	ctx, dir, log := t.Context(), t.TempDir(), slog.New(slog.DiscardHandler)
	db := dbtest.Open(t, dir)
	ring, err := keyring.Open(ctx, dir, db)
	if err != nil {
		t.Fatal(err)
	}
	c := Config{
		Applications: registry.New(registry.Config{DB: db, Ring: ring, Log: log}).Applications,
		Verifier:     registry.New(registry.Config{DB: db, Ring: ring, Log: log}).Verifier,
		Log:          log,
	}
	synctest.Test(t, func(t *testing.T) {
		dials := 0
		c.Local = func() client.Config {
			tlsConfig := &tls.Config{MinVersion: tls.VersionTLS12}
			return client.Config{Address: "localhost:1", TLS: tlsConfig, Dial: func(context.Context, string, string) (net.Conn, error) {
				dials++
				return nil, net.ErrClosed
			}}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second-time.Millisecond)
		defer cancel()
		newRun(c, applications.Bridge{Org: "ours00", Name: "b", Key: "k"}).run(ctx)
		if dials != 20 {
			t.Errorf("%d attempts in 20 seconds, want one a second", dials)
		}
	})
}

func TestMain(m *testing.M) {
	os.Exit(dbtest.Main(m))
}
