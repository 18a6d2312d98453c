package crash

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/server"
)

// unpack returns a desk for the folder of an earlier release. Each has 40 numbered messages
// queued for the client "idle" and a retained one. Its server was killed while that client
// was connected, so the session does not expire with the age of the file.
func unpack(t *testing.T, name string) *desk {
	dir := t.TempDir()
	run(t, "tar", "--no-same-owner", "-xzf", "testdata/"+name+".tar.gz", "-C", dir)
	d := &desk{world: &world{t: t, dir: filepath.Join(dir, "data")}, home: dir}
	password, err := os.ReadFile(filepath.Join(dir, "password"))
	d.must(err)
	d.user.Username, d.user.Password = "plain1/someone", strings.TrimSpace(string(password))
	return d
}

// Commit 4794031 wrote this folder in two runs.
func TestFormat1(t *testing.T) { unpack(t, "format1").hasOldMessages() }

// Commit e15a13c wrote this folder, and a backup of it.
func TestFormat2(t *testing.T) {
	d := unpack(t, "format2")
	d.hasOldMessages()
	d.dir += "-restored"
	run(t, server.Program(t), "restore", "--from", d.home+"/backup", "--identity", d.home+"/key.txt", "--data", d.dir)
	d.hasOldMessages()
}

// Commit f5eeec9 upgraded the folder of format 2 to this one. It also becomes a cluster.
func TestFormat3(t *testing.T) {
	d := unpack(t, "format3")
	d.hasOldMessages()
	run(t, server.Program(t), "cluster", "init", "--data", d.dir, "--groups", "2", "--address", fmt.Sprint("127.0.0.1:", server.FreePort(t)))
	d.hasOldMessages()
	if !strings.Contains(d.s.Log(), "starting as a cluster node") {
		t.Error("the server is not a cluster")
	}
}

// Commit f921f4f wrote this folder, and a backup of it. It has a webhook and an address
// for alerts, which go on getting every detail.
func TestFormat4(t *testing.T) {
	d := unpack(t, "format4")
	d.hasOldDestinations()
	d.hasOldMessages()
	d.dir += "-restored"
	run(t, server.Program(t), "restore", "--from", d.home+"/backup", "--identity", d.home+"/key.txt", "--data", d.dir)
	d.hasOldDestinations()
	d.hasOldMessages()
}

func (d *desk) hasOldDestinations() {
	t := d.t
	apiKey, err := os.ReadFile(filepath.Join(d.home, "apikey"))
	d.must(err)
	key, token, _ := strings.Cut(strings.TrimSpace(string(apiKey)), ":")
	d.start()
	defer d.s.Kill()
	transport := &http.Transport{TLSClientConfig: d.tls}
	defer transport.CloseIdleConnections()
	api := keepmq.Client{Server: fmt.Sprint("https://localhost:", d.s.HTTPSPort), Key: key, Token: token, HTTP: &http.Client{Transport: transport}}
	hooks, err := api.ListWebhooks(t.Context(), "plain1")
	d.must(err)
	if len(hooks.Items) != 1 || hooks.Items[0].Events != "artifact.*" || hooks.Items[0].Withheld != "" {
		t.Errorf("webhooks: %+v", hooks.Items)
	}
	list, err := api.GetAlertEmails(t.Context(), "plain1")
	d.must(err)
	if !slices.Equal(list.Emails, []string{"ops@example.com"}) || list.Withheld != "" {
		t.Errorf("addresses: %+v", list)
	}
}

// expectedErrors are those of a restored server that misses its backup disk, and whose last
// backup is as old as the folder.
var expectedErrors = regexp.MustCompile(`level=ERROR .*(mount the disk|There has been no)`)

func (d *desk) hasOldMessages() {
	t := d.t
	for range 2 {
		d.start()
		c, _ := d.raw(d.someone("idle"), mqtt.V5, false, mqtt.SessionNeverExpires)
		for i := 1; i <= 40; i++ {
			if p, ok := c.next().(*mqtt.Publish); !ok || string(p.Payload) != fmt.Sprint(i) {
				t.Fatalf("message %d: %+v", i, p)
			}
		}
		c.write(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "kept"}}})
		if !c.gets("kept") {
			t.Error("the retained message is gone")
		}
		d.s.Kill()
		c.close()
		if log := d.s.Log(); strings.Count(log, "level=ERROR") > len(expectedErrors.FindAllString(log, -1)) {
			t.Error(d.s.Log())
		}
	}
}
