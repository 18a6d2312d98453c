package webhook

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// Login services keep their connections open.
func TestOpenConnectionEndsWithItsRange(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	defer server.Close()
	var added atomic.Pointer[[]netip.Prefix]
	added.Store(&[]netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")})
	client := HTTP(Guard{Added: func() []netip.Prefix { return *added.Load() }}, nil)
	transport, _ := client.Transport.(*http.Transport)
	transport.DisableKeepAlives = false
	get := func() error {
		answer, err := client.Get(server.URL)
		if err != nil {
			return err
		}
		return answer.Body.Close()
	}
	require.OK(t, get())
	added.Store(new([]netip.Prefix))
	if err := get(); err == nil || requests.Load() != 1 {
		t.Errorf("got %v after %d requests", err, requests.Load())
	}
}
