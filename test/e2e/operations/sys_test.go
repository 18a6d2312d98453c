package operations

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// readSys returns the messages on $SYS/broker that arrive up to the given one, by the rest of their topics.
func (x peer) readSys(last string) map[string]string {
	x.t.Helper()
	values := map[string]string{}
	for values[last] == "" {
		m := x.next()
		if !auth.ServerOnly(m.Topic) {
			x.t.Errorf("a client could forge %s; add it to auth.ServerOnly", m.Topic)
		}
		values[strings.TrimPrefix(m.Topic, "$SYS/broker/")] = string(m.Payload)
	}
	return values
}

func checkSys(t *testing.T, got, want map[string]string) {
	t.Helper()
	for name, pattern := range want {
		if !regexp.MustCompile("^" + pattern + "$").MatchString(got[name]) {
			t.Errorf("%s is %q, want %q", name, got[name], pattern)
		}
	}
}

func TestSysTopics(t *testing.T) {
	t.Parallel()
	p := startPlant(t)
	other := p.newOrg("plain")
	other.dial(other.user(object{"name": "eve"}), "#").retain("theirs", "1")
	stranger, err := new(net.Dialer).DialContext(t.Context(), "tcp", fmt.Sprint("localhost:", p.server.MQTTPort)) // it is no client yet
	require.OK(t, err)
	defer stranger.Close()

	// One user comes from Mosquitto's files.
	dir := t.TempDir()
	for name, text := range map[string]string{
		"passwd":         "exporter:exporter-password\n",
		"acl":            "user exporter\ntopic readwrite $SYS/#\n",
		"mosquitto.conf": "password_file " + filepath.Join(dir, "passwd") + "\nacl_file " + filepath.Join(dir, "acl") + "\n",
	} {
		require.OK(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	require.OK(t, exec.CommandContext(t.Context(), "mosquitto_passwd", "-U", filepath.Join(dir, "passwd")).Run())
	p.prints("exporter", "import", "mosquitto", filepath.Join(dir, "mosquitto.conf"))
	login := p.login("exporter", p.org+"/exporter", "exporter-password")
	login.SessionExpiry = time.Hour

	p.call(http.MethodPost, "/groups", object{"id": "hall"}, nil)
	limited := p.withKey(object{"role": "member", "limited": true, "groups": []string{"hall"}})
	annLogin := p.user(object{"name": "ann", "rules": []object{{"action": "publish", "filter": "#"}, {"action": "receive", "filter": "#"}}})
	annLogin.SessionExpiry = time.Hour
	ann := p.dial(annLogin, "#")
	ann.retain("a", "1")
	ann.gets("a", "1")
	if ann.subscribes("$SYS/#") {
		t.Error("a rule for # covers $SYS")
	}
	exporter := p.dial(login, "$SYS/#")
	checkSys(t, exporter.readSys("version"), map[string]string{
		"clients/connected": "2", "clients/disconnected": "0", "clients/total": "2", "clients/maximum": "2", "subscriptions/count": "2",
		"retained messages/count": "1", "publish/messages/received": "1", "publish/messages/sent": "1",
		"bytes/received": `[1-9]\d\d`, "uptime": `\d+ seconds`, "version": "KeepMQ", "heap/current": "",
	})

	// No rule lets a client forge a figure. Other topics there follow the rules.
	forged := client.Message{Topic: "$SYS/broker/clients/connected", Payload: []byte("99"), QoS: 1, Retain: true}
	if err := exporter.Publish(t.Context(), forged); err == nil {
		t.Error("a client has published a figure")
	}
	require.OK(t, exporter.Publish(t.Context(), client.Message{Topic: "$SYS/broker/connection/site/state", Payload: []byte("1"), QoS: 1}))
	exporter.gets("$SYS/broker/connection/site/state", "1")

	app := p.dial(p.login("a:"+p.org+":app", limited.key.Key, limited.key.Token))
	if app.subscribes("$SYS/#") {
		t.Error("a limited API key may subscribe to $SYS")
	}
	require.OK(t, app.Close(t.Context()))
	ann.retain("b", "1")
	ann.gets("b", "1") // and nothing from $SYS before it
	require.OK(t, ann.Close(t.Context()))

	// The next round has only changes, and does not count the messages of $SYS itself.
	checkSys(t, exporter.readSys("uptime"), map[string]string{
		"clients/connected": "1", "clients/disconnected": "1", "clients/maximum": "3", "clients/total": "", "subscriptions/count": "",
		"retained messages/count": "2", "publish/messages/sent": "3", "load/messages/received/1min": `[1-9]\d*\.\d\d`,
	})
	p.prints(`^TOPIC.*\na .*\nb .*\n$`, "retained", "list")
	p.prints(`^$`, "retained", "list", "$SYS/#")

	key := p.withKey(object{"role": "PD_VISUALIZATION_APP"}).key
	out, err := exec.CommandContext(t.Context(), "mosquitto_sub", "--cafile", p.server.CAFile, "-h", "localhost", "-p", fmt.Sprint(p.server.MQTTPort),
		"-i", "a:"+p.org+":health", "-u", key.Key, "-P", key.Token, "-t", "$SYS/broker/clients/+", "-T", "$SYS/broker/clients/active",
		"-C", "1", "-W", "20", "-F", "%r %t %p").CombinedOutput()
	if err != nil || string(out) != "1 $SYS/broker/clients/connected 2\n" {
		t.Errorf("mosquitto_sub: %v: %s", err, out)
	}
}
