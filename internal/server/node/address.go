package node

import (
	"cmp"
	"net"
)

// Listening returns the addresses to which the MQTT and HTTPS ports are bound.
func (n *Node) Listening() (mqtt, https net.Addr) {
	web := *n.httpsListener.Addr().(*net.TCPAddr)
	web.Port = n.HTTPSPort() // the console role may have the port
	return n.mqttAddr(), &web
}

// DeviceHost returns the host that devices connect to: the domain or, while that is
// localhost, an address that other machines can reach, if there is one.
func (n *Node) DeviceHost() string { return n.hostOf(n.mqttAddr()) }

// mqttAddr returns where MQTT is served. Of a front, only the configuration tells the host.
func (n *Node) mqttAddr() net.Addr {
	if n.placed == nil {
		return n.mqttListener.Addr()
	}
	host, _, _ := net.SplitHostPort(n.config.MQTT.Listen)
	return &net.TCPAddr{IP: net.ParseIP(cmp.Or(host, "::")), Port: n.MQTTPort()}
}

func (n *Node) hostOf(a net.Addr) string {
	bound, ok := a.(*net.TCPAddr)
	if !ok || n.Host() != "localhost" || n.satellites != nil { // identity has no address for devices
		return n.Host()
	}
	local, _ := net.InterfaceAddrs() // without them, localhost is all that is known
	if ip := reachable(bound.IP, local); ip != nil {
		// Our own certificate names every address; the operator's may not.
		if _, own := n.certificates.Trust(ip.String()); own {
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
