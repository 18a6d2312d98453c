package broker

import (
	"crypto/tls"
	"slices"
)

// Chromium cancels a WebSocket if the server asks for a client certificate, even an optional one, and
// whichever authorities it names (OnCertificateRequested in its net/websockets/websocket_stream.cc).
// The request is part of the handshake, so only the ClientHello can show which clients must not be asked.
//
// A browser that has a certificate loses nothing by this: upgrade refuses a certificate from a page of
// another origin, and this port serves no pages.

// TLS extensions, by their numbers.
const (
	extensionCertificateTimestamps = 18
	extensionCompressCertificate   = 27
	extensionSessionTicket         = 35
)

// isChromiumWebSocket reports whether a handshake is Chromium's for a WebSocket. It is narrow on purpose,
// because a device that is not asked cannot show its certificate:
//
//   - For anything but a WebSocket, Chromium offers h2 too. But curl, Node.js and others offer only http/1.1 as well.
//   - Those send no GREASE (RFC 8701), and do not ask for certificate timestamps and compression.
//   - Apple's libraries do all that, but send no session ticket extension.
func isChromiumWebSocket(h *tls.ClientHelloInfo) bool {
	return slices.Equal(h.SupportedProtos, []string{"http/1.1"}) &&
		slices.ContainsFunc(h.CipherSuites, isGREASE) &&
		slices.Contains(h.Extensions, extensionCertificateTimestamps) &&
		slices.Contains(h.Extensions, extensionCompressCertificate) &&
		slices.Contains(h.Extensions, extensionSessionTicket)
}

// isGREASE reports whether v is one of 0x0A0A, 0x1A1A, ... 0xFAFA.
func isGREASE(v uint16) bool { return v&0x0f0f == 0x0a0a && v>>8 == v&0xff }

// withoutClientCertificate returns a copy of c that asks for no certificate. It gives no ticket either:
// the browser would resume its HTTPS requests with that, and could not show a certificate for them.
func withoutClientCertificate(c *tls.Config) *tls.Config {
	c = c.Clone()
	c.ClientAuth = tls.NoClientCert
	c.SessionTicketsDisabled = true
	return c
}
