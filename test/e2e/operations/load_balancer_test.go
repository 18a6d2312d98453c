package operations

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/balancer"
	"github.com/keepmq/keepmq/test/framework/server"
)

func portsOf(w server.Welcome) balancer.Ports {
	return balancer.Ports{MQTT: fmt.Sprint("127.0.0.1:", w.MQTTPort), HTTPS: fmt.Sprint("127.0.0.1:", w.HTTPSPort)}
}

// sharedPortOf sends MQTT to the HTTPS port too.
func sharedPortOf(w server.Welcome) balancer.Ports {
	https := portsOf(w).HTTPS
	return balancer.Ports{MQTT: https, HTTPS: https}
}

func TestBehindLoadBalancers(t *testing.T) {
	t.Parallel()
	const perAddress = 3
	config := configFile(t, fmt.Sprintf("{https: {mqtt: true}, mqtt: {address: {max_connections: %d}}}", perAddress))
	s := server.Start(t, filepath.Join(t.TempDir(), "data"), "--config", config, "--proxy-trusted", balancer.Address)
	api := s.SignIn() // from the trusted address, without a header
	client := balancer.Client{TLS: s.TLS(), Initial: s.Welcome, Token: api.Token()}
	fronts := map[string]balancer.Ports{
		"HAProxy v1":          balancer.HAProxy(t, "send-proxy", portsOf(s.Welcome)),
		"HAProxy v2":          balancer.HAProxy(t, "send-proxy-v2", portsOf(s.Welcome)),
		"HAProxy v2 one port": balancer.HAProxy(t, "send-proxy-v2", sharedPortOf(s.Welcome)),
		"nginx":               balancer.Nginx(t, portsOf(s.Welcome)),
	}
	var refused []string
	for name, front := range fronts {
		client.To = front
		t.Run(name, func(t *testing.T) { refused = append(refused, client.CheckAddresses(t)) })
	}
	client.To = fronts["HAProxy v2"]
	t.Run("connection limit", func(t *testing.T) { checkConnectionLimit(t, client, perAddress) })
	t.Run("event loop", func(t *testing.T) { checkIdleClientsNeedNoGoroutine(t, client) })
	t.Run("sign-in limit", func(t *testing.T) { checkSignInLimit(t, client, api) })
	if strings.Contains(s.Log(), "refused a") {
		t.Errorf("a header was refused:\n%s", s.Log())
	}

	s.Stop() // writes the refusals to the audit log
	var audit any
	api.On(server.Start(t, s.Dir)).Call(http.MethodGet, "/audit?org="+s.Org, nil, &audit)
	for _, address := range refused {
		if !strings.Contains(fmt.Sprint(audit), address) {
			t.Errorf("the audit log lacks the refusal of %s: %v", address, audit)
		}
	}
}

func checkConnectionLimit(t *testing.T, client balancer.Client, limit int) {
	for _, c := range []balancer.Client{client.Elsewhere(), client.Elsewhere()} {
		for i := range limit {
			nc, err := c.ConnectApplication(fmt.Sprint(c.From, "-", i))
			require.OK(t, err)
			t.Cleanup(func() { nc.Close() })
		}
		if _, err := c.ConnectApplication("excess"); err == nil {
			t.Errorf("%s has more than %d connections", c.From, limit)
		}
	}
}

func checkIdleClientsNeedNoGoroutine(t *testing.T, client balancer.Client) {
	const clients = 60
	admin := client.Elsewhere()
	goroutines := func() int {
		metrics, err := admin.Request(http.MethodGet, "/metrics", "")
		require.OK(t, err)
		match := regexp.MustCompile(`(?m)^go_goroutines (\d+)$`).FindStringSubmatch(metrics)
		if match == nil {
			t.Fatalf("no go_goroutines in %.200s", metrics)
		}
		n, _ := strconv.Atoi(match[1])
		return n
	}
	before := goroutines()
	for i := range clients {
		nc, err := client.Elsewhere().ConnectApplication(fmt.Sprint("idle", i))
		require.OK(t, err)
		t.Cleanup(func() { nc.Close() })
	}
	require.Eventually(t, 2*server.StartTime, "the clients' goroutines end", func() bool { return goroutines() < before+clients/2 })
}

func checkSignInLimit(t *testing.T, client balancer.Client, api *server.API) {
	password := rand.Text()
	api.Call(http.MethodPatch, "/me", map[string]string{"email": "ann@example.com"}, nil)
	api.Call(http.MethodPost, "/me/password", map[string]string{"password": password}, nil)
	client.Token = ""
	signIn := func(c balancer.Client, password string) string {
		answer, err := c.Request(http.MethodPost, "/api/v1/sign-in/password", fmt.Sprintf(`{"email": "ann@example.com", "password": %q}`, password))
		require.OK(t, err)
		return answer
	}
	ann, guesser := client.Elsewhere(), client.Elsewhere()
	signIn(ann, password) // from now on, only failures at her own address hold her up
	for attempt := 1; ; attempt++ {
		answer := signIn(guesser, "not the password")
		if strings.HasPrefix(answer, "429 ") {
			break
		}
		if !strings.HasPrefix(answer, "401 ") || attempt == 100 {
			t.Fatalf("guess %d: %s", attempt, answer)
		}
	}
	if answer := signIn(ann, password); !strings.HasPrefix(answer, "20") {
		t.Errorf("another address shares the limit: %s", answer)
	}
}

// A header from an address that is not trusted is refused, and the log says what to set.
func TestUntrustedProxyHeader(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{"no setting": nil, "another address": {"--proxy-trusted", "127.0.0.8/29"}} {
		t.Run(name, func(t *testing.T) {
			s := server.Start(t, filepath.Join(t.TempDir(), "data"), args...)
			warnings := func() int { return strings.Count(s.Log(), "--proxy-trusted "+balancer.Address+";") }
			client := balancer.Client{To: balancer.Nginx(t, portsOf(s.Welcome)), TLS: s.TLS(), Initial: s.Welcome}.Elsewhere()
			const attempts = 30
			for range attempts {
				if answer, err := client.Request(http.MethodGet, "/healthz", ""); err == nil {
					t.Fatalf("HTTPS is answered: %s", answer)
				}
			}
			require.Eventually(t, 2*server.StartTime, "a warning for HTTPS", func() bool { return warnings() > 0 })
			forHTTPS := warnings()
			for range attempts {
				if _, err := client.ConnectDevice(); err == nil {
					t.Fatal("MQTT is served")
				}
			}
			require.Eventually(t, 2*server.StartTime, "a warning for MQTT", func() bool { return warnings() > forHTTPS })
			if warnings() >= attempts {
				t.Errorf("%d warnings for %d connections", warnings(), 2*attempts)
			}
		})
	}
}

// useLoadBalancer reaches the broker and the console role through HAProxy.
func (s *separate) useLoadBalancer() {
	client := balancer.Client{TLS: s.server.TLS(), Initial: s.first, Token: s.api.Token()}
	for _, ports := range []balancer.Ports{portsOf(s.first), sharedPortOf(s.first)} {
		client.To = balancer.HAProxy(s.t, "send-proxy-v2", ports)
		client.CheckAddresses(s.t)
	}
}
