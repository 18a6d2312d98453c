package clients

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/test/framework/server"
)

// command returns a function that runs keepmq as the administrator of s.
func (s *site) command(t *testing.T) func(args ...string) string {
	t.Helper()
	authority, err := os.ReadFile(s.CAFile)
	require.OK(t, err)
	login, err := json.Marshal(map[string]any{"version": 1, "server": fmt.Sprintf("https://localhost:%d", s.HTTPSPort),
		"broker": s.mqttAddress(), "ca": string(authority), "token": s.api.Token()})
	require.OK(t, err)
	dir := t.TempDir()
	require.OK(t, os.WriteFile(filepath.Join(dir, "login.json"), login, 0o600))
	return func(args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), server.Program(t), args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "KEEPMQ_CONFIG_DIR="+dir)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("keepmq %s: %v\n%s", args, err, out)
		}
		return string(out)
	}
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

// oldCertificates makes certificates as tutorials do: no extensions, a server certificate
// with only a common name, a cafile with two CAs, and revocation lists of version 1.
const oldCertificates = `
key() { openssl ecparam -name prime256v1 -genkey -noout -out $1.key; }
sign() { # file, subject, issuer, more options
	[ -f $1.key ] || key $1
	openssl req -new -key $1.key -subj "$2" | openssl x509 -req -CA $3.crt -CAkey $3.key -CAcreateserial -days 2 -out $1.crt $4
}
crl() { # issuer, revoked
	printf '[ca]\ndefault_ca=c\n[c]\ndatabase=%s.txt\ndefault_md=sha256\ndefault_crl_days=2\n' $1 > $1.cnf
	touch $1.txt
	[ -z "$2" ] || openssl ca -config $1.cnf -cert $1.crt -keyfile $1.key -revoke $2.crt
	openssl ca -config $1.cnf -cert $1.crt -keyfile $1.key -gencrl -out $1.crl
}
`

const fleetCertificates = oldCertificates + `
openssl genrsa -out ca.key 2048
openssl req -x509 -key ca.key -subj "/O=Plant/CN=Plant CA" -days 2 -out ca.crt
for ca in second lab gate stranger; do key $ca; openssl req -x509 -key $ca.key -subj "/CN=$ca" -days 2 -out $ca.crt; done
openssl genrsa -out server.key 2048; cp server.key meter-1.key; chmod 600 server.key
sign server /CN=localhost ca
sign meter-1 /O=Plant/CN=meter-1 ca
sign meter-2 /CN=meter-2 second
sign boss "/CN=Shift Lead" ca
sign stolen /CN=meter-9 ca
sign foreign /CN=meter-1 stranger
sign badge /CN=anything gate
echo basicConstraints=CA:TRUE > ca.ext
sign line /CN=line lab "-extfile ca.ext"
sign probe "/C=SE/O=Lab, Inc/CN=probe/emailAddress=p@example.org" line
cat line.crt >> probe.crt
cat ca.crt second.crt > cafile.pem
mkdir capath; cp lab.crt capath; openssl rehash capath
crl ca stolen; crl second; cat ca.crl second.crl > crlfile.pem
`

const fleetACL = `
user backend
topic readwrite #
user sensor/1
user guard
topic write doors/#
user Shift Lead
topic write orders/#
user emailAddress=p@example.org,CN=probe,O=Lab\, Inc,C=SE
topic write lab/#
user shed
topic readwrite shed/#
pattern write site/+/%u/data
pattern write status/%c/#
`

// A fleet is the clients of one broker, and the files that they have.
type fleet struct {
	*other
	ports map[string]int // by the way of signing in
}

func (f fleet) mosquitto(tool, listener, args string) *exec.Cmd {
	line := fmt.Sprintf("exec stdbuf -oL %s --cafile ca.crt -p %d %s", tool, f.ports[listener], args)
	cmd := exec.CommandContext(f.t.Context(), "sh", "-c", line)
	cmd.Dir = f.dir
	return cmd
}

// check runs every client, and checks what arrives at the back end and over the bridges.
func (f fleet) check(broker string, cloud, shed *other) {
	t := f.t
	t.Helper()
	const backend = "-h localhost -u backend -P secret-backend "
	heard := spawn(t, f.mosquitto("mosquitto_sub", "password", backend+"-d -q 1 -t '#' -T 'shed/#' -F '= %t'"))
	heard.line("Subscribed ")
	defer heard.kill()
	upstream := cloud.sub("bridge", "-q", "1", "-t", "orders/"+broker)
	defer upstream.kill()
	for _, c := range []struct{ listener, args, topic, want string }{
		{"password", "-u meter-3 -P secret-meter-3 -V mqttv31", "site/a/meter-3/data", "delivered"},
		{"password", "-u meter-3 -P secret-meter-3 -h 127.0.0.1 --insecure -i m3", "status/m3/up", "delivered"},
		{"password", "-u meter-3 -P secret-meter-3 -i m3", "status/other/up", "dropped"},
		{"password", "-u meter-3 -P secret-meter-3", "site/a/meter-1/data", "dropped"},
		{"password", "-u meter-3 -P wrong", "site/a/meter-3/data", "refused"},
		{"password", "-u sensor/1 -P secret-sensor/1", "site/a/sensor/1/data", "delivered"},
		{"password", "", "site/a/x/data", "refused"},
		{"password", "-u 'Shift Lead' -P guess", "orders/x", "refused"},
		{"name", "--cert meter-1.crt --key meter-1.key --tls-version tlsv1.2", "site/a/meter-1/data", "delivered"},
		{"name", "--cert meter-1.crt --key meter-1.key -u backend -P secret-backend", "orders/x", "dropped"},
		{"name", "--cert meter-2.crt --key meter-2.key -u ignored -P ignored -V mqttv5", "site/b/meter-2/data", "delivered"},
		{"name", "--cert boss.crt --key boss.key", "orders/" + broker, "delivered"},
		{"name", "--cert stolen.crt --key stolen.key", "site/a/meter-9/data", "refused"},
		{"name", "--cert foreign.crt --key foreign.key", "site/a/meter-1/data", "refused"},
		{"subject", "--cert probe.crt --key probe.key", "lab/ph", "delivered"},
		{"gate", "--cert badge.crt --key badge.key -u guard -P secret-guard", "doors/1", "delivered"},
		{"gate", "--cert badge.crt --key badge.key -u guard -P wrong", "doors/1", "refused"},
		{"gate", "-u guard -P secret-guard", "doors/1", "refused"},
	} {
		host := "-h localhost "
		if strings.Contains(c.args, "-h ") {
			host = ""
		}
		_, out := spawn(t, f.mosquitto("mosquitto_pub", c.listener, host+c.args+` -d -q 1 -m '{"kwh": 7}' -t `+c.topic)).exit()
		got := "refused"
		if strings.Contains(strings.Join(out, "\n"), "received CONNACK (0)") {
			got = "dropped"
			spawn(t, f.mosquitto("mosquitto_pub", "password", backend+"-q 1 -t mark -n")).exit()
			for topic := heard.line("= "); topic != "mark"; topic = heard.line("= ") {
				same(t, "topic", topic, c.topic)
				got = "delivered"
			}
		}
		if got != c.want {
			t.Errorf("%s: %s on %s is %s, want %s:\n%s", broker, c.args, c.topic, got, c.want, strings.Join(out, "\n"))
		}
	}
	contains(t, upstream.line("= "), "orders/"+broker)

	shed.pub("local", "-q", "1", "-r", "-t", "shed/"+broker, "-m", "bridged")
	in := spawn(t, f.mosquitto("mosquitto_sub", "password", backend+"-F '= %p' -t shed/"+broker))
	defer in.kill()
	same(t, "over the incoming bridge", in.line("= "), "bridged")
}

// The clients of a Mosquitto get the same answers from KeepMQ on its port, and become devices.
func TestFleetMovesUnchanged(t *testing.T) {
	t.Parallel()
	need(t, "openssl", "mosquitto_pub", "mosquitto_sub")
	cloud, shed := newOther(t, "bridge"), newOther(t, "local")
	old := newOther(t, "backend", "meter-3", "sensor/1", "shed")
	old.stop()
	files := maker{dir: old.dir}
	files.sh(t, fleetCertificates+"mosquitto_passwd -c -b guards guard secret-guard")
	f := fleet{old, map[string]int{"password": old.port, "name": server.FreePort(t), "subject": server.FreePort(t), "gate": server.FreePort(t)}}
	old.file("acl", fleetACL)
	conf := "per_listener_settings true\nuser root\n"
	for _, l := range [][2]string{
		{"password", "password_file D/passwords"},
		{"name", "cafile D/cafile.pem\ncrlfile D/crlfile.pem\nrequire_certificate true\nuse_identity_as_username true"},
		{"subject", "capath D/capath\nrequire_certificate true\nuse_subject_as_username true"},
		{"gate", "cafile D/gate.crt\nrequire_certificate true\npassword_file D/guards"},
	} {
		conf += fmt.Sprintf("listener %d 127.0.0.1\ncertfile D/server.crt\nkeyfile D/server.key\nacl_file D/acl\n%s\n", f.ports[l[0]], l[1])
	}
	conf += fmt.Sprintf("connection cloud\naddress localhost:%d\nbridge_cafile %s\nremote_username bridge\nremote_password secret-bridge\n"+
		"local_username backend\ntopic orders/# out 1\n", cloud.port, cloud.path("cert.pem"))
	old.file("conf", strings.ReplaceAll(conf, " D/", " "+old.dir+"/"))
	broker := spawn(t, exec.Command(testtool.Find("mosquitto"), "-c", old.path("conf")))
	require.EventuallyOK(t, timeout, "Mosquitto accepts clients", func() error {
		return f.mosquitto("mosquitto_pub", "password", "-h localhost -u backend -P secret-backend -t up -n").Run()
	})
	shed.stop()
	shed.add(fmt.Sprintf("connection plant\naddress localhost:%d\nbridge_cafile %s\nremote_username shed\nremote_password secret-shed\n"+
		"restart_timeout 1\ntopic shed/# both 1\n", old.port, old.path("ca.crt")))
	shed.start()
	f.check("mosquitto", cloud, shed)

	dir := filepath.Join(t.TempDir(), "data")
	first := server.Start(t, dir, "--config", allowLoopback(t))
	s := &site{Server: first, api: first.SignIn()}
	keepmq := s.command(t)
	keepmq("org", "create", "Plant", "--profile", "plain")
	said := keepmq("import", "mosquitto", old.path("conf"), "--org", "Plant")
	t.Log(said)
	contains(t, said, "keepmq server default-org", "%c in patterns", old.path("server.crt"), fmt.Sprintf(`listen: ":%d"`, old.port))
	if again := keepmq("import", "mosquitto", old.path("conf"), "--org", "Plant"); strings.Contains(again, " made") {
		t.Errorf("a second import changes something:\n%s", again)
	}
	keepmq("server", "default-org", "Plant")
	if again := keepmq("import", "mosquitto", old.path("conf"), "--org", "Plant"); strings.Contains(again, "default-org") {
		t.Errorf("the import advises what is done already:\n%s", again)
	}
	keepmq("type", "create", "meter", "--events", "site/+/{device}/data", "--commands", "site/cmd/{device}/{command}", "--org", "Plant")
	first.Stop()
	broker.kill()

	old.file("keepmq.yaml", fmt.Sprintf("bridges: {allow: [127.0.0.0/8]}\ntls: {certificate: %q, key: %q}\n", old.path("server.crt"), old.path("server.key")))
	second := server.Start(t, dir, "--config", old.path("keepmq.yaml"), "--mqtt", net.JoinHostPort("127.0.0.1", strconv.Itoa(old.port)))
	for listener := range f.ports {
		f.ports[listener] = old.port // as if the other ports were forwarded
	}
	f.check("keepmq", cloud, shed)

	// Go refuses a server certificate with only a common name, so the commands need KeepMQ's own.
	second.Stop()
	third := server.Start(t, dir)
	keepmq = (&site{Server: third, api: s.api.On(third)}).command(t)
	require.EventuallyOK(t, timeout, "the readings are recorded", func() error {
		list := keepmq("history", "list", "--org", "Plant")
		if strings.Count(list, "kwh") < 3 {
			return fmt.Errorf("the history has:\n%s", list)
		}
		return nil
	})
	contains(t, keepmq("device", "list", "--org", "Plant"), "meter-1", "meter-2", "meter-3")
	contains(t, keepmq("user", "show", "sensor/1", "--org", "Plant"), " sensor/1\nUser name", " sensor/1\nState")
}

// A device of a plain organisation signs in with any client id: with its token, as the
// printed line does, and with the certificates that it enrols for and renews.
func TestPlainDevice(t *testing.T) {
	t.Parallel()
	need(t, "curl", "openssl", "mosquitto_rr", "mosquitto_pub")
	s := start(t)
	o, keepmq := s.org(t, "plain"), s.command(t)
	m := maker{o, t.TempDir(), "mqttv5"}
	keepmq("type", "create", "meter", "--events", "site/+/{device}/data", "--confine", "--org", o.id)
	heard := s.sub(t, o.user(t, "backend"), "-q", "1", "-t", "site/#")
	_, line, _ := strings.Cut(keepmq("device", "create", "meter", "m1", "--org", o.id), "Publish as this device:")
	m.sh(t, line)
	contains(t, heard.line("= "), "site/status/m1/data")

	var enrolment struct{ Token string }
	require.OK(t, json.Unmarshal([]byte(keepmq("device", "enrol", "meter", "m1", "--org", o.id, "--json")), &enrolment))
	for _, name := range []string{"one", "two"} {
		m.request(t, name)
	}
	m.ask(t, "d:"+o.id+":meter:m1", "one", "-u", "use-enrolment-token", "-P", enrolment.Token)
	m.ask(t, "my-own-id", "two", "--cert", "one.pem", "--key", "one.key")
	publish := []string{"--cert", "two.pem", "--key", "two.key", "-t", "site/a/m1/data", "-m", "certified"}
	if code, out := m.run(t, "mosquitto_pub", "another-id", publish...); code != 0 {
		t.Fatalf("mosquitto_pub: %d: %s", code, out)
	}
	same(t, "received", heard.line("= "), "site/a/m1/data|1|0|certified")

	poll := fmt.Sprintf("curl -s -o /dev/null -w '%%{http_code}' --cacert %s --cert two.pem --key two.key https://localhost:%d/hawkbit/%s/controller/v1/m1",
		s.CAFile, s.HTTPSPort, o.id)
	same(t, "hawkBit", m.sh(t, poll), "200")

	connected := exec.CommandContext(t.Context(), "stdbuf", "-oL", "mosquitto_sub", "--cafile", s.CAFile, "-h", "localhost", "-p", strconv.Itoa(s.MQTTPort),
		"-V", "mqttv5", "-d", "-i", "listening", "--cert", "two.pem", "--key", "two.key", "-t", "$keepmq/certificate")
	connected.Dir = m.dir
	listening := spawn(t, connected)
	listening.line("Subscribed ")
	keepmq("cert", "revoke", "--type", "meter", "--device", "m1", "--reason", "key-compromise", "--org", o.id, "--yes")
	listening.line("Received DISCONNECT")
	if code, _ := m.run(t, "mosquitto_pub", "another-id", publish...); code == 0 {
		t.Error("a revoked certificate is accepted")
	}

	// A second device enrols with EST, and is then copied.
	keepmq("device", "create", "meter", "m2", "--org", o.id)
	require.OK(t, json.Unmarshal([]byte(keepmq("device", "enrol", "meter", "m2", "--org", o.id, "--json")), &enrolment))
	m.request(t, "first")
	m.sh(t, fmt.Sprintf("openssl req -in first.csr -outform DER | openssl base64 | curl -sf --cacert %s -u m2:%s --data-binary @- "+
		"-H 'Content-Type: application/pkcs10' https://localhost:%d/.well-known/est/simpleenroll | "+
		"openssl base64 -d | openssl pkcs7 -inform DER -print_certs -out first.pem", s.CAFile, enrolment.Token, s.HTTPSPort))
	m.request(t, "original")
	m.request(t, "copy")
	m.ask(t, "m2", "original", "--cert", "first.pem", "--key", "first.key")
	publish = []string{"--cert", "original.pem", "--key", "original.key", "-t", "site/a/m2/data", "-n"}
	if code, out := m.run(t, "mosquitto_pub", "m2", publish...); code != 0 {
		t.Fatalf("mosquitto_pub: %d: %s", code, out)
	}
	m.run(t, "mosquitto_pub", "m2", "--cert", "first.pem", "--key", "first.key", "-t", "$keepmq/certificate/request", "-f", "copy.csr")
	if code, _ := m.run(t, "mosquitto_pub", "m2", publish...); code == 0 {
		t.Error("a device that was copied is still accepted")
	}
}

// A name with slashes, spaces and colons works wherever a user is named, and after a restore.
func TestUnusualUserName(t *testing.T) {
	t.Parallel()
	s := start(t)
	o, keepmq := s.org(t, "plain"), s.command(t)
	keepmq("server", "default-org", o.id)
	for _, name := range []string{"spiffe://plant/../Zähler 1?#%2F", strings.Repeat("x/", 128)} {
		a := o.user(t, name)
		same(t, "user name", a.User, name)
		s.mustPub(t, a, "-q", "1", "-t", "x", "-m", "y")
		keepmq("user", "set", name, "--rule", "allow write x", "--org", o.id)
		o.call(t, http.MethodPost, o.path("/locks"), map[string]string{"kind": "principal", "target": "user:" + name, "reason": "test"}, nil)
		if code, _ := s.pub(t, a, "-q", "1", "-t", "x", "-m", "y"); code == 0 {
			t.Errorf("%s connects although it is locked", name)
		}
		keepmq("user", "rotate", name, "--org", o.id)
		keepmq("user", "delete", name, "--yes", "--org", o.id)
		contains(t, keepmq("audit", "list", "--json", "--org", o.id), name)
	}

	kept, disk, restored := o.user(t, "sensor/1"), t.TempDir(), filepath.Join(t.TempDir(), "data")
	keepmq("backup", "key")
	keepmq("backup", "create", "--to", disk)
	keepmq("restore", "--from", disk, "--data", restored)
	(&site{Server: server.Start(t, restored)}).mustPub(t, kept, "-q", "1", "-t", "x", "-m", "y")
	contains(t, keepmq("server", "default-org", "--none"), "none")
}
