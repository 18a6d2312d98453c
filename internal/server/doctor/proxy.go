package doctor

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/keepmq/keepmq/internal/server/config"
)

// proxies warns if strangers could choose their own address with a PROXY header.
func proxies(c config.Proxy) []Finding {
	const about = "load balancer"
	if len(c.Trusted) == 0 {
		return nil
	}
	for _, trusted := range c.Ranges() {
		if isWidePublicRange(trusted) {
			said := fmt.Sprintf("proxy.trusted has %s: anyone there can claim any address, and so pass network rules and rate limits", trusted)
			return []Finding{warn(about, said, "list only the addresses of your load balancers; see: keepmq manual load-balancer")}
		}
	}
	return []Finding{good(about, "PROXY headers are accepted from "+strings.Join(c.Trusted, ", "))}
}

// isWidePublicRange reports whether a range is public, and larger than the ranges that providers use for load balancers.
func isWidePublicRange(p netip.Prefix) bool {
	for _, text := range []string{"10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "fc00::/7", "fe80::/10"} {
		internal := netip.MustParsePrefix(text)
		if internal.Contains(p.Addr()) && p.Bits() >= internal.Bits() {
			return false
		}
	}
	if p.Addr().Is6() {
		return p.Bits() < 24
	}
	return p.Bits() < 12
}
