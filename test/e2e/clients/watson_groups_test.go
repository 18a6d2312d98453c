package clients

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
)

// What resource groups are for holds at once, for who is connected too.
func TestWatsonGroups(t *testing.T) {
	t.Parallel()
	const domain = "iot.localhost" // as in TestWatsonREST
	file := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(file, []byte("domain: "+domain+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := start(t, "--config", file)
	o := s.org(t, "iot-2")
	o.call(t, http.MethodPost, o.path("/types"), map[string]string{"id": "gw", "class": "Gateway"}, nil)
	key := func() account {
		var made struct{ Key, Token string }
		o.call(t, http.MethodPost, o.path("/apps"), map[string]string{"role": "owner"}, &made)
		return account{"", made.Key, made.Token}
	}
	params := map[string]any{"domain": domain, "org": o.id, "app": key(), "some": key(), "gateway": o.device(t, "gw", "g1", ""), "device": o.sensors(t, "one", "two")[0]}
	node(t, s, params, "-r", "./point.cjs", "watson-groups.mjs").check(map[string]string{
		"before it is in the group": `true`,
		"group":                     `["g1","one"]`,
		"in the group":              `true`,
		"told who connects":         `true`,
		"out of the group":          `true`,
		"of the group's devices":    `["iot-2/type/sensor/id/two/evt/said/fmt/json","two"]`,
		"and of one more":           `true`,
	})
}
