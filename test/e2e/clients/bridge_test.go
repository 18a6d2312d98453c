package clients

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

// allowLoopback returns a configuration that lets bridges connect to this machine.
func allowLoopback(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "keepmq.yaml")
	if err := os.WriteFile(file, []byte("bridges: {allow: [127.0.0.0/8]}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

type bridgeState struct {
	State struct {
		Status, Error, Refusal string
		In, Out, Lost          int
	}
}

// bridge makes a bridge of o to b.
func (o *org) bridge(t *testing.T, b *other, name string, more map[string]any, routes ...map[string]any) {
	t.Helper()
	ca, err := os.ReadFile(b.path("cert.pem"))
	if err != nil {
		t.Fatal(err)
	}
	in := map[string]any{"name": name, "address": "127.0.0.1:" + strconv.Itoa(b.port), "username": "bridge", "password": "secret-bridge", "authority": string(ca), "routes": routes}
	for k, v := range more {
		in[k] = v
	}
	o.call(t, http.MethodPost, o.path("/bridges"), in, nil)
}

func (o *org) state(t *testing.T, name string) bridgeState {
	t.Helper()
	var s bridgeState
	o.call(t, http.MethodGet, o.path("/bridges/"+name), nil, &s)
	return s
}

// connected waits until a bridge has that status.
func (o *org) becomes(t *testing.T, name, status string) {
	t.Helper()
	eventually(t, func() error {
		if s := o.state(t, name); s.State.Status != status {
			return fmt.Errorf("bridge %s is %+v, not %s", name, s, status)
		}
		return nil
	})
}

func topics(direction, filter string, qos int, local, remote string) map[string]any {
	return map[string]any{"direction": direction, "filter": filter, "qos": qos, "local": local, "remote": remote}
}

// A bridge to Mosquitto: each topic goes its way once, and what either side has
// acknowledged arrives although the sides are killed.
func TestBridge(t *testing.T) {
	t.Parallel()
	config, dir := allowLoopback(t), filepath.Join(t.TempDir(), "data")
	first := server.Start(t, dir, "--config", config)
	s := &site{Server: first, api: first.SignIn()}
	o, b := s.org(t, "plain"), newOther(t, "bridge", "bob")
	alice := o.user(t, "alice")
	s.mustPub(t, alice, "-V", "mqttv5", "-q", "1", "-r", "-t", "up/state", "-m", "on")
	watch := b.sub("bob", "-q", "2", "-t", "site/#", "-t", "shared/#")
	o.bridge(t, b, "plant", nil, topics("out", "#", 2, "up/", "site/"), topics("in", "+", 2, "down/", "orders/"), topics("both", "shared/#", 1, "", ""))
	same(t, "what was kept before", watch.line("= "), "site/state|1|0|on")
	o.becomes(t, "plant", "connected")

	here := s.sub(t, alice, "-V", "mqttv5", "-q", "2", "-t", "down/#", "-t", "shared/#", "-t", "orders/#")
	for qos := range 3 {
		q := strconv.Itoa(qos)
		s.mustPub(t, alice, "-V", "mqttv5", "-q", q, "-t", "up/a/b", "-m", q)
		same(t, "out", watch.line("= "), "site/a/b|"+q+"|0|"+q)
		b.pub("bob", "-q", q, "-t", "orders/a", "-m", q)
		same(t, "in", here.line("= "), "down/a|"+q+"|0|"+q)
	}
	b.pub("bob", "-q", "1", "-t", "orders/not/asked", "-m", "x")
	// Both ways, and none of it comes back: the next message is the next one.
	for i := range 5 {
		s.mustPub(t, alice, "-V", "mqttv5", "-q", "1", "-t", "shared/x", "-m", fmt.Sprint("here ", i))
		same(t, "there", watch.line("= "), fmt.Sprint("shared/x|1|0|here ", i))
		same(t, "here", here.line("= "), fmt.Sprint("shared/x|1|0|here ", i))
		b.pub("bob", "-q", "1", "-t", "shared/x", "-m", fmt.Sprint("there ", i))
		same(t, "there", watch.line("= "), fmt.Sprint("shared/x|1|0|there ", i))
		same(t, "here", here.line("= "), fmt.Sprint("shared/x|1|0|there ", i))
	}
	watch.kill()
	here.kill()

	// The other broker is gone, and then this one.
	b.kill()
	o.becomes(t, "plant", "waiting")
	for i := range 30 {
		s.mustPub(t, alice, "-V", "mqttv5", "-q", strconv.Itoa(1+i%2), "-t", "up/n", "-m", strconv.Itoa(i))
	}
	first.Kill()
	b.start()
	watch = b.sub("bob", "-q", "2", "-t", "site/n")
	for i := range 30 {
		b.pub("bob", "-q", strconv.Itoa(1+i%2), "-t", "orders/n", "-m", strconv.Itoa(i))
	}
	second := server.Start(t, dir, "--config", config)
	s = &site{Server: second, api: s.api.On(second)}
	o = &org{s, o.id}
	got, want := map[string]string{}, map[string]string{} // by quality of service, within which the order is kept
	for i := range 30 {
		_, flags, payload := cut3(watch.line("= "))
		got[flags] += payload + " "
		want[strconv.Itoa(1+i%2)+"|0"] += strconv.Itoa(i) + " "
	}
	same(t, "out, after both were killed", got, want)
	o.becomes(t, "plant", "connected")
	eventually(t, func() error {
		// One more comes in if the other broker was killed before it had noted that the last
		// message, with QoS 1, was acknowledged.
		if got := o.state(t, "plant"); got.State.In < 30 || got.State.In > 31 || got.State.Out != 30 || got.State.Lost != 0 {
			return fmt.Errorf("after both were killed: %+v", got)
		}
		return nil
	})

	// Who may not be here any more is not there either.
	o.call(t, http.MethodPatch, o.path(""), map[string]bool{"disabled": true}, nil)
	eventually(t, func() error {
		text, err := os.ReadFile(b.path("log"))
		if log := string(text); err == nil && strings.LastIndex(log, "u'bridge'") > max(strings.LastIndex(log, "closed its connection"), strings.LastIndex(log, "disconnected")) {
			return fmt.Errorf("the bridge is still at the other broker")
		}
		return err
	})
}

// The other broker has lost all that it kept. What comes from it then, under packet
// identifiers that it used before, is new.
func TestBridgeLostSession(t *testing.T) {
	t.Parallel()
	s := start(t, "--config", allowLoopback(t))
	o, b := s.org(t, "plain"), newOther(t, "bridge", "bob")
	o.bridge(t, b, "plant", nil, topics("in", "#", 2, "down/", "orders/"), topics("out", "#", 2, "up/", "site/"))
	o.becomes(t, "plant", "connected")
	alice := o.user(t, "alice")
	here := s.sub(t, alice, "-V", "mqttv5", "-q", "2", "-t", "down/#")
	for life := range 2 {
		for i := range 3 {
			b.pub("bob", "-q", "2", "-t", "orders/a", "-m", fmt.Sprint(life, i))
			same(t, "in", here.line("= "), fmt.Sprint("down/a|2|0|", life, i))
		}
		if life == 0 {
			b.kill()
			if err := os.Remove(b.path("mosquitto.db")); err != nil && !os.IsNotExist(err) {
				t.Fatal(err)
			}
			o.becomes(t, "plant", "waiting")
			b.start()
			o.becomes(t, "plant", "connected")
		}
	}
	s.mustPub(t, alice, "-V", "mqttv5", "-q", "2", "-t", "up/x", "-m", "out")
	eventually(t, func() error {
		if got := o.state(t, "plant"); got.State.Out != 1 || got.State.In != 6 {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
}

// What a bridge is told about itself is what the other broker sees.
func TestBridgeOptions(t *testing.T) {
	t.Parallel()
	s := start(t, "--config", allowLoopback(t))
	o, b := s.org(t, "plain"), newOther(t, "bridge")
	o.bridge(t, b, "plant", map[string]any{"client": "site-4", "keep_alive": 17}, topics("out", "#", 1, "", ""))
	o.becomes(t, "plant", "connected")
	eventually(t, func() error {
		log, err := os.ReadFile(b.path("log"))
		if err == nil && !strings.Contains(string(log), "as site-4 (p5, c0, k17, u'bridge')") {
			err = fmt.Errorf("no client with these options connected:\n%s", log)
		}
		return err
	})
	for _, seconds := range []int{4, 3601, -1} {
		in := map[string]any{"name": "bad", "address": "localhost:8883", "keep_alive": seconds, "routes": []any{topics("out", "#", 1, "", "")}}
		if err := o.api.Do(http.MethodPost, o.path("/bridges"), in, nil); err == nil || !strings.Contains(err.Error(), "keep_alive") {
			t.Errorf("keep_alive %d: %v", seconds, err)
		}
	}
}

// A Mosquitto bridge with its default settings gets in, and nothing it sends comes back.
func TestBridgeFromMosquitto(t *testing.T) {
	t.Parallel()
	first := server.Start(t, filepath.Join(t.TempDir(), "data"))
	s := &site{Server: first, api: first.SignIn()}
	alice, b := s.org(t, "plain").user(t, "alice"), newOther(t, "bob")
	here := s.sub(t, alice, "-V", "mqttv5", "-q", "1", "-t", "shared/up")
	s.mustPub(t, alice, "-V", "mqttv5", "-q", "1", "-r", "-t", "shared/ready", "-m", "x")
	b.kill()
	b.add(fmt.Sprintf("connection up\naddress %s\nbridge_cafile %s\nremote_username %s\nremote_password %s\ntopic shared/# both 1\n",
		s.mqttAddress(), first.CAFile, alice.User, alice.Password))
	b.start()
	there := b.sub("bob", "-q", "1", "-t", "shared/#")
	there.line("= shared/ready") // the bridge has connected and subscribed
	b.pub("bob", "-q", "1", "-t", "shared/up", "-m", "1")
	same(t, "here", here.line("= "), "shared/up|1|0|1")
	same(t, "there", there.line("= "), "shared/up|1|0|1")
	s.mustPub(t, alice, "-V", "mqttv5", "-q", "1", "-t", "shared/down", "-m", "2")
	same(t, "there", there.line("= "), "shared/down|1|0|2")
}
