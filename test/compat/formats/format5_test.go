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

// Commit 6d345e2 wrote this folder, and a backup of it, during a rollout to five hawkBit
// devices. Each is named for its state; "liar" was counted as healthy without a download.
func TestFormat5(t *testing.T) {
	t.Parallel()
	d := unpack(t, "format5")
	hasOldRollout(d)
	restore(d)
	hasOldRollout(d)
}

func hasOldRollout(d *fixture.Installation) {
	var secrets struct {
		Org, Key, Token string
		Devices         map[string]string
	}
	text, err := os.ReadFile(filepath.Join(d.Home, "secrets.json"))
	require.OK(d.T, err)
	require.OK(d.T, json.Unmarshal(text, &secrets))
	d.Org = secrets.Org
	d.Start()
	defer d.Server.Kill()

	for name, token := range secrets.Devices { // they had the file, and can still report on it
		device := fixture.HawkBitDevice{Installation: d, Name: "gw:" + name, Token: token}
		device.Closes(device.Poll()["deploymentBase"], "success", "")
	}

	transport := &http.Transport{TLSClientConfig: d.TLS}
	defer transport.CloseIdleConnections()
	api := keepmq.Client{
		Server: fmt.Sprint("https://localhost:", d.Server.HTTPSPort),
		Key:    secrets.Key,
		Token:  secrets.Token,
		HTTP:   &http.Client{Transport: transport},
	}
	rollouts, err := api.ListRollouts(d.T.Context(), d.Org, keepmq.ListRolloutsQuery{})
	require.OK(d.T, err)
	d.Await("the devices show what they run", func() bool {
		devices, err := api.ListRolloutDevices(d.T.Context(), d.Org, rollouts.Items[0].ID, keepmq.ListRolloutDevicesQuery{})
		require.OK(d.T, err)
		got := ""
		for _, x := range devices.Items {
			got += fmt.Sprintf("%s is %s on %q; ", x.ID, x.State, x.Runs)
		}
		return got == `healthy is healthy on "2"; liar is skipped on ""; silent is healthy on "2"; updating is healthy on "2"; waiting is waiting on ""; `
	})
}
