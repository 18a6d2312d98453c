package node

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/server/config"
)

// Behind a load balancer, HTTPS connections count for their clients' addresses.
func TestHTTPSLimitCountsProxiedClients(t *testing.T) {
	c := config.Config{HTTPS: config.HTTPS{Listen: "127.0.0.1:0"}, Proxy: config.Proxy{Trusted: []string{"127.0.0.1"}}}
	ln, err := httpsSocket(t.Context(), c, slog.New(slog.DiscardHandler))
	require.OK(t, err)
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	require.OK(t, err)
	defer client.Close()
	fmt.Fprint(client, "PROXY TCP4 192.0.2.1 10.0.0.1 4660 443\r\n")
	nc, err := ln.Accept()
	require.OK(t, err)
	defer nc.Close()
	if counts := ln.(*bounded).each; len(counts) != 1 || counts[netip.MustParseAddr("192.0.2.1")] != 1 {
		t.Errorf("open connections: %v", counts)
	}
}

func TestOneAddressCannotTakeAllLinksToControl(t *testing.T) {
	requests := newPlaces(4)
	ask := func(from string, inProgress func()) int {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.RemoteAddr = from
		answer := httptest.NewRecorder()
		limitRequests(requests, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { inProgress() })).ServeHTTP(answer, r)
		return answer.Code
	}
	var served int
	var flood func()
	flood = func() {
		served++
		if ask("192.0.2.1:1", flood) == http.StatusServiceUnavailable && ask("192.0.2.2:1", func() {}) != http.StatusOK {
			t.Error("another address is refused too")
		}
	}
	ask("192.0.2.1:1", flood)
	if served != 3 || requests.open != 0 {
		t.Errorf("one address had %d requests at once, and %d remain counted", served, requests.open)
	}
}
