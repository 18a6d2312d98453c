package destination

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

// maxReason is how many characters of another server's words are passed on.
const maxReason = 500

// AuthorityAdvice is the remedy for a certificate that is not trusted.
const AuthorityAdvice = "for a private CA, give the route that CA certificate (--authority)"

// A Dialer makes connections with Config.Dial and remembers them. Client libraries wait for
// a server that hangs; closing their connections ends that.
type Dialer struct {
	dial    func(ctx context.Context, network, address string) (net.Conn, error)
	sockets []string

	mu     sync.Mutex // guards the fields below
	open   map[*trackedConn]struct{}
	closed bool
}

// NewDialer returns a Dialer for c.
func NewDialer(c Config) *Dialer {
	return &Dialer{dial: c.Dial, sockets: c.Sockets, open: map[*trackedConn]struct{}{}}
}

// Dial connects over TCP, or to one of Config.Sockets. It fails after Close.
func (d *Dialer) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	d.mu.Lock()
	closed := d.closed
	d.mu.Unlock()
	if closed {
		return nil, net.ErrClosed
	}
	conn, err := d.connect(ctx, network, address)
	if err != nil {
		return nil, err
	}
	tracked := &trackedConn{Conn: conn, dialer: d}
	d.mu.Lock()
	closed = d.closed
	if !closed {
		d.open[tracked] = struct{}{}
	}
	d.mu.Unlock()
	if closed {
		return nil, errors.Join(net.ErrClosed, conn.Close())
	}
	return tracked, nil
}

func (d *Dialer) connect(ctx context.Context, network, address string) (net.Conn, error) {
	if network == "tcp" {
		return d.dial(ctx, network, address)
	}
	if network != "unix" || !slices.Contains(d.sockets, address) {
		return nil, errs.E(errs.Denied, "a route connects only over TCP, or to a socket that the server's operator lists in routes.sockets")
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// Transport returns an HTTP transport that connects through d, and through no proxy of the environment.
func (d *Dialer) Transport(config *tls.Config) *http.Transport {
	return &http.Transport{DialContext: d.Dial, TLSClientConfig: config, MaxResponseHeaderBytes: 64 << 10, DisableCompression: true}
}

// Close closes all connections.
func (d *Dialer) Close() {
	d.mu.Lock()
	open := d.open
	d.open, d.closed = nil, true
	d.mu.Unlock()
	for conn := range open {
		_ = conn.Conn.Close() // its library may have closed it meanwhile
	}
}

type trackedConn struct {
	net.Conn
	dialer *Dialer
}

func (c *trackedConn) Close() error {
	c.dialer.mu.Lock()
	delete(c.dialer.open, c)
	c.dialer.mu.Unlock()
	return c.Conn.Close()
}

// Quote prepares another server's text for display and storage: one short line, without the secret.
func (c Config) Quote(text string) string {
	return safetext.Line(safetext.JoinLines(c.maskSecret(text)), maxReason)
}

// maskSecret replaces the secret in text. It does not mask a part of the route's public settings, or a few letters of
// a longer word, because readers could guess the masked text and so learn the secret.
func (c Config) maskSecret(text string) string {
	const mask, shortSecret = "[secret]", 8
	secret := c.Secret.Reveal()
	public := c.Options.Username + " " + c.Options.Table
	if c.URL != nil {
		public += " " + c.URL.Host + c.URL.Path
	}
	if strings.Contains(public, secret) {
		return text
	}
	if len(secret) >= shortSecret {
		return strings.ReplaceAll(text, secret, mask)
	}
	word := regexp.MustCompile(`(^|\W)` + regexp.QuoteMeta(strings.ToValidUTF8(secret, "\ufffd")) + `($|\W)`)
	return word.ReplaceAllString(text, "${1}"+mask+"${2}")
}

// Explain adds a message for the route's owner to an error of a connection to product.
// It returns nil for nil, and keeps the message of an error that has one.
func (c Config) Explain(product string, err error) error {
	if err == nil || errs.Message(err) != "" {
		return err
	}
	if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		why := c.Quote(bad.Err.Error())
		return errs.Wrap(errs.Unavailable, err, "the certificate of "+product+" is not trusted ("+why+"); "+AuthorityAdvice)
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok || errors.Is(err, http.ErrSchemeMismatch) {
		return errs.Wrap(errs.Unavailable, err, product+" does not use TLS at this port; a route needs TLS 1.2 or later")
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() || errors.Is(err, context.Canceled) {
		return errs.Wrap(errs.Unavailable, err, product+" did not answer in time")
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		// The operation's own text has this server's address and port.
		return errs.Wrap(errs.Unavailable, err, "the connection to "+product+" failed: "+c.Quote(failed.Err.Error()))
	}
	return errs.E(errs.Unavailable, "%s: %s", product, c.Quote(err.Error()))
}
