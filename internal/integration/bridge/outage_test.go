package bridge

import (
	"context"
	"crypto/tls"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestEngineOutage(t *testing.T) {
	base := registrytest.New(t)
	c := Config{
		Applications: base.Registry.Applications,
		Verifier:     base.Registry.Verifier,
		Log:          base.Log,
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
