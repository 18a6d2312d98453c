package clients

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// Things keep their names, and certificates whose CA the server never sees.
func TestRegisteredCertificates(t *testing.T) {
	t.Parallel()
	need(t, "openssl")
	files := maker{dir: t.TempDir()}
	file := func(name string) string { return filepath.Join(files.dir, name) }
	require.OK(t, os.WriteFile(file("keepmq.yaml"), []byte("https:\n  mqtt: true\n"), 0o600))
	s := start(t, "--config", file("keepmq.yaml"))
	o, command := s.org(t, "plain"), s.command(t)
	keepmq := func(args ...string) string { return command(append(args, "--org", o.id)...) }
	command("server", "default-org", o.id)
	keepmq("type", "create", "pump", "--aws-shadow", "--events", "dt/{device}", "--confine")

	mac, longest := "02:00:00:12:34:56", strings.Repeat("hall:07-", 16)
	files.sh(t, `ec="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"; exec 2>/dev/null
		openssl req -x509 $ec -keyout ca.key -subj "/OU=Amazon Web Services" -days 2 -out ca.pem
		openssl req -new -newkey rsa:2048 -nodes -keyout issued.key -subj "/CN=AWS IoT Certificate" |
			openssl x509 -req -CA ca.pem -CAkey ca.key -set_serial 7 -days 9000 -out issued.pem
		openssl req -x509 $ec -keyout self.key -subj "/CN=AWS IoT Certificate" -days 2 -out self.pem
		printf 'id,fingerprint\n`+mac+`,%s\n`+longest+`,\n' $(openssl x509 -in issued.pem -noout -fingerprint -sha256 | cut -d= -f2) >things.csv`)
	for range 2 {
		keepmq("device", "import", file("things.csv"), "--type", "pump")
	}
	keepmq("cert", "register", longest, "--file", file("self.pem"))

	for thing, params := range map[string]map[string]any{
		mac:     {"cert": file("issued.pem"), "key": file("issued.key")},
		longest: {"cert": file("self.pem"), "key": file("self.key"), "at": s.HTTPSPort, "alpn": []string{"x-amzn-mqtt-ca"}},
	} {
		params["thing"] = thing
		firmware := node(t, s, params, "registered.mjs")
		same(t, "shadow", compact(t, firmware.next("accepted")), `{"reported":{"on":true}}`)
		contains(t, keepmq("cert", "revoke", "--device", thing, "--reason", "key-compromise", "--yes"), "Revoked:     1")
		firmware.next("closed")
		contains(t, keepmq("cert", "registered", "--device", "device:pump:"+thing), "revoked")
		keepmq("device", "delete", thing, "--erase", "--yes")
	}
}
