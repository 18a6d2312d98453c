package broker

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/broker/admission"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// A proxy posts for several API keys on one connection, and fails if that is closed.
type proxy struct {
	t       *testing.T
	nc      net.Conn
	answers *bufio.Reader
}

// proxy returns one for the keys a-abc123-NAME, whose token is NAME.
func (w *world) proxy(t *testing.T, names ...string) *proxy {
	for _, name := range names {
		key := "a-abc123-" + name
		w.dir.add(testOrg, key, nil)
		w.dir.mu.Lock()
		u := w.dir.users[string(testOrg)+"/"+key]
		u.password = name
		w.dir.users[key] = u
		w.dir.mu.Unlock()
	}
	nc := w.dial(nil)
	return &proxy{t, nc, bufio.NewReader(nc)}
}

func (p *proxy) post(name, token string, want int) {
	p.t.Helper()
	r, err := http.NewRequest(http.MethodPost, "https://x/api/v0002/application/types/t/devices/"+name+"/events/e", strings.NewReader("{}"))
	require.OK(p.t, err)
	r.Header.Set("Content-Type", "application/json")
	if token != "" {
		r.SetBasicAuth("a-abc123-"+name, token)
	}
	require.OK(p.t, r.Write(p.nc))
	res, err := http.ReadResponse(p.answers, r)
	require.OK(p.t, err)
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	if res.StatusCode != want {
		p.t.Fatalf("%s with the token %q: status %d, want %d: %s", name, token, res.StatusCode, want, body)
	}
}

func TestEachPostIsAuthenticated(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		p := w.proxy(t, "a", "b")
		sub := w.connect(mqtt.V5, "sub", nil)
		sub.sub("#", 0)
		for _, name := range []string{"a", "b", "a"} {
			p.post(name, name, 200)
			sub.receive("iot-2/type/t/id/"+name+"/evt/e/fmt/json", "{}")
		}
		p.post("b", "a", 401)
		p.post("a", "", 401)
		w.dir.set(testOrg, "a-abc123-a", func(u *user) { u.refused = errs.E(errs.Denied, "disabled") })
		synctest.Wait()
		p.post("a", "a", 403)
		sub.silent()
		p.post("b", "b", 200)
	})
}

func TestGoodPostsDoNotExcuseGuesses(t *testing.T) {
	slow := func(c *Config) { c.Address = admission.Address{FailureRate: 1, FailureBurst: 2} }
	bubble(t, slow, func(t *testing.T, w *world) {
		p := w.proxy(t, "a", "b")
		began := time.Now()
		for i := range 6 {
			p.post("a", "a", 200)
			p.post("b", fmt.Sprint("guess", i), 401)
		}
		if took := time.Since(began); took < 2*time.Second {
			t.Errorf("six guesses took %v", took)
		}
	})
}

func TestPostersHaveTheirOwnRates(t *testing.T) {
	limitedBubble(t, quota.Limits{}.With(quota.ClientMessageRate, 1), func(t *testing.T, w *world, _ *quota.Log) {
		names := []string{"a", "b", "c", "d"}
		p := w.proxy(t, names...)
		round := func() time.Duration {
			began := time.Now()
			for _, name := range names {
				p.post(name, name, 200)
			}
			return time.Since(began)
		}
		if took := round() + round(); took > time.Second/2 {
			t.Errorf("the clients' bursts took %v", took)
		}
		if took := round(); took < time.Second/2 {
			t.Errorf("a third message of each took %v", took)
		}
	})
}

func TestPosterRatesAreBounded(t *testing.T) {
	var rates posterRates
	for i := range 10 * maxPosters {
		rates.of(auth.Principal{ID: fmt.Sprint(i)}).messages.Take(1, 1, quota.Now(), time.Hour)
		if len(rates.byClient) > maxPosters {
			t.Fatalf("it remembers %d clients", len(rates.byClient))
		}
	}
}
