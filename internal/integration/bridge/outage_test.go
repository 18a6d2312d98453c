package bridge

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt"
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

// A receiver that sends the bridge away has not refused the next message.
func TestDisconnectLosesNoMessage(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.TLS = &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"mqtt"}}
	received, markReceived := context.WithCancel(t.Context())
	server.Config.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){"mqtt": func(_ *http.Server, nc *tls.Conn, _ http.Handler) {
		_, _ = nc.Write((&mqtt.Connack{}).Append(nil, mqtt.V5))
		_, _ = nc.Write((&mqtt.Publish{Topic: []byte("a"), QoS: 1, PacketID: 1}).Append(nil, mqtt.V5))
		<-received.Done()
		_, _ = nc.Write((&mqtt.Disconnect{Code: mqtt.UseAnotherServer}).Append(nil, mqtt.V5))
		_, _ = io.Copy(io.Discard, nc)
	}}
	server.StartTLS()
	defer server.Close()
	defer markReceived()
	trust := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool(), NextProtos: []string{"mqtt"}}
	trust.RootCAs.AddCert(server.Certificate())
	c, err := client.Dial(t.Context(), client.Config{Address: server.Listener.Addr().String(), ClientID: "bridge", TLS: trust})
	require.OK(t, err)
	defer c.Abort()
	m, err := c.Receive(t.Context())
	require.OK(t, err)
	markReceived()
	<-c.Done()
	out, _ := routes(t, "us", applications.BridgeRoute{Direction: "out", Filter: "#", QoS: 1})
	f := &flow{plan: out, from: c, to: c, state: new(status)}
	if err := f.take(t.Context(), m); errs.CodeOf(err) != errs.Unavailable {
		t.Errorf("got %v, want an error that has the bridge connect again", err)
	}
}

func TestMain(m *testing.M) {
	os.Exit(dbtest.Main(m))
}
