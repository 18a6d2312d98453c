package node

import (
	"net"
	"testing"
)

func TestReachable(t *testing.T) {
	var local []net.Addr
	for _, s := range []string{"127.0.0.1", "fe80::1", "2001:db8::1", "192.0.2.5", "198.51.100.1"} {
		local = append(local, &net.IPNet{IP: net.ParseIP(s)})
	}
	for bound, want := range map[string]string{"::": "192.0.2.5", "198.51.100.1": "198.51.100.1", "2001:db8::1": "2001:db8::1", "127.0.0.1": "<nil>"} {
		if got := reachable(net.ParseIP(bound), local).String(); got != want {
			t.Errorf("bound to %s: %s, want %s", bound, got, want)
		}
	}
}
