package tunnel

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestAllowList(t *testing.T) {
	list, err := ParseAllowList([]string{"192.0.2.20:22", " HMI.example:80", "198.51.100.0/24:5900-5909", "[2001:db8::/64]:443"})
	require.OK(t, err)
	for target, want := range map[string]bool{
		"192.0.2.20:22":          true,
		"[::ffff:192.0.2.20]:22": true,
		"hmi.EXAMPLE:80":         true,
		"198.51.100.7:5909":      true,
		"[2001:db8::1]:443":      true,
		"192.0.2.20:23":          false,
		"192.0.2.21:22":          false,
		"198.51.100.7:5910":      false,
		":22":                    false,
		"192.0.2.20:65558":       false,
		"x.hmi.example:80":       false,
		"":                       false,
	} {
		if list.Allows(target) != want || AllowList(nil).Allows(target) {
			t.Errorf("%q: want %v", target, want)
		}
	}
	for _, entry := range []string{"", "*", "host", ":22", "host:0", "host:9-1", "host:22-", "192.0.2.0/33:22"} {
		if _, err := ParseAllowList([]string{entry}); err == nil {
			t.Errorf("%q is accepted", entry)
		}
	}
}

func FuzzAllowList(f *testing.F) {
	f.Add("192.0.2.20:22", "[::FFFF:192.0.2.20]:022")
	f.Fuzz(func(t *testing.T, entry, target string) {
		list, _ := ParseAllowList([]string{entry})
		listed, err := ParseTarget(entry)
		if got, _ := ParseTarget(target); err == nil && list.Allows(target) != (got == listed) {
			t.Errorf("%q and %q", entry, target)
		}
	})
}
