package clients

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"
)

// curl asks as the documentation of CloudMQTT does, and returns the status and the body.
func (s *site) curl(t *testing.T, key, method, path string, more ...string) (status, body string) {
	t.Helper()
	need(t, "curl")
	args := append([]string{"-sS", "--cacert", s.CAFile, "-u", ":" + key, "-X", method, "-w", "\n%{http_code}", fmt.Sprintf("https://localhost:%d%s", s.HTTPSPort, path)}, more...)
	out, err := exec.CommandContext(t.Context(), "curl", args...).Output()
	if err != nil {
		t.Fatalf("curl %s %s: %v", method, path, err)
	}
	at := strings.LastIndexByte(string(out), '\n')
	return string(out[at+1:]), strings.TrimSpace(string(out[:at]))
}

// An instance from its making to its end, with the calls of CloudMQTT's documentation,
// and with clients that are connected while it is restarted and reset.
func TestCloudMQTT(t *testing.T) {
	t.Parallel()
	s := start(t)
	ask := func(key, method, path, want string, more ...string) string {
		t.Helper()
		status, body := s.curl(t, key, method, path, more...)
		same(t, method+" "+path, status, want)
		return body
	}
	const instances = "/api/instances"
	var made struct{ ID json.Number }
	if err := json.Unmarshal([]byte(ask(s.api.Token(), "POST", instances, "200", "-d", "name=Plant&plan=cat&region=amazon-web-services::us-east-1")), &made); err != nil {
		t.Fatal(err)
	}
	if all := ask(s.api.Token(), "GET", instances, "200"); !strings.Contains(all, `"id":`+made.ID.String()+`,"name":"Plant"`) {
		t.Errorf("the instance is not listed: %s", all)
	}
	o := &org{s, made.ID.String()}
	var app struct{ Key, Token string }
	o.call(t, http.MethodPost, o.path("/apps"), map[string]string{"name": "provisioning", "role": "owner"}, &app)
	key := app.Key + "-" + app.Token
	const api = "/cloudmqtt/api"
	ask(key, "POST", api+"/user", "204", "-H", "content-type:application/json", "-d", `{"username":"test","password":"super_secret_password"}`)
	ask(key, "POST", api+"/user", "204", "-d", "username=form&password=of-a-form")
	ask(key, "POST", api+"/acl", "204", "-H", "content-type:application/json", "-d", `{"type":"topic","username":"test","pattern":"sensor/#","read":true,"write":true}`)
	ask(key, "POST", api+"/acl", "204", "-d", "type=pattern&pattern=home/%25u&read=true&write=false")
	ask(key, "POST", api+"/acl", "400", "-d", "type=pattern&pattern=home/%25u&read=yes")
	same(t, "rules", ask(key, "GET", api+"/acl", "200"), `{"items":[{"id":1,"type":"pattern","pattern":"home/%u","read":true,"write":false,"user":null},{"id":2,"type":"topic","pattern":"sensor/#","read":true,"write":true,"user":"test"}]}`)
	ask(key, "DELETE", api+"/acl", "204", "-d", "topic=home/%25u")
	ask(key, "DELETE", api+"/user/form", "204")
	ask("wrong", "GET", api+"/user", "401")

	a := account{"lasting", o.id + "/test", "super_secret_password"}
	lasting := []string{"-V", "mqttv311", "-q", "1", "-c", "-t"} // with MQTT 5, mosquitto_sub ends when it is told that the server does
	watch := s.sub(t, a, append(lasting, "sensor/a")...)
	var connections []struct {
		Username string
		Client   string `json:"client_id"`
	}
	if err := json.Unmarshal([]byte(ask(key, "GET", api+"/info/connections", "200")), &connections); err != nil || fmt.Sprint(connections) != "[{test lasting}]" {
		t.Errorf("connections: %v, %v", connections, err)
	}

	// A restart: the client comes back by itself, and has what was sent meanwhile.
	publisher := a
	publisher.Client = "publisher"
	ask(key, "POST", api+"/instance/restart", "204")
	s.mustPub(t, publisher, "-q", "1", "-r", "-t", "sensor/kept", "-m", "kept")
	s.mustPub(t, publisher, "-q", "1", "-t", "sensor/a", "-m", "meanwhile")
	same(t, "after the restart", watch.line("= "), "sensor/a|1|0|meanwhile")
	o.call(t, http.MethodPatch, o.path(""), map[string]any{"partitions": 3, "partition_by": "sensor/{key}/#"}, nil)
	s.mustPub(t, publisher, "-q", "1", "-t", "sensor/a", "-m", "divided")
	for watch.line("= ") != "sensor/a|1|0|divided" { // it comes back after new partitions too, perhaps to a resent message
		t.Log("a message was resent")
	}
	watch.kill()
	s.mustPub(t, publisher, "-q", "1", "-t", "sensor/a", "-m", "waits")

	// A reset: what was kept and what waits is gone, and the user is still there.
	ask(key, "POST", api+"/instance/reset", "204")
	watch = s.sub(t, a, append(lasting, "sensor/#")...)
	s.mustPub(t, publisher, "-q", "1", "-t", "sensor/a", "-m", "new")
	same(t, "after the reset", watch.line("= "), "sensor/a|1|0|new")

	ask(s.api.Token(), "PUT", instances+"/"+o.id, "200", "-d", "name=Factory&plan=koala")
	ask(s.api.Token(), "DELETE", instances+"/"+o.id, "204")
	ask(s.api.Token(), "GET", instances+"/"+o.id, "404")
	ask(key, "GET", api+"/user", "401")
}
