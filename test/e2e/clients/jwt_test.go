package clients

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt/jwttest"
	"github.com/keepmq/keepmq/test/framework/server"
)

// A jwtFleet is a server whose default organisation accepts unregistered clients of a provider.
type jwtFleet struct {
	*org
	idp    *jwttest.Provider
	keepmq func(args ...string) string
	dir    string
	config string
}

func newJWTFleet(t *testing.T) jwtFleet {
	t.Helper()
	files := t.TempDir()
	f := jwtFleet{idp: jwttest.New(t), dir: filepath.Join(files, "data"), config: filepath.Join(files, "keepmq.yaml")}
	ca := filepath.Join(files, "idp.pem")
	for name, text := range map[string]string{f.config: "sign_in: {provider_allow: [127.0.0.0/8]}\n", ca: f.idp.CA()} {
		require.OK(t, os.WriteFile(name, []byte(text), 0o600))
	}
	started := server.Start(t, f.dir, "--config", f.config)
	s := &site{Server: started, api: started.SignIn()}
	f.org = s.org(t, "plain")
	run := s.command(t)
	f.keepmq = func(args ...string) string { return run(append(args, "--org", f.id)...) }
	run("server", "default-org", f.id)
	f.keepmq("issuer", "create", "idp", "--iss", f.idp.URL, "--aud", "keepmq", "--discover", "--jwks-ca", ca, "--unregistered",
		"--rule", "allow write site/+/%u/#", "--rule", "allow read site/cmd/%u/#", "--publish-claim", "acl.pub")
	return f
}

// meter returns the account of a meter, with a token as large as those of Entra ID.
func (f jwtFleet) meter(name string, life time.Duration) account {
	claims := map[string]any{"acl": map[string]any{"pub": []string{"site/north/#"}}, "groups": strings.Repeat("g", 6000), "exp": time.Now().Add(life).Unix()}
	return account{Client: name, User: "jwt", Password: f.idp.Token(name, claims)}
}

// stay connects with MQTT 3.1.1 and a persistent session. The channel is closed when the connection ends.
func (f jwtFleet) stay(t *testing.T, scheme string, a account) <-chan struct{} {
	t.Helper()
	ended := make(chan struct{})
	options := f.pahoOptions(scheme, a).SetCleanSession(false).SetAutoReconnect(false)
	c, _ := f.paho311(t, options.SetConnectionLostHandler(func(mqtt.Client, error) { close(ended) }))
	done(t, "subscribe", c.Subscribe("site/cmd/"+a.Client+"/#", 1, nil))
	return ended
}

func endsWithin(t *testing.T, ended <-chan struct{}, d time.Duration, why string) {
	t.Helper()
	select {
	case <-ended:
	case <-time.After(d):
		t.Errorf("still connected %v after %s", d, why)
	}
}

func TestJWTAsPassword(t *testing.T) {
	t.Parallel()
	f := newJWTFleet(t)
	f.keepmq("type", "create", "meter", "--events", "site/+/{device}/data")
	heard := f.sub(t, f.user(t, "backend"), "-q", "1", "-t", "site/#")
	m1 := f.meter("m1", time.Hour)
	f.pub(t, m1, "-V", "mqttv311", "-q", "1", "-t", "site/south/m1/data", "-m", "beyond the claim")
	f.pub(t, m1, "-V", "mqttv311", "-q", "1", "-t", "site/north/m2/data", "-m", "beyond the rules")
	for _, version := range []string{"mqttv31", "mqttv311", "mqttv5"} {
		f.mustPub(t, m1, "-V", version, "-q", "1", "-t", "site/north/m1/data", "-m", `{"kwh":7}`)
		same(t, version, heard.line("= "), `site/north/m1/data|1|0|{"kwh":7}`)
	}
	if code, _ := f.pub(t, f.meter("m2", -time.Minute), "-t", "x", "-n"); code == 0 {
		t.Error("an expired token is accepted")
	}
	contains(t, f.keepmq("explain", "refusals"), "idp:m2", "has expired")

	// It has become a device, and is disabled with it.
	require.EventuallyOK(t, timeout, "the device is registered", func() error {
		return f.api.Do(http.MethodGet, f.path("/devices/meter/m1"), nil, nil)
	})
	ended := f.stay(t, "wss", m1)
	f.keepmq("device", "disable", "meter", "m1")
	endsWithin(t, ended, gone, "its device was disabled")

	endsWithin(t, f.stay(t, "tls", f.meter("m3", 3*time.Second)), 3*time.Second+gone, "it connected with a short token")
	ended = f.stay(t, "tls", f.meter("m4", time.Hour))
	f.keepmq("issuer", "set", "idp", "--disabled")
	endsWithin(t, ended, gone, "its issuer was disabled")
	contains(t, f.keepmq("issuer", "set", "idp", "--disabled=false"), "enabled", "acl.pub")
	ended = f.stay(t, "tls", f.meter("m4", time.Hour))
	contains(t, f.keepmq("queue", "list", "--json"), "idp:m3", "idp:m4")
	f.keepmq("issuer", "delete", "idp", "--yes")
	endsWithin(t, ended, gone, "its issuer was deleted")
	require.EventuallyOK(t, timeout, "the issuer's sessions are gone", func() error {
		if list := f.keepmq("queue", "list", "--json"); strings.Contains(list, "idp:") {
			return fmt.Errorf("sessions are left:\n%s", list)
		}
		return nil
	})
	if strings.Contains(f.Log(), strings.Split(m1.Password, ".")[2]) {
		t.Error("a token is in the log")
	}
}

func TestJWKSRotationAndOutage(t *testing.T) {
	t.Parallel()
	f := newJWTFleet(t)
	old := f.meter("m1", time.Hour)
	ofOldKey := f.stay(t, "tls", old)
	f.idp.AddKey("k2")
	current := f.meter("m2", time.Hour)
	ofNewKey := f.stay(t, "tls", current)
	f.idp.WithdrawOldKeys()
	f.keepmq("issuer", "refresh", "idp")
	endsWithin(t, ofOldKey, gone, "its key was withdrawn")

	f.idp.Answer(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(`{"keys":[]}`)) })
	for range 2 {
		contains(t, fmt.Sprint(f.api.Do(http.MethodPost, f.path("/issuers/idp/refresh"), nil, nil)), "no key for signatures")
	}
	contains(t, f.keepmq("issuer", "show", "idp"), "k2", "keys stale")
	require.EventuallyOK(t, timeout, "an alert is raised", func() error {
		if list := f.keepmq("alert", "list", "--json"); !strings.Contains(list, "issuer.keys") {
			return fmt.Errorf("the alerts are:\n%s", list)
		}
		return nil
	})
	select {
	case <-ofNewKey:
		t.Error("a client of the remaining key was disconnected")
	default:
	}

	// The provider is down, and the server starts again from its folder and from a backup.
	f.idp.Close()
	keepmq, disk, restored := f.command(t), t.TempDir(), filepath.Join(t.TempDir(), "data")
	keepmq("backup", "key")
	keepmq("backup", "create", "--to", disk)
	keepmq("restore", "--from", disk, "--data", restored)
	f.Stop()
	for _, dir := range []string{f.dir, restored} {
		s := &site{Server: server.Start(t, dir, "--config", f.config)}
		s.mustPub(t, current, "-V", "mqttv311", "-q", "1", "-t", "site/north/m2/data", "-n")
		if code, _ := s.pub(t, old, "-t", "site/north/m1/data", "-n"); code == 0 {
			t.Error("a withdrawn key is accepted again")
		}
	}
}

// Without the operator's leave, keys are not fetched from the server's own network.
func TestJWKSIsGuarded(t *testing.T) {
	t.Parallel()
	idp, o := jwttest.New(t), start(t).org(t, "plain")
	in := map[string]any{"name": "idp", "issuer": idp.URL, "audience": "keepmq", "jwks_url": idp.URL + "/keys", "ca": idp.CA()}
	contains(t, fmt.Sprint(o.api.Do(http.MethodPost, o.path("/issuers"), in, nil)), "sign_in.provider_allow")
	same(t, "requests", idp.Fetches(), 0)
}
