package servercert

import (
	"crypto/x509"
	"net"
	"slices"
	"strings"
)

// Host returns the host in a TLS server name, in lower case. Some devices send what
// their owner typed, with the port or with the brackets of an IPv6 address.
func Host(serverName string) string {
	if strings.Contains(serverName, ":") {
		if host, _, err := net.SplitHostPort(serverName); err == nil {
			serverName = host
		}
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(serverName, "[]"), "."))
}

// namesOf returns the host names and addresses that a certificate is for. Without
// subject alternative names that is its common name, as for OpenSSL and Mbed TLS.
func namesOf(c *x509.Certificate) []string {
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	if cn := c.Subject.CommonName; len(names) == 0 && cn != "" && !strings.Contains(cn, " ") {
		return []string{cn}
	}
	return names
}
