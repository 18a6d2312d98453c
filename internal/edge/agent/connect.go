package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/edge/dialer"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// dial connects with mutual TLS, as who the certificate says we are, to the session that
// has no end. If the server refuses the certificate, it tries a new enrolment token.
func (d *device) dial(ctx context.Context) (*client.Client, error) {
	c, err := d.connect(ctx, false)
	if !certificateRefused(err) {
		return c, err
	}
	enrolled, why := d.enrolAgain(ctx)
	switch {
	case enrolled:
		return d.connect(ctx, false)
	case why != nil:
		return nil, fmt.Errorf("%w; and the enrolment token does not help: %w", err, why)
	}
	return nil, fmt.Errorf("%w; if the certificate is revoked, %s, and start the agent with it", err, askForToken)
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
	addresses := []string{d.settings.Broker}
	if web := d.settings.httpsAddress(); web != d.settings.Broker && d.sharedPort {
		addresses = []string{web, d.settings.Broker}
	} else if web != d.settings.Broker {
		addresses = append(addresses, web)
	}
	var failure error // on the broker's port
	advice := ""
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
			failure = unreachable(address, err, time.Now())
		}
	}
	return nil, fmt.Errorf("%w%s", failure, advice)
}

func (d *device) connectTo(ctx context.Context, address string, clean bool) (*client.Client, error) {
	cert := d.current.Load()
	c, err := client.Dial(ctx, client.Config{
		Address: address, ClientID: d.identity.ClientID(), Dial: dialer.Dial,
		TLS: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: d.roots.Load(), Certificates: []tls.Certificate{*cert},
			NextProtos: []string{"mqtt"}},
		SessionExpiry: client.Never, KeepAlive: keepAlive, CleanStart: clean,
		Properties: mqtt.Properties{UserProperties: []mqtt.UserProperty{{Key: mqtt.RestoredProperty}}},
	})
	if err != nil && time.Now().After(cert.Leaf.NotAfter) {
		return nil, &Problem{"the device's certificate has expired", askForToken, err}
	}
	return c, err
}

// certificateRefused reports whether the server answered, and does not accept who we are.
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
func (d *device) enrolAgain(ctx context.Context) (enrolled bool, err error) {
	if d.spareToken == nil {
		return false, nil
	}
	token, err := d.spareToken()
	if err != nil || token.Reveal() == "" || token.Reveal() == d.spentToken.Reveal() {
		return false, err
	}
	d.replacing.Lock()
	defer d.replacing.Unlock()
	key, err := nextKey(d.home) // the present one may have been stolen
	if err != nil {
		return false, err
	}
	cert, err := enrol(ctx, d.home, d.server, key, token, d.settings.Client)
	if err != nil {
		if errors.Is(err, errOtherDevice) {
			d.spentToken = token
		}
		return false, err
	}
	// Commit point: enrol has kept the certificate, and the next start would settle its key.
	d.spentToken = token
	d.current.Store(cert)
	return true, settleKey(d.home)
}
