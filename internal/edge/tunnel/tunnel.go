// Package tunnel is the two ends of remote access: the user's and the device's.
//
// Each end makes a key and a certificate for one tunnel, and holds them only in memory.
// The server passes the certificates on and then relays TLS 1.3 between the two. Inside,
// each TCP connection is a stream. The device alone decides which targets can be reached.
package tunnel

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/edge/link"
)

// MaxTime is the longest life of a tunnel.
const MaxTime = 12 * time.Hour

const (
	name           = "tunnel.keepmq.internal"
	maxConnections = 16 // of one tunnel; each may buffer 256 KiB
	connectWithin  = 20 * time.Second
)

// NewCertificate returns a key and a certificate for one end of one tunnel.
func NewCertificate(addresses ...net.IP) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	t := &x509.Certificate{
		Subject:     pkix.Name{CommonName: name},
		DNSNames:    []string{name},
		IPAddresses: addresses,
		NotBefore:   time.Now(),
		NotAfter:    time.Now().Add(MaxTime),
	}
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}

// secure runs TLS on c, and trusts only the certificate in peer.
func secure(ctx context.Context, c net.Conn, side func(net.Conn, *tls.Config) *tls.Conn, own tls.Certificate, peer []byte) (*tls.Conn, error) {
	leaf, err := x509.ParseCertificate(peer)
	if err != nil {
		return nil, fmt.Errorf("the other end's certificate: %w", err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(leaf)
	t := side(c, &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{own}, ServerName: name,
		RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert, SessionTicketsDisabled: true,
		// Timers enforce the time limit, because the user may be connecting to fix a wrong clock.
		Time: func() time.Time { return leaf.NotBefore }})
	ctx, cancel := context.WithTimeout(ctx, connectWithin)
	defer cancel()
	return t, t.HandshakeContext(ctx)
}

// Serve is the device's end. It answers q on c, and connects the user's streams to the
// target until the time is up, or c or ctx ends.
func Serve(ctx context.Context, c net.Conn, q link.Request, allow AllowList) error {
	own, err := NewCertificate()
	if !allow.Allows(q.Target) {
		err = fmt.Errorf("%s is not on the device's allow-list; start its agent with --allow %[1]s", q.Target)
	}
	if err != nil {
		return errors.Join(err, link.Write(c, link.Answer{Error: err.Error()}))
	}
	var all sync.WaitGroup
	defer all.Wait()
	ctx, cancel := context.WithTimeout(ctx, min(time.Duration(q.Seconds)*time.Second, MaxTime))
	defer cancel()
	context.AfterFunc(ctx, func() { link.Abort(c) })
	if err := link.Write(c, link.Answer{Certificate: own.Certificate[0]}); err != nil {
		return err
	}
	t, err := secure(ctx, c, tls.Server, own, q.Certificate)
	if err != nil {
		return err
	}
	session := link.Multiplex(t, false)
	for slots := make(chan struct{}, maxConnections); ; {
		s, err := session.AcceptStream()
		if err != nil {
			return nil //nolint:nilerr // this is how every tunnel ends
		}
		if session.NumStreams() > 4*maxConnections {
			return errors.New("the user does not close refused connections")
		}
		select {
		case slots <- struct{}{}:
			all.Go(func() {
				defer func() { <-slots }()
				forward(ctx, s, q.Target)
			})
		default:
			_ = link.Write(s, link.Answer{Error: fmt.Sprintf("a tunnel carries %d connections at a time", maxConnections)})
			s.Close()
		}
	}
}

func forward(ctx context.Context, s net.Conn, target string) {
	defer s.Close()
	c, err := (&net.Dialer{Timeout: connectWithin}).DialContext(ctx, "tcp", target)
	if err != nil {
		_ = link.Write(s, link.Answer{Error: "the device cannot reach the target: " + err.Error()})
		return
	}
	defer c.Close()
	if link.Write(s, link.Answer{}) == nil {
		splice(ctx, s, c.(*net.TCPConn))
	}
}

// splice copies in both directions, and passes on when one side has finished writing.
func splice(ctx context.Context, stream net.Conn, c halfCloser) {
	defer context.AfterFunc(ctx, func() { c.Close(); link.Abort(stream) })()
	var back sync.WaitGroup
	back.Go(func() {
		_, _ = io.Copy(c, stream)
		_ = c.CloseWrite()
		_, _ = io.Copy(io.Discard, stream) // if c broke, the other end must not wait to write
	})
	_, _ = io.Copy(stream, c)
	stream.Close()
	back.Wait()
}

// A halfCloser is a TCP or TLS connection.
type halfCloser interface {
	net.Conn
	CloseWrite() error
}
