package operations

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/test/framework/server"
)

// isKicked checks that the server has ended an MQTT 5 connection as an administrative action.
func (x peer) isKicked() {
	x.t.Helper()
	<-x.Done()
	if refusal := new(client.Refusal); !errors.As(x.Err(), &refusal) || refusal.Code != mqtt.AdministrativeAction {
		x.t.Errorf("the connection ended with %v", x.Err())
	}
}

func TestClientCommands(t *testing.T) {
	t.Parallel()
	p := startPlant(t)
	other := p.newOrg("plain")
	const odd = "a/b|mode=3,+#?% é"
	annLogin, bobLogin, theirLogin := p.user(object{"name": "ann"}), p.user(object{"name": "bob"}), other.user(object{"name": "eve"})
	watcher := p.dial(annLogin, "will")
	annLogin.ClientID, bobLogin.ClientID, theirLogin.ClientID = odd, odd, odd
	annLogin.Will = &mqtt.Will{Topic: "will", Payload: []byte("gone"), QoS: 1}
	annLogin.CleanStart, annLogin.SessionExpiry = false, time.Hour
	bobLogin.Version = mqtt.V311
	ann, bob, theirs := p.dial(annLogin, "a", "b"), p.dial(bobLogin), other.dial(theirLogin)

	p.prints(`^CLIENT.*\n.* user:\w+:bob +(127.0.0.1|::1) +3\.1\.1 +20.* 0 +0 +\w+\n$`, "client", "list", "BOB")
	var ids []string
	for after := ""; len(ids) < 3; {
		var page keepmq.ListMQTTClient
		p.call(http.MethodGet, "/clients?limit=1&after="+after, nil, &page)
		ids, after = append(ids, page.Items[0].ClientID), page.Next
		if (after == "") != (len(ids) == 3) {
			t.Fatalf("after %q the cursor is %q", ids, after)
		}
	}
	if !slices.Equal(ids, []string{odd, odd, "c-ann"}) {
		t.Errorf("the pages have %q", ids)
	}

	p.refuses("2 clients have.*--id", "client", "disconnect", odd)
	p.refuses("not found", "client", "disconnect", "nobody")
	p.refuses("either", "client", "disconnect")
	p.withKey(object{"role": "auditor"}).refuses("user:write", "client", "disconnect", "c-ann")
	p.withKey(object{"role": "PD_READER_USER"}).prints("^$", "client", "list")
	var found keepmq.ListMQTTClient
	p.call(http.MethodGet, "/clients?search=bob", nil, &found)
	other.refuses("not found", "client", "disconnect", "--id", found.Items[0].ID)
	p.prints("Disconnected", "client", "disconnect", "--id", found.Items[0].ID)
	<-bob.Done()

	// The will is published, the session stays, and the client may come back.
	p.prints("Disconnected", "client", "disconnect", odd)
	ann.isKicked()
	watcher.gets("will", "gone")
	watcher.retain("a", "1")
	p.prints("^$", "client", "list", "mode=3")
	p.prints(`:ann +offline +- +20.* 2 +1 +\w+\n$`, "client", "list", "mode=3", "--offline")
	p.refuses("offline; --drop-session", "client", "disconnect", odd)
	ann = p.dial(annLogin)
	ann.gets("a", "1")

	p.refuses("nothing was deleted", "client", "disconnect", odd, "--drop-session")
	p.withKey(object{"role": "member"}).refuses("org:write", "client", "disconnect", odd, "--drop-session", "--yes")
	p.prints("session is deleted", "client", "disconnect", odd, "--drop-session", "--yes")
	ann.isKicked()
	watcher.gets("will", "gone")
	p.prints("^$", "client", "list", "mode=3", "--offline")

	require.OK(t, p.dial(annLogin).Close(t.Context()))
	require.Eventually(t, 2*server.StartTime, "an offline session", func() bool {
		return strings.Contains(p.prints("", "client", "list", "--offline"), "offline")
	})
	p.prints("was not connected. Its session is deleted", "client", "disconnect", odd, "--drop-session", "--yes")
	theirs.retain("still", "here")
	if n := strings.Count(p.prints("", "audit", "list", "--json"), `"client.disconnect"`); n != 4 {
		t.Errorf("%d of 4 disconnections are in the audit log", n)
	}
}

func TestLimitedAccountAndClients(t *testing.T) {
	t.Parallel()
	p := startPlant(t).newOrg("iot-2")
	p.call(http.MethodPost, "/types", object{"id": "pump"}, nil)
	devices := map[string]peer{}
	for _, id := range []string{"hall", "yard"} {
		var made struct{ Token string }
		p.call(http.MethodPost, "/devices", object{"type": "pump", "id": id}, &made)
		devices[id] = p.dial(p.login(fmt.Sprint("d:", p.org, ":pump:", id), "use-token-auth", made.Token))
	}
	p.call(http.MethodPost, "/groups", object{"id": "hall"}, nil)
	p.call(http.MethodPatch, "/groups/hall/devices", object{"add": []object{{"type": "pump", "id": "hall"}}}, nil)
	limited := p.withKey(object{"role": "member", "limited": true, "groups": []string{"hall"}})
	p.dial(p.login("a:"+p.org+":app", limited.key.Key, limited.key.Token))

	require.Eventually(t, 2*server.StartTime, "both devices' status", func() bool { return len(p.retainedTopics("iot-2/type/#", 10)) == 2 })
	limited.prints(`^TOPIC.*\niot-2/type/pump/id/hall/mon .*\n$`, "retained", "list")
	limited.refuses("not allowed to receive", "retained", "show", "iot-2/type/pump/id/yard/mon")
	p.refuses("the server's own", "retained", "delete", "#", "--yes")
	limited.refuses("limited", "org", "stats")

	p.prints(`^CLIENT.*\na:.*\nd:.*hall.*\nd:.*yard.*\n$`, "client", "list", "--offline")
	limited.prints(`^CLIENT.*\nd:.*hall.*\n$`, "client", "list", "--offline")
	limited.refuses("not found", "client", "disconnect", "d:"+p.org+":pump:yard")
	limited.prints("Disconnected", "client", "disconnect", "d:"+p.org+":pump:hall")
	devices["hall"].isKicked()
}

// useBrokerCommands checks the commands whose data is in the broker's process.
func (s *separate) useBrokerCommands() {
	p := plant{t: s.t, server: s.server, api: s.api, config: s.dir("cli")}.newOrg("plain")
	ann := p.dial(p.user(object{"name": "ann"}))
	ann.retain("a/b", "1")
	p.prints(`(?s)clients/connected +1\n.*retained messages/count +1\n`, "org", "stats")
	p.prints("a/b", "retained", "list")
	p.prints("Deleted 1 ", "retained", "delete", "a/#", "--yes")
	p.prints("c-ann", "client", "list")
	ann.subscribes("a/+")
	p.prints(`(?s)From client:.*\na/\+ +1 `, "client", "show", "c-ann")
	p.prints("c-ann .* delivered +it is", "client", "receivers", "a/b")
	p.prints("Disconnected", "client", "disconnect", "c-ann")
	ann.isKicked()
}
