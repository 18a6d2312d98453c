package crash

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt"
	plain "github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/test/framework/server"
)

// A plant is one of two servers with a bridge between them. It comes back on the port
// that it had.
type plant struct {
	t         *testing.T
	dir, port string
	config    string
	s         *server.Server
	api       *server.API
	org       string
	user      struct{ Username, Password string }
}

func newPlant(t *testing.T, config string) *plant {
	t.Helper()
	p := &plant{t: t, dir: filepath.Join(t.TempDir(), "data"), port: strconv.Itoa(server.FreePort(t)), config: config}
	p.start()
	p.api = p.s.SignIn()
	var org struct{ ID string }
	p.api.Call(http.MethodPost, "/orgs", map[string]string{"name": "plant", "profile": "plain"}, &org)
	p.org = org.ID
	p.api.Call(http.MethodPost, "/orgs/"+p.org+"/users", map[string]string{"name": "u"}, &p.user)
	return p
}

func (p *plant) start() {
	p.s = server.Start(p.t, p.dir, "--config", p.config, "--mqtt", "127.0.0.1:"+p.port)
}

func (p *plant) dial(ctx context.Context, c plain.Config) (*plain.Client, error) {
	c.Address, c.TLS, c.Username, c.Password = "127.0.0.1:"+p.port, p.s.TLS(), p.user.Username, secret.New(p.user.Password)
	return plain.Dial(ctx, c)
}

// send publishes numbers until ctx ends, each once, and returns those that were
// acknowledged. What became of the others nobody knows.
func (p *plant) send(ctx context.Context, dial func(context.Context) (*plain.Client, error), topic string) (acknowledged map[string]bool) {
	acknowledged = map[string]bool{}
	var c *plain.Client
	defer func() {
		if c != nil {
			c.Abort()
		}
	}()
	for n := 0; ctx.Err() == nil; {
		if c == nil {
			var err error
			if c, err = dial(ctx); err != nil {
				select {
				case <-ctx.Done():
				case <-time.After(10 * time.Millisecond):
				}
				continue
			}
		}
		n++
		if err := c.Publish(ctx, plain.Message{Topic: topic, Payload: []byte(strconv.Itoa(n)), QoS: 2}); err != nil {
			c.Abort()
			c = nil
			continue
		}
		acknowledged[strconv.Itoa(n)] = true
	}
	return acknowledged
}

// Two servers with a bridge between them are killed at any time: what either has
// acknowledged is on the other once, both ways.
func TestBridgeKill(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "keepmq.yaml")
	if err := os.WriteFile(config, []byte("bridges: {allow: [127.0.0.0/8]}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	a, b := newPlant(t, config), newPlant(t, config)
	ca, err := os.ReadFile(b.s.CAFile)
	if err != nil {
		t.Fatal(err)
	}
	keep := plain.Config{ClientID: "keep", SessionExpiry: plain.Never}
	for _, p := range []*plant{a, b} {
		c, err := p.dial(t.Context(), keep)
		if err == nil {
			_, err = c.Subscribe(t.Context(), mqtt.Subscription{Filter: "from/+", QoS: 2})
		}
		if err == nil {
			err = c.Close(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	a.api.Call(http.MethodPost, "/orgs/"+a.org+"/bridges", map[string]any{"name": "b", "address": "127.0.0.1:" + b.port, "username": b.user.Username, "password": b.user.Password, "authority": string(ca),
		"routes": []map[string]any{{"direction": "out", "filter": "a", "qos": 2, "local": "to/", "remote": "from/"}, {"direction": "in", "filter": "b", "qos": 2, "local": "from/", "remote": "to/"}}}, nil)
	a.connected()

	rng := newRand(seed(t), 7)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	type result struct {
		at   *plant
		sent map[string]bool
	}
	results := make(chan result, 2)
	for from, to := range map[*plant]*plant{a: b, b: a} {
		config, topic := from.s.TLS(), "to/a" // the same authority after each start
		if from == b {
			topic = "to/b"
		}
		go func() {
			results <- result{to, from.send(ctx, func(ctx context.Context) (*plain.Client, error) {
				return plain.Dial(ctx, plain.Config{Address: "127.0.0.1:" + from.port, TLS: config, ClientID: "send", Username: from.user.Username, Password: secret.New(from.user.Password)})
			}, topic)}
		}()
	}
	for range number(t, "KEEPMQ_CRASH_KILLS", defaultKills) / 5 {
		<-time.After(time.Duration(50+rng.IntN(1200)) * time.Millisecond)
		which := rng.IntN(3)
		if which != 0 {
			a.s.Kill()
		}
		if which != 1 {
			b.s.Kill()
		}
		if which != 0 {
			a.start()
		}
		if which != 1 {
			b.start()
		}
	}
	<-time.After(time.Second)
	stop()
	for range 2 {
		r := <-results
		r.at.compare(keep, r.sent)
	}
}

// connected waits until messages pass.
func (p *plant) connected() {
	p.t.Helper()
	for deadline := time.Now().Add(server.StartTime); ; <-time.After(50 * time.Millisecond) {
		var is struct {
			State struct{ Status, Error string }
		}
		p.api.On(p.s).Call(http.MethodGet, "/orgs/"+p.org+"/bridges/b", nil, &is)
		if is.State.Status == "connected" {
			return
		}
		if time.Now().After(deadline) {
			p.t.Fatalf("the bridge is %+v", is)
		}
	}
}

// compare reads what has come over the bridge until all is there that was acknowledged
// on the other side.
func (p *plant) compare(keep plain.Config, sent map[string]bool) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), server.StartTime)
	defer cancel()
	c, err := p.dial(ctx, keep)
	if err != nil {
		p.t.Fatal(err)
	}
	defer c.Abort()
	got, missing := map[string]int{}, len(sent)
	for missing > 0 {
		m, err := c.Receive(ctx)
		if err != nil {
			var which []int
			for n := range sent {
				if got[n] == 0 {
					i, _ := strconv.Atoi(n)
					which = append(which, i)
				}
			}
			slices.Sort(which)
			p.t.Errorf("%d of %d that were acknowledged are missing (%v): %v", missing, len(sent), which, err)
			break
		}
		n := string(m.Payload)
		if got[n]++; got[n] == 1 && sent[n] {
			missing--
		}
	}
	double := ""
	for n, times := range got {
		if times > 1 {
			double += fmt.Sprintf(" %s×%d", n, times)
		}
	}
	if double != "" {
		p.t.Errorf("came more than once:%s", double)
	}
	if len(sent) < 50 {
		p.t.Errorf("only %d were sent", len(sent))
	}
	p.t.Logf("%d acknowledged, %d came", len(sent), len(got))
}
