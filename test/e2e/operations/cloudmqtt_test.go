package operations

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/test/framework/server"
)

// From an account to a message, with nothing but CloudMQTT's API and an API key: an
// instance, a user, a rule, a connection, and a restart, which ends it.
func TestCloudMQTT(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	api := s.SignIn()
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: s.TLS()}}
	t.Cleanup(web.CloseIdleConnections)
	ask := func(key, method, path, body string, status int, out any) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, fmt.Sprintf("https://localhost:%d%s", s.HTTPSPort, path), strings.NewReader(body))
		must(t, err)
		r.SetBasicAuth("", key)
		r.Header.Set("Content-Type", "application/json")
		res, err := web.Do(r)
		must(t, err)
		defer res.Body.Close()
		b, err := io.ReadAll(res.Body)
		must(t, err)
		if res.StatusCode != status {
			t.Fatalf("%s %s: %s %s", method, path, res.Status, b)
		}
		if out != nil {
			must(t, json.Unmarshal(b, out))
		}
	}
	var made struct{ ID json.Number }
	ask(api.Token(), http.MethodPost, "/api/instances", `{"name":"Plant"}`, 200, &made)
	org := made.ID.String()
	var app struct{ Key, Token string }
	api.Call(http.MethodPost, "/orgs/"+org+"/apps", map[string]string{"role": "owner"}, &app)
	key := app.Key + "-" + app.Token
	ask(key, http.MethodPost, "/cloudmqtt/api/user", `{"username":"ann","password":"chosen-by-ann"}`, 204, nil)
	ask(key, http.MethodPost, "/cloudmqtt/api/acl", `{"type":"topic","username":"ann","pattern":"home/#","read":true,"write":true}`, 204, nil)

	c, err := client.Dial(t.Context(), client.Config{Address: fmt.Sprintf("localhost:%d", s.MQTTPort), TLS: s.TLS(),
		ClientID: "phone", Username: org + "/ann", Password: secret.New("chosen-by-ann")})
	must(t, err)
	defer c.Abort()
	var connected []map[string]string
	ask(key, http.MethodGet, "/cloudmqtt/api/info/connections", "", 200, &connected)
	if len(connected) != 1 || connected[0]["username"] != "ann" || connected[0]["client_id"] != "phone" {
		t.Errorf("connected are %v", connected)
	}
	_, err = c.Subscribe(t.Context(), mqtt.Subscription{Filter: "home/#", QoS: 1})
	must(t, err)
	must(t, publish(s, "door", org+"/ann", "chosen-by-ann", "home/door", "open"))
	if m, err := c.Receive(t.Context()); err != nil || string(m.Payload) != "open" {
		t.Errorf("received %v, %v", m, err)
	}
	ask(key, http.MethodPost, "/cloudmqtt/api/instance/restart", "", 204, nil)
	<-c.Done()
	ask(api.Token(), http.MethodDelete, "/api/instances/"+org, "", 204, nil)
	ask(key, http.MethodGet, "/cloudmqtt/api/user", "", 401, nil)
}
