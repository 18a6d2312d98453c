package formats

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

// The last release with format 10 wrote this folder, and a backup of it. The type sensor has a schema
// for its events, and there is the route copy.
func TestFormat10(t *testing.T) {
	t.Parallel()
	d := unpack(t, "format10")
	hasOldRoute(d)
	restore(d)
	hasOldRoute(d)
}

func hasOldRoute(d *fixture.Installation) {
	var old struct {
		Key, Token string
		Welcome    server.Welcome
	}
	text, err := os.ReadFile(filepath.Join(d.Home, "secrets.json"))
	require.OK(d.T, err)
	require.OK(d.T, json.Unmarshal(text, &old))
	d.Org, d.Initial = old.Welcome.Org, old.Welcome
	d.Start()
	defer d.Server.Kill()

	transport := &http.Transport{TLSClientConfig: d.TLS.Clone()}
	defer transport.CloseIdleConnections()
	ctx := d.T.Context()
	api := keepmq.Client{Server: fmt.Sprint("https://localhost:", d.Server.HTTPSPort), Key: old.Key, Token: old.Token, HTTP: &http.Client{Transport: transport}}
	_, err = api.GetEventSchema(ctx, d.Org, "sensor")
	require.OK(d.T, err)
	d.Await("the route runs", func() bool {
		r, err := api.GetRoute(ctx, d.Org, "copy")
		return err == nil && r.Status.State == "running"
	})
	_, err = api.SendCommand(ctx, d.Org, keepmq.NewCommand{Devices: []string{"sensor:sensor-1"}, Name: "stop"})
	require.OK(d.T, err)
	d.NextCommand(d.AwaitingCommands(), "stop")
}
