package operations

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

// examine returns what keepmq doctor says of a configuration, and whether it is
// content.
func examine(t *testing.T, conf string) (found map[string]string, content bool) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "keepmq.yaml")
	must(t, os.WriteFile(file, []byte(conf), 0o600))
	cmd := exec.Command(server.Program(t), "doctor", "--json", "--config", file)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	var all struct {
		Items []struct{ About, Grade, Said string }
	}
	if err := json.Unmarshal(out, &all); err != nil {
		t.Fatalf("%v in %s", err, out)
	}
	found = map[string]string{}
	for _, f := range all.Items {
		found[f.About] += f.Grade + ": " + f.Said + "\n"
	}
	return found, err == nil
}

func TestDoctor(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	s := server.Start(t, data)
	conf := fmt.Sprintf("data: %s\nmqtt: {listen: '127.0.0.1:%d'}\nhttps: {listen: '127.0.0.1:%d'}\n", data, s.MQTTPort, s.HTTPSPort)

	found, content := examine(t, conf)
	if !content {
		t.Errorf("of a server that is well it says %q", found)
	}
	for about, words := range map[string]string{"data folder": "only its owner can access it", "syncing": "to sync a write", "open files": "room for",
		"port of MQTT": "TLS 1.3", "port of the console": "TLS 1.3", "server": "is ready"} {
		if !strings.HasPrefix(found[about], "ok: ") || !strings.Contains(found[about], words) {
			t.Errorf("%s: %q, want %q", about, found[about], words)
		}
	}
	left, err := filepath.Glob(filepath.Join(data, "doctor*"))
	if err != nil || len(left) > 0 {
		t.Errorf("it left %v, %v", left, err)
	}

	for _, tt := range []struct{ more, about, words string }{
		{"domain: other.example.org\n", "port of MQTT", "problem: clients refuse the certificate"},
		{"domain: other.invalid\n", "name", "problem: other.invalid cannot be looked up"},
	} {
		if found, content := examine(t, conf+tt.more); content || !strings.Contains(found[tt.about], tt.words) {
			t.Errorf("with %q it says %q", tt.more, found)
		}
	}

	must(t, os.Chmod(data, 0o755))
	if found, content := examine(t, conf); content || !strings.Contains(found["data folder"], "others may read") {
		t.Errorf("of an open folder it says %q", found)
	}
	must(t, os.Chmod(data, 0o700))
	s.Stop()
	if found, content := examine(t, conf); !content || !strings.Contains(found["port of MQTT"], "warning: nothing answers") {
		t.Errorf("of a server that is not running it says %q", found)
	}
}
