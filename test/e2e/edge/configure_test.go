package edge

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/edge/link"
)

const pump = "host: false\ntrial: %s\nsources: [{name: pump, address: 'modbus://%s', timeout: 1m, points: [{name: p, holding: %d}]}]\n"

func TestVersionsAndRollback(t *testing.T) {
	s := newSite(t)
	at := s.machines().TCP
	s.configure(pump, "1m", at, 70000).ends(1, "source pump, point p: holding is 70000, and must be from 0 to 65535")
	if err := s.api.Do("POST", s.org+"/edge/pump-7/versions", map[string]string{"text": "sauces: []"}, nil); !strings.Contains(fmt.Sprint(err), "unknown key") {
		t.Errorf("the server does not check: %v", err)
	}
	first := pump + "# " + strings.Repeat("x", 200<<10)
	s.configure(first, "1m", at, 0).ends(0, "gets it when it connects", `version 1 \(pending\)`)
	agent := s.agent()
	s.shows(s.org+"/edge/pump-7/versions", `"outcome":"applied"`)
	s.configure(first, "1m", at, 0).ends(0, "Should run: +version 1\n")

	s.configure(pump, "1s", at, 19).ends(1, "version 2 was rolled back: source pump gives no values", "Runs: +version 1")
	s.recorded("pump.p", len(s.recorded("pump.p", 1))+1)
	s.configure("sources: [{name: m, address: 'mqtts://%s', ca_file: none.pem, points: [{name: p, topic: t}]}]", at).ends(1, "version 3 was rolled back: .*none.pem")

	// Without its uplink the device does not pass, so the trial lasts until the kill.
	s.mqtt.pull()
	s.status(`"connected":false`)
	s.configure(pump, "1s", at, 1).ends(1, "version 4 was rolled back")
	waiting := s.configure(pump, "1h", at, 1)
	agent.says(`on trial.*version=5`)
	agent.kill()
	waiting.kill()
	s.mqtt.plug()
	agent = s.agent()
	s.status(`"wanted":5,"running":1,"progress":"rolled-back","reason":"the agent crashed`)
	s.shows(s.org+"/alerts", "edge.rollback")
	s.audited("edge.configure", "edge.apply", "edge.rollback")

	s.keepmq("edge", "rollback", "pump-7", "5").ends(0, "Runs: +version 6")
	s.keepmq("edge", "versions", "pump-7").ends(0, `6 .*Back to version 5`, `2 .*rolled-back: source pump`)
	s.keepmq("edge", "show", "sensor:pump-7", "2").ends(0, "holding: 19")
	s.keepmq("edge", "list").ends(0, "sensor:pump-7 +online +version 6")

	agent.kill()
	s.write("edge-data/configuration.json", "{damaged")
	s.agent()
	s.status(`"running":6,"progress":"applied"`)
}

func TestRights(t *testing.T) {
	s := newSite(t)
	s.agent()
	s.api.Call("POST", "/orgs", map[string]string{"id": "other1"}, nil)
	s.api.Call("POST", "/orgs/other1/types", map[string]string{"id": "sensor"}, nil)
	s.api.Call("POST", "/orgs/other1/devices", map[string]string{"type": "sensor", "id": "pump-7"}, nil)
	s.shows("/orgs/other1/edge/pump-7", `"online":false`)

	s.api.Call("POST", s.org+"/devices", map[string]string{"type": "sensor", "id": "spare"}, nil)
	s.api.Call("POST", s.org+"/groups", map[string]string{"id": "cellar"}, nil)
	stranger := s.key("/orgs/other1", "owner")
	limited := s.key(s.org, "manager")
	reader := s.key(s.org, "PD_READER_USER")
	standard := s.key(s.org, "PD_STANDARD_APP")
	s.api.Call("PATCH", s.org+"/apps/"+limited.Key, json.RawMessage(`{"rights":{"role":"manager","limited":true,"groups":["cellar"]}}`), nil)
	request, _ := s.request(s.echo(nil))
	for _, c := range []struct {
		method, path string
		body         any
		want         string // for the stranger, the limited, the reader and the standard key
	}{
		{"GET", "/edge/pump-7", nil, "[404 404 200 200]"},
		{"GET", "/edge/pump-7?values=true", nil, "[404 404 403 200]"},
		{"POST", "/edge/pump-7/versions", map[string]string{"text": "sources: []"}, "[404 404 403 200]"},
		{"GET", "/edge/pump-7/versions/latest", nil, "[404 404 200 200]"},
		{"POST", "/edge/pump-7/import", map[string]any{"csv": "Address,Name\n40001,a", "address": "modbus://127.0.0.1"}, "[404 404 403 422]"},
		{"POST", "/edge/pump-7/discover", map[string]any{"addresses": []string{"mqtts://a:b@" + s.mqtt.address}}, "[404 404 403 422]"},
		{"POST", "/edge/nobody/replace", struct{}{}, "[404 404 403 404]"},
		{"POST", "/edge/spare/replace", struct{}{}, "[404 404 403 409]"},
		{"POST", "/tunnels", request, "[404 404 403 403]"},
		{"PUT", "/tunnel-policy", client.TunnelPolicy{MaxSeconds: 1}, "[404 403 403 403]"},
	} {
		var got []int
		for _, who := range []*client.Client{stranger, limited, reader, standard} {
			refusal := &client.Error{Status: 200}
			if err := who.Do(t.Context(), c.method, s.org+c.path, c.body, nil); !errors.As(err, &refusal) {
				require.OK(t, err)
			}
			got = append(got, refusal.Status)
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s %s: %v, want %s", c.method, c.path, got, c.want)
		}
	}

	address := reader.Server + link.Path + "?client=d:" + s.server.Org + ":sensor:"
	_, err := link.Dial(t.Context(), reader.HTTP, address+"pump-7", nil)
	s.refused(err, "with their device's certificate")
	own, err := tls.LoadX509KeyPair(s.home+"/edge-data/certificate.pem", s.home+"/edge-data/key.pem")
	require.OK(t, err)
	config := s.server.TLS()
	config.Certificates = []tls.Certificate{own}
	_, err = link.Dial(t.Context(), &http.Client{Transport: &http.Transport{TLSClientConfig: config}}, address+"sensor-1", nil)
	s.refused(err, "refusal")
}

func (s *site) refused(err error, want string) {
	s.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		s.Fatalf("got %v, want %q", err, want)
	}
}
