package localnet

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/notify/webhook"
)

// private are the ranges within which an administrator may allow networks (RFC 1918, RFC 6598 and RFC 4193).
var private = []netip.Prefix{
	netip.MustParsePrefix("10.0.0.0/8"),
	netip.MustParsePrefix("172.16.0.0/12"),
	netip.MustParsePrefix("192.168.0.0/16"),
	netip.MustParsePrefix("100.64.0.0/10"),
	netip.MustParsePrefix("fc00::/7"),
}

// metadata are the clouds' metadata services that lie within private. They hand out the machine's credentials.
var metadata = []netip.Prefix{
	netip.MustParsePrefix("100.100.100.200/32"),     // Alibaba
	netip.MustParsePrefix("fd00:ec2::/64"),          // Amazon
	netip.MustParsePrefix("fd20:ce::254/128"),       // Google
	netip.MustParsePrefix("fd00:c1::a9fe:a9fe/128"), // Oracle
	netip.MustParsePrefix("fd00:a9fe:a9fe::1/128"),  // Akamai
	netip.MustParsePrefix("fd00:42::42/128"),        // Scaleway
}

// parse reads an address or a range that an administrator may allow.
func parse(text string) (netip.Prefix, error) {
	text = strings.TrimSpace(text)
	network, err := netip.ParsePrefix(text)
	if addr, addrErr := netip.ParseAddr(text); addrErr == nil && addr.Zone() == "" {
		network, err = addr.Prefix(addr.BitLen())
	}
	if err != nil {
		return network, errs.E(errs.Invalid, "network must be an IP address such as 192.168.1.20, or a range such as 192.168.1.0/24")
	}
	network = network.Masked()
	return network, check(network)
}

func check(network netip.Prefix) error {
	within := func(p netip.Prefix) bool { return p.Bits() <= network.Bits() && p.Contains(network.Addr()) }
	if !slices.ContainsFunc(private, within) {
		return errs.E(errs.Invalid, "network must lie within 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 100.64.0.0/10 or fc00::/7. "+
			"Public addresses are always allowed. Only routes.allow in the server's configuration can allow others, such as localhost")
	}
	if i := slices.IndexFunc(metadata, network.Overlaps); i >= 0 {
		return errs.E(errs.Invalid, "network must not include %s, where a cloud gives out this machine's credentials", metadata[i].Addr())
	}
	return nil
}

// Remedy says who can allow an address that guard has refused, and how. It does not repeat the address, which may come
// from a name that only the server can resolve.
func Remedy(guard webhook.Guard, addr netip.Addr) string {
	addr = addr.Unmap()
	if guard.Added != nil && check(netip.PrefixFrom(addr, addr.BitLen())) == nil {
		return "an administrator of the server can allow it in the console, under " + Page
	}
	return "only the server's operator can allow it, with routes.allow in the configuration file and a restart"
}

// RemedyFor is Remedy for an address that the person has typed. Where only the configuration helps, it adds the line for that.
func RemedyFor(guard webhook.Guard, addr netip.Addr) string {
	remedy := Remedy(guard, addr)
	addr = addr.Unmap()
	single := netip.PrefixFrom(addr, addr.BitLen())
	if strings.HasSuffix(remedy, Page) || !addr.IsLoopback() && check(single) != nil {
		return remedy
	}
	return remedy + `. The line is routes: {allow: ["` + single.String() + `"]}`
}

// Page is the console page that lists the allowed networks.
const Page = "Server > Local networks"
