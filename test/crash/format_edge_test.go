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

// The last release with format 6 wrote this folder, and a backup of it. sensor-1 has two
// versions of an edge configuration.
func TestFormat6(t *testing.T) {
	home := t.TempDir()
	run(t, "tar", "--no-same-owner", "-xzf", "testdata/format6.tar.gz", "-C", home)
	d := &desk{world: &world{t: t, dir: filepath.Join(home, "data")}, home: home}
	d.hasOldEdgeVersions()
	d.dir += "-restored"
	run(t, server.Program(t), "restore", "--from", home+"/backup", "--identity", home+"/key.txt", "--data", d.dir)
	d.hasOldEdgeVersions()
}

func (d *desk) hasOldEdgeVersions() {
	var secrets struct{ Org, Key, Token, Text string }
	text, err := os.ReadFile(filepath.Join(d.home, "secrets.json"))
	d.must(err)
	d.must(json.Unmarshal(text, &secrets))
	d.start()
	defer d.s.Kill()

	transport := &http.Transport{TLSClientConfig: d.tls}
	defer transport.CloseIdleConnections()
	api := keepmq.Client{
		Server: fmt.Sprint("https://localhost:", d.s.HTTPSPort),
		Key:    secrets.Key,
		Token:  secrets.Token,
		HTTP:   &http.Client{Transport: transport},
	}
	v, err := api.GetEdgeVersion(d.t.Context(), secrets.Org, "sensor-1", "latest")
	if err != nil || v.Number != 2 || v.Text != secrets.Text || v.Fleet != "" {
		d.t.Errorf("the newest version is %+v: %v", v, err)
	}
	result, err := api.ApplyEdgeFleet(d.t.Context(), secrets.Org, "sensors", keepmq.EdgeFleetChange{Type: "sensor", Text: "sources: []"})
	if err != nil || result.Manual != 1 {
		d.t.Errorf("a fleet does not leave the configured device alone: %+v, %v", result, err)
	}
}
