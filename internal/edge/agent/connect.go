package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/internal/mqtt/deflate"
)

// dial connects with mutual TLS, as the identity in the certificate, to the session that
// never expires. If the server refuses the certificate, it tries a new enrolment token.
func (d *device) dial(ctx context.Context) (*client.Client, error) {
	c, err := d.connect(ctx, false)
	expired := errors.Is(err, errExpired) && d.unrenewable.Load() == d.current.Load()
	if !expired && !certificateRefused(err) {
		return c, err
	}
	enrolled, why := d.enrolAgain(ctx, expired)
	var problem *Problem
	switch {
	case enrolled:
		return d.connect(ctx, false)
	case errors.Is(why, errOtherDevice) && errors.As(why, &problem):
		return nil, fmt.Errorf("%w; and the enrolment token does not help: %w; %s", err, why, problem.Do)
	case why != nil:
		return nil, fmt.Errorf("%w; and the enrolment token does not help: %w", err, why)
	}
	return nil, fmt.Errorf("%w; if the certificate is revoked or the server does not renew it, %s, and start the agent with it", err, askForToken)
}

func (d *device) reset(ctx context.Context) error {
	c, err := d.connect(ctx, true)
	if err != nil {
		return err
	}
	return c.Close(ctx)
}

// connect tries the broker's port and the HTTPS port, which a server can share with MQTT.
// It starts with the one that answered last.
func (d *device) connect(ctx context.Context, clean bool) (*client.Client, error) {
	if d.expired(d.current.Load()) {
		return nil, errExpired
	}
	addresses := []string{d.settings.Broker}
	if web := d.settings.httpsAddress(); web != d.settings.Broker && d.sharedPort {
		addresses = []string{web, d.settings.Broker}
	} else if web != d.settings.Broker {
		addresses = append(addresses, web)
	}
	var failure error // on the broker's port
	advice, isBlocked := "", true
	for _, address := range addresses {
		c, err := d.connectTo(ctx, address, clean)
		if err == nil || errors.As(err, new(*client.Refusal)) || certificateRefused(err) {
			d.sharedPort = address != d.settings.Broker
			return c, err
		}
		if alertOf(err) == "no application protocol" {
			advice = "; the server's HTTPS port answers, and takes readings too if its configuration has https: {mqtt: true}"
		}
		if address == d.settings.Broker {
			failure = unreachable(address, err, d.clock.now())
			isBlocked = !errors.As(err, new(*tls.CertificateVerificationError))
		}
	}
	if !isBlocked { // the other port has the same certificate
		return nil, failure
	}
	return nil, fmt.Errorf("%w%s", failure, advice)
}

func (d *device) connectTo(ctx context.Context, address string, clean bool) (*client.Client, error) {
	cert := d.current.Load()
	return client.Dial(ctx, client.Config{
		Address: address, ClientID: d.identity.ClientID(), Dial: d.dialTCP.counting(d.traffic.count),
		TLS: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: d.roots.Load(), Certificates: []tls.Certificate{*cert},
			NextProtos: []string{"mqtt"}, Time: d.clock.now},
		SessionExpiry: client.Never, KeepAlive: keepAlive, CleanStart: clean,
		Properties: mqtt.Properties{UserProperties: []mqtt.UserProperty{{Key: mqtt.RestoredProperty}, {Key: mqtt.TimeProperty}, {Key: deflate.Property}}},
	})
}

// errExpired avoids a connection that the server would refuse, and would count as a failure of the plant's address.
var errExpired = errors.New("the device's certificate has expired, and is not renewed yet")

func (d *device) expired(cert *tls.Certificate) bool { return d.clock.now().After(cert.Leaf.NotAfter) }

// webClient returns a client for the server's HTTPS port that presents cert.
func (d *device) webClient(cert *tls.Certificate, dial Dial) *http.Client {
	s := server{roots: d.roots.Load(), now: d.clock.now, dial: dial}
	return s.client(cert)
}

// certificateRefused reports whether the server answered, and refused the device's certificate.
func certificateRefused(err error) bool {
	if refusal := new(client.Refusal); errors.As(err, &refusal) {
		code := errs.CodeOf(refusal)
		return code == errs.Unauthenticated || code == errs.Denied
	}
	return strings.Contains(alertOf(err), "certificate")
}

// alertOf returns the TLS alert with which the server ended a handshake, or "". Package tls
// has no type for one.
func alertOf(err error) string {
	if op := new(net.OpError); errors.As(err, &op) && op.Op == "remote error" {
		return strings.TrimPrefix(op.Err.Error(), "tls: ")
	}
	return ""
}

// enrolAgain replaces the certificate and its key with the token that the agent was given.
// A token that is refused is tried again, because its device may still be locked.
func (d *device) enrolAgain(ctx context.Context, expired bool) (enrolled bool, err error) {
	if d.spareToken == nil {
		return false, nil
	}
	token, err := d.spareToken(expired)
	if err != nil || token.Reveal() == "" || token.Reveal() == d.spentToken.Reveal() {
		return false, err
	}
	if token.Reveal() == d.wrongToken.Reveal() {
		return false, d.whyWrong
	}
	d.replacing.Lock()
	defer d.replacing.Unlock()
	cert, err := d.enrolKey(ctx, nextKeyFile, token) // the present key may have been stolen
	if err != nil {
		if errors.Is(err, errOtherDevice) {
			d.wrongToken, d.whyWrong = token, err
		}
		return false, err
	}
	// Commit point: enrol has kept the certificate, and the next start would settle its key.
	d.spentToken = token
	d.current.Store(cert)
	return true, settleKey(d.home)
}
