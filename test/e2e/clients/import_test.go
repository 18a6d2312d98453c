package clients

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/test/framework/server"
)

// The topics on which is tried who may do what.
var tried = []string{"sensors/ann", "sensors/ann/t", "sensors/bob", "news/x", "news/secret", "home/ann/door", "home/bob/door", "a b/c", "other"}

// account returns how a user connects to it.
func (o *other) account(name string) account { return account{name, name, "secret-" + name} }

func (o *other) dial(a account) *client5 {
	o.t.Helper()
	pem, err := os.ReadFile(o.path("cert.pem"))
	if err != nil {
		o.t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	nc, err := tls.Dial("tcp", "localhost:"+strconv.Itoa(o.port), &tls.Config{RootCAs: roots})
	if err != nil {
		o.t.Fatal(err)
	}
	c, err := over5(o.t, packets.NewThreadSafeConn(nc), a, nil)
	if err != nil {
		o.t.Fatalf("connect to Mosquitto as %s: %v", a.User, err)
	}
	return c
}

// rights tries everything that name could do: to publish, to subscribe, and what arrives
// of what is retained on every topic. A message of its own on "mark" comes after all that.
// Each message goes over a connection of its own: the library sends none after a refusal.
func rights(t *testing.T, name string, connect func() *client5) []string {
	t.Helper()
	var can []string
	for _, topic := range tried {
		if connect().send(topic, 1, "x") < 0x80 {
			can = append(can, "publish "+topic)
		}
	}
	c, mark := connect(), "mark/"+name
	all := false // then every filter is the same: what arrives is decided for each message
	for _, filter := range append([]string{mark, "#"}, tried...) {
		if ack := c.sub(filter, 1); len(ack.Reasons) == 1 && ack.Reasons[0] < 0x80 && !all {
			can = append(can, "subscribe "+filter)
			all = filter == "#"
		}
	}
	if code := c.send(mark, 1, "end"); code >= 0x80 {
		t.Fatalf("%s may not publish on %s: %#x", name, mark, code)
	}
	for p := c.next(); string(p.Payload) != "end"; p = c.next() {
		can = append(can, "receive "+p.Topic)
	}
	slices.Sort(can)
	return slices.Compact(can)
}

// moves compares what users may do at b with what they may do here after an import of
// its configuration, and returns what the command has said.
func (s *site) moves(t *testing.T, b *other, users ...string) string {
	t.Helper()
	o := s.org(t, "plain")
	var app struct{ Key, Token string }
	o.call(t, http.MethodPost, o.path("/apps"), map[string]string{"name": "mover", "role": "owner"}, &app)
	cmd := exec.CommandContext(t.Context(), server.Program(t), "import", "mosquitto", b.path("conf"), "--org", o.id, "--key", app.Key, "--server", fmt.Sprintf("https://localhost:%d", s.HTTPSPort), "--ca", s.CAFile)
	cmd.Env = append(os.Environ(), "KEEPMQ_TOKEN="+app.Token, "KEEPMQ_CONFIG_DIR="+t.TempDir())
	said, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("import: %v\n%s", err, said)
	}
	here := s.paho5(t, "tls", account{"a:" + o.id + ":seed", app.Key, app.Token}, nil)
	there := b.dial(b.account("admin"))
	for _, topic := range tried {
		for where, c := range map[string]*client5{"here": here, "there": there} {
			if code := c.pub(&paho.Publish{Topic: topic, QoS: 1, Retain: true, Payload: []byte("kept")}); code >= 0x80 {
				t.Fatalf("%s: nothing can be kept on %s: %#x", where, topic, code)
			}
		}
	}
	for _, name := range users {
		a := b.account(name)
		want := rights(t, name, func() *client5 { return b.dial(a) })
		moved := a
		moved.User = o.id + "/" + name
		got := rights(t, name, func() *client5 { return s.paho5(t, "tls", moved, nil) })
		t.Logf("%s: %s", name, strings.Join(want, ", "))
		if !slices.Equal(got, want) {
			t.Errorf("%s:\n there %s\n here  %s", name, strings.Join(want, ", "), strings.Join(got, ", "))
		}
	}
	return string(said)
}

// Users of a password file that mosquitto_passwd has made, with an ACL file, may do here
// what they could do at the Mosquitto that read the same files.
func TestMoveFromACLFile(t *testing.T) {
	t.Parallel()
	s := start(t)
	b := newOther(t, "admin", "ann", "bob", "eve")
	b.stop()
	b.file("acl", `# for who gives no name
topic read news/#
user admin
topic readwrite #
user ann
topic write sensors/#
topic deny sensors/bob
topic read news/#
topic deny news/secret
topic readwrite a b/c
user bob
topic read sensors/+
user gone
topic read x
# for all
pattern readwrite home/%u/#
pattern readwrite mark/%u
pattern read sensors/%c/t
`)
	b.add("acl_file " + b.path("acl") + "\nallow_anonymous true\n")
	b.start()
	said := s.moves(t, b, "ann", "bob", "eve")
	for _, left := range []string{"allow_anonymous true", `"news/#" applies to anonymous clients`, `user "gone"`} {
		if !strings.Contains(said, left) {
			t.Errorf("it does not say what is left out: %s\n%s", left, said)
		}
	}
}

// The same with the dynamic security plugin, whose state mosquitto_ctrl has made.
func TestMoveFromDynamicSecurity(t *testing.T) {
	t.Parallel()
	need(t, "mosquitto_ctrl")
	plugin := testtool.Path(t, "/usr/lib/*/mosquitto_dynamic_security.so")
	s, b := start(t), newOther(t)
	b.stop()
	ctrl := func(args ...string) {
		t.Helper()
		if out, err := exec.CommandContext(t.Context(), "mosquitto_ctrl", args...).CombinedOutput(); err != nil || strings.Contains(string(out), "rror") {
			t.Fatalf("mosquitto_ctrl %s: %v: %s", args, err, out)
		}
	}
	ctrl("dynsec", "init", b.path("dynamic.json"), "admin", "secret-admin")
	b.add("plugin " + plugin + "\nplugin_opt_config_file " + b.path("dynamic.json") + "\n")
	b.start()
	for _, line := range strings.Split(strings.TrimSpace(`
setDefaultACLAccess publishClientReceive deny
createRole all
addRoleACL all publishClientSend # allow
addClientRole admin all
createRole mark
addRoleACL mark publishClientSend mark/# allow
addRoleACL mark publishClientReceive mark/# allow
addRoleACL mark subscribePattern mark/# allow
createRole sensors
addRoleACL sensors publishClientSend sensors/# allow 5
addRoleACL sensors publishClientSend sensors/bob deny 7
addRoleACL sensors subscribePattern sensors/# allow
addRoleACL sensors publishClientReceive sensors/# allow
createRole reader
addRoleACL reader subscribeLiteral # allow
addRoleACL reader publishClientReceive # allow
addRoleACL reader publishClientReceive news/secret deny 1
createGroup people
addGroupRole people mark
createClient ann -p secret-ann
addClientRole ann sensors 3
createClient bob -p secret-bob
addClientRole bob reader 1
addClientRole bob sensors
createClient eve -p secret-eve
createClient off -p secret-off
disableClient off
addGroupClient people ann
addGroupClient people bob
addGroupClient people eve`), "\n") {
		ctrl(append([]string{"--cafile", b.path("cert.pem"), "-h", "localhost", "-p", strconv.Itoa(b.port), "-u", "admin", "-P", "secret-admin", "dynsec"}, strings.Fields(line)...)...)
	}
	said := s.moves(t, b, "ann", "bob", "eve")
	if !strings.Contains(said, `user "off": it is disabled`) {
		t.Errorf("it does not say what is left out:\n%s", said)
	}
}
