package crash

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/test/server"
)

// Commit 6d345e2 wrote this folder, and a backup of it, during a rollout to five hawkBit
// devices. Each is named for its state; "liar" was counted as healthy without a download.
func TestFormat5(t *testing.T) {
	home := t.TempDir()
	run(t, "tar", "--no-same-owner", "-xzf", "testdata/format5.tar.gz", "-C", home)
	d := &desk{world: &world{t: t, dir: filepath.Join(home, "data")}, home: home}
	d.hasOldRollout()
	d.dir += "-restored"
	run(t, server.Program(t), "restore", "--from", home+"/backup", "--identity", home+"/key.txt", "--data", d.dir)
	d.hasOldRollout()
}

func (d *desk) hasOldRollout() {
	var secrets struct {
		Org, Key, Token string
		Devices         map[string]string
	}
	text, err := os.ReadFile(filepath.Join(d.home, "secrets.json"))
	d.must(err)
	d.must(json.Unmarshal(text, &secrets))
	d.org = secrets.Org
	d.start()
	defer d.s.Kill()

	for name, token := range secrets.Devices { // they had the file, and can still report on it
		device := hawkBitDevice{d, "gw:" + name, token}
		device.closes(device.poll()["deploymentBase"], "success", "")
	}

	transport := &http.Transport{TLSClientConfig: d.tls}
	defer transport.CloseIdleConnections()
	api := keepmq.Client{
		Server: fmt.Sprint("https://localhost:", d.s.HTTPSPort),
		Key:    secrets.Key,
		Token:  secrets.Token,
		HTTP:   &http.Client{Transport: transport},
	}
	rollouts, err := api.ListRollouts(d.t.Context(), d.org, keepmq.ListRolloutsQuery{})
	d.must(err)
	d.await("the devices show what they run", func() bool {
		devices, err := api.ListRolloutDevices(d.t.Context(), d.org, rollouts.Items[0].ID, keepmq.ListRolloutDevicesQuery{})
		d.must(err)
		got := ""
		for _, x := range devices.Items {
			got += fmt.Sprintf("%s is %s on %q; ", x.ID, x.State, x.Runs)
		}
		return got == `healthy is healthy on "2"; liar is skipped on ""; silent is healthy on "2"; updating is healthy on "2"; waiting is waiting on ""; `
	})
}
