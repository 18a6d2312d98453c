package node

import (
	"net"

	"github.com/keepmq/keepmq/internal/server/config"
)

// Listening returns the addresses to which the MQTT and HTTPS ports are bound.
func (n *Node) Listening() (mqtt, https net.Addr) {
	return n.front.addr(), n.httpsListener.Addr()
}

// DeviceHost returns the host that devices connect to: the domain or, while that is
// localhost, an address that other machines can reach, if there is one.
func (n *Node) DeviceHost() string { return n.hostOf(n.front.addr()) }

func (n *Node) hostOf(a net.Addr) string {
	bound, ok := a.(*net.TCPAddr)
	if !ok || n.Host() != "localhost" || n.config.Has(config.RoleIdentity) { // identity has no address for devices
		return n.Host()
	}
	local, _ := net.InterfaceAddrs() // without them, localhost is all that is known
	if ip := reachable(bound.IP, local); ip != nil {
		// Our own certificate names every address; the operator's may not.
		if _, own := n.tls.certificates.Trust(ip.String()); own {
			return ip.String()
		}
	}
	return n.Host()
}

// reachable returns an address at which other machines reach a listener, or nil. It
// prefers IPv4, which every device supports.
func reachable(bound net.IP, local []net.Addr) (found net.IP) {
	for _, a := range local {
		p, ok := a.(*net.IPNet)
		if !ok || !p.IP.IsGlobalUnicast() || !bound.IsUnspecified() && !bound.Equal(p.IP) {
			continue
		}
		if found == nil || found.To4() == nil && p.IP.To4() != nil {
			found = p.IP
		}
	}
	return found
}
