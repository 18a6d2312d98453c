package formats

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
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

// unpackQueued is unpack for the formats 1 to 4. Each has 40 numbered messages
// queued for the client "idle" and a retained one. Its server was killed while that client
// was connected, so the session does not expire with the age of the file.
func unpackQueued(t *testing.T, name string) *fixture.Installation {
	d := unpack(t, name)
	password, err := os.ReadFile(filepath.Join(d.Home, "password"))
	require.OK(t, err)
	d.User.Username, d.User.Password = "plain1/someone", strings.TrimSpace(string(password))
	return d
}

// Commit 4794031 wrote this folder in two runs.
func TestFormat1(t *testing.T) {
	t.Parallel()
	hasOldMessages(unpackQueued(t, "format1"))
}

// Commit e15a13c wrote this folder, and a backup of it.
func TestFormat2(t *testing.T) {
	t.Parallel()
	d := unpackQueued(t, "format2")
	hasOldMessages(d)
	restore(d)
	hasOldMessages(d)
}

// Commit f5eeec9 upgraded the folder of format 2 to this one. It also becomes a cluster.
func TestFormat3(t *testing.T) {
	t.Parallel()
	d := unpackQueued(t, "format3")
	hasOldMessages(d)
	fixture.Run(t, server.Program(t), "cluster", "init", "--data", d.Dir, "--groups", "2", "--address", fmt.Sprint("127.0.0.1:", server.FreePort(t)))
	hasOldMessages(d)
	if !strings.Contains(d.Server.Log(), "starting as a cluster node") {
		t.Error("the server is not a cluster")
	}
}

// Commit f921f4f wrote this folder, and a backup of it. It has a webhook and an address
// for alerts, which go on getting every detail.
func TestFormat4(t *testing.T) {
	t.Parallel()
	d := unpackQueued(t, "format4")
	hasOldDestinations(d)
	hasOldMessages(d)
	restore(d)
	hasOldDestinations(d)
	hasOldMessages(d)
}

func hasOldDestinations(d *fixture.Installation) {
	t := d.T
	apiKey, err := os.ReadFile(filepath.Join(d.Home, "apikey"))
	require.OK(d.T, err)
	key, token, _ := strings.Cut(strings.TrimSpace(string(apiKey)), ":")
	d.Start()
	defer d.Server.Kill()
	transport := &http.Transport{TLSClientConfig: d.TLS}
	defer transport.CloseIdleConnections()
	api := keepmq.Client{Server: fmt.Sprint("https://localhost:", d.Server.HTTPSPort), Key: key, Token: token, HTTP: &http.Client{Transport: transport}}
	hooks, err := api.ListWebhooks(t.Context(), "plain1")
	require.OK(d.T, err)
	if len(hooks.Items) != 1 || hooks.Items[0].Events != "artifact.*" || hooks.Items[0].Withheld != "" {
		t.Errorf("webhooks: %+v", hooks.Items)
	}
	list, err := api.GetAlertEmails(t.Context(), "plain1")
	require.OK(d.T, err)
	if !slices.Equal(list.Emails, []string{"ops@example.com"}) || list.Withheld != "" {
		t.Errorf("addresses: %+v", list)
	}
}

// expectedErrors are those of a restored server that misses its backup disk, and whose last
// backup is as old as the folder.
var expectedErrors = regexp.MustCompile(`level=ERROR .*(mount the disk|There has been no)`)

func hasOldMessages(d *fixture.Installation) {
	t := d.T
	for range 2 {
		d.Start()
		c, _ := d.Raw(d.Someone("idle"), mqtt.V5, false, mqtt.SessionNeverExpires)
		for i := 1; i <= 40; i++ {
			if p, ok := c.Next().(*mqtt.Publish); !ok || string(p.Payload) != fmt.Sprint(i) {
				t.Fatalf("message %d: %+v", i, p)
			}
		}
		c.Write(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "kept"}}})
		if !c.Gets("kept") {
			t.Error("the retained message is gone")
		}
		d.Server.Kill()
		c.Close()
		if log := d.Server.Log(); strings.Count(log, "level=ERROR") > len(expectedErrors.FindAllString(log, -1)) {
			t.Error(d.Server.Log())
		}
	}
}
