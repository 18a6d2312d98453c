package clients

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// A maker is a device that has openssl and the clients of Mosquitto, and speaks
// nothing but MQTT.
type maker struct {
	*org
	dir, version string
}

func (m maker) sh(t *testing.T, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = m.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// request makes a key and a certificate request for it.
func (m maker) request(t *testing.T, name string) {
	t.Helper()
	m.sh(t, "openssl ecparam -name prime256v1 -genkey -noout -out "+name+".key; openssl req -new -key "+name+".key -subj / -out "+name+".csr")
}

// run runs a Mosquitto client with credentials, and returns its exit code and output.
func (m maker) run(t *testing.T, tool, client string, args ...string) (int, string) {
	t.Helper()
	all := []string{"--cafile", m.CAFile, "-h", "localhost", "-p", strconv.Itoa(m.MQTTPort), "-V", m.version, "-i", client, "-q", "1"}
	cmd := exec.CommandContext(t.Context(), tool, append(all, args...)...)
	cmd.Dir = m.dir
	out, err := cmd.CombinedOutput()
	if err != nil && cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// ask sends a request over MQTT, and keeps the answer.
func (m maker) ask(t *testing.T, client, name string, credentials ...string) {
	t.Helper()
	request, err := os.ReadFile(filepath.Join(m.dir, name+".csr"))
	if err != nil {
		t.Fatal(err)
	}
	code, out := m.run(t, "mosquitto_rr", client, append(credentials, "-t", "$keepmq/certificate/request", "-e", "$keepmq/certificate", "-m", string(request), "-W", "20")...)
	if code != 0 || !strings.HasPrefix(out, "-----BEGIN CERTIFICATE-----\n") {
		t.Fatalf("mosquitto_rr: exit code %d: %s", code, out)
	}
	if err := os.WriteFile(filepath.Join(m.dir, name+".pem"), []byte(out), 0o600); err != nil {
		t.Fatal(err)
	}
}

// mosquittoCertificates is a device that nobody has made: it gets its first
// certificate, and then the next one, over MQTT.
func mosquittoCertificates(t *testing.T, s *site, version string) {
	need(t, "openssl", "mosquitto_rr", "mosquitto_pub")
	o := s.org(t, "iot-2")
	o.call(t, http.MethodPost, o.path("/types"), map[string]string{"id": "sensor"}, nil)
	var batch struct{ Token string }
	o.call(t, http.MethodPost, o.path("/enrolments"), map[string]any{"types": []string{"sensor"}, "names": "hall-*", "devices": 10}, &batch)
	m := maker{o, t.TempDir(), version}
	for _, name := range []string{"one", "two", "three"} {
		m.request(t, name)
	}
	client := "d:" + o.id + ":sensor:hall-1"
	enrols := []string{"-u", "use-enrolment-token", "-P", batch.Token}
	if code, out := m.run(t, "mosquitto_pub", client, append(enrols, "-t", "iot-2/evt/e/fmt/text", "-m", "x")...); code == 0 && version == "mqttv5" && !strings.Contains(out, "135") && !strings.Contains(out, "authori") {
		t.Errorf("an enrolment token sends events: %s", out)
	}
	if code, out := m.run(t, "mosquitto_pub", "d:"+o.id+":sensor:yard-1", append(enrols, "-t", "$keepmq/certificate/request", "-f", "one.csr")...); code == 0 {
		t.Errorf("a name that the token is not for was let in: %s", out)
	}
	m.ask(t, client, "one", enrols...)
	m.ask(t, client, "one", enrols...) // as if the answer had been lost

	app := s.sub(t, o.app(t, "app1"), "-V", version, "-q", "1", "-t", "iot-2/type/+/id/+/evt/+/fmt/+")
	m.ask(t, client, "two", "--cert", "one.pem", "--key", "one.key")
	m.ask(t, client, "three", "--cert", "two.pem", "--key", "two.key")
	if code, out := m.run(t, "mosquitto_pub", client, "--cert", "three.pem", "--key", "three.key", "-t", "iot-2/evt/e/fmt/text", "-m", "certified"); code != 0 {
		t.Fatalf("mosquitto_pub: %d: %s", code, out)
	}
	same(t, "received", app.line("= "), "iot-2/type/sensor/id/hall-1/evt/e/fmt/text|1|0|certified")
}
