package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestTrustedProxies(t *testing.T) {
	c, err := load(t, "proxy: {trusted: [10.0.0.7, 10.1.0.0/16, '2001:db8::/32', '::ffff:10.0.0.8']}")
	require.OK(t, err)
	require.OK(t, c.Validate())
	if got := fmt.Sprint(c.Proxy.Ranges()); got != "[10.0.0.7/32 10.1.0.0/16 2001:db8::/32 10.0.0.8/32]" {
		t.Errorf("the ranges are %s", got)
	}
	for entry, want := range map[string]string{
		"":                    "neither an address nor a range",
		"lb.example.com":      "neither an address nor a range",
		"fe80::1%eth0":        "neither an address nor a range",
		"10.0.0.7/8":          "write 10.0.0.7 for the address, or 10.0.0.0/8",
		"::ffff:10.0.0.0/104": "write an IPv4 range",
	} {
		c.Proxy.Trusted = []string{entry}
		err := c.Validate()
		if err == nil || !strings.HasPrefix(err.Error(), "proxy.trusted: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", entry, err, want)
		}
	}
}
