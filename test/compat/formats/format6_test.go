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
)

// The last release with format 6 wrote this folder, and a backup of it. sensor-1 has two
// versions of an edge configuration.
func TestFormat6(t *testing.T) {
	t.Parallel()
	d := unpack(t, "format6")
	hasOldEdgeVersions(d)
	restore(d)
	hasOldEdgeVersions(d)
}

func hasOldEdgeVersions(d *fixture.Installation) {
	var secrets struct{ Org, Key, Token, Text string }
	text, err := os.ReadFile(filepath.Join(d.Home, "secrets.json"))
	require.OK(d.T, err)
	require.OK(d.T, json.Unmarshal(text, &secrets))
	d.Start()
	defer d.Server.Kill()

	transport := &http.Transport{TLSClientConfig: d.TLS}
	defer transport.CloseIdleConnections()
	api := keepmq.Client{
		Server: fmt.Sprint("https://localhost:", d.Server.HTTPSPort),
		Key:    secrets.Key,
		Token:  secrets.Token,
		HTTP:   &http.Client{Transport: transport},
	}
	v, err := api.GetEdgeVersion(d.T.Context(), secrets.Org, "sensor-1", "latest")
	if err != nil || v.Number != 2 || v.Text != secrets.Text || v.Fleet != "" {
		d.T.Errorf("the newest version is %+v: %v", v, err)
	}
	result, err := api.ApplyEdgeFleet(d.T.Context(), secrets.Org, "sensors", keepmq.EdgeFleetChange{Type: "sensor", Text: "sources: []"})
	if err != nil || result.Manual != 1 {
		d.T.Errorf("a fleet does not leave the configured device alone: %+v, %v", result, err)
	}
}
