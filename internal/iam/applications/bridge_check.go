package applications

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

const (
	maxRoutes     = 50
	maxBridgeName = 28    // so that it fits into a client identifier of an application
	maxBridgeText = 1000  // bytes of a user name or password, and of a host
	maxBridgePEM  = 16000 // bytes of certificates, or of a key
)

// check reports every mistake in a new bridge.
func (b Bridge) check() error {
	var bad iam.Mistakes
	if bad.Add(auth.CheckName("bridge", b.Name)); len(b.Name) > maxBridgeName {
		bad.Add(errs.E(errs.Invalid, "bridge must have at most %d characters, has %d", maxBridgeName, len(b.Name)))
	}
	bad.Add(checkBridgeAddress(b.Address))
	for field, s := range map[string]string{"client": b.Client, "username": b.Username, "password": b.Password.Reveal()} {
		if len(s) > maxBridgeText || strings.ContainsRune(s, 0) {
			bad.Add(errs.E(errs.Invalid, "%s must have at most %d bytes, without NUL", field, maxBridgeText))
		}
	}
	if b.Password.Reveal() != "" && b.Username == "" {
		bad.Add(errs.E(errs.Invalid, "a password needs a username"))
	}
	if b.KeepAlive != 0 && (b.KeepAlive < 5 || b.KeepAlive > 3600) {
		bad.Add(errs.E(errs.Invalid, "keep_alive must be 5 to 3600 seconds, is %d", b.KeepAlive))
	}
	bad.Add(b.checkCertificates())
	if len(b.Routes) == 0 || len(b.Routes) > maxRoutes {
		bad.Add(errs.E(errs.Invalid, "routes must be 1 to %d, are %d", maxRoutes, len(b.Routes)))
	} else {
		for i, x := range b.Routes {
			if err := x.check(); err != nil {
				bad.Add(errs.E(errs.Invalid, "route %d: %s", i+1, errs.Message(err)))
			}
		}
		bad.Add(b.checkVersion())
	}
	return bad.Err()
}

// checkVersion refuses an unknown version, and routes that would bring a bridge's own messages back.
func (b Bridge) checkVersion() error {
	if b.MQTTVersion == "" || b.MQTTVersion == "5" {
		return nil
	}
	if b.MQTTVersion != BridgeMQTT311 {
		return errs.E(errs.Invalid, `mqtt_version must be "5" or "3.1.1"`)
	}
	if b.GoesBothWays() && !b.BridgeBit {
		return errs.E(errs.Invalid, "routes: in the bridge's present session with MQTT 3.1.1, its own messages would come back; "+
			"give it another client id, or use different topics for in and out")
	}
	return nil
}

// GoesBothWays reports whether the bridge both sends and receives some topic of the other broker.
func (b Bridge) GoesBothWays() bool {
	for _, out := range b.Routes {
		for _, in := range b.Routes {
			if out.Direction != BridgeIn && in.Direction != BridgeOut && out.overlapsThere(in) {
				return true
			}
		}
	}
	return false
}

// overlapsThere reports whether two well-formed routes have a topic in common at the other broker.
func (x BridgeRoute) overlapsThere(other BridgeRoute) bool {
	a, errA := topic.ParseFilter(x.Remote + x.Filter)
	b, errB := topic.ParseFilter(other.Remote + other.Filter)
	return errA == nil && errB == nil && a.Overlaps(b)
}

func checkBridgeAddress(s string) error {
	host, port, err := net.SplitHostPort(s)
	n, notNumber := strconv.Atoi(port)
	if err != nil || notNumber != nil || n < 1 || n > 65535 || host == "" || len(host) > 253 || strings.ContainsFunc(host, func(c rune) bool { return c <= ' ' || c >= 0x7f || c == '/' || c == '%' }) {
		return errs.E(errs.Invalid, "address must be host:port of the other broker's TLS listener, such as mq.example.com:8883")
	}
	return nil
}

func (b Bridge) checkCertificates() error {
	key := b.PrivateKey.Reveal()
	switch {
	case len(b.Authority) > maxBridgePEM || len(b.Certificate) > maxBridgePEM || len(key) > maxBridgePEM:
		return errs.E(errs.Invalid, "authority, certificate and private_key must have at most %d bytes each", maxBridgePEM)
	case b.Authority != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(b.Authority)):
		return errs.E(errs.Invalid, "authority must be a certificate in PEM")
	case (b.Certificate == "") != (key == ""):
		return errs.E(errs.Invalid, "certificate and private_key go together")
	case b.Certificate == "":
		return nil
	}
	if _, err := tls.X509KeyPair([]byte(b.Certificate), []byte(key)); err != nil {
		return errs.E(errs.Invalid, "certificate and private_key must be in PEM, and belong to each other")
	}
	return nil
}

func (x BridgeRoute) check() error {
	switch {
	case x.Direction != BridgeIn && x.Direction != BridgeOut && x.Direction != BridgeBoth:
		return errs.E(errs.Invalid, `direction must be "in", "out" or "both"`)
	case x.QoS > 2:
		return errs.E(errs.Invalid, "qos must be 0, 1 or 2")
	case strings.ContainsAny(x.Local+x.Remote, "+#\x00"):
		return errs.E(errs.Invalid, "local and remote must be topic prefixes, without + and #")
	case len(x.Local)+len(x.Remote)+len(x.Filter) > 3*records.MaxFilter:
		return errs.E(errs.Invalid, "local, remote and filter must have at most %d bytes together", 3*records.MaxFilter)
	}
	for _, s := range []string{x.Filter, x.Local + x.Filter, x.Remote + x.Filter} {
		if _, err := topic.ParseFilter(s); err != nil {
			return err
		}
		if strings.HasPrefix(s, "$share/") {
			return errs.E(errs.Invalid, "a bridge has no shared subscriptions")
		}
	}
	return nil
}
