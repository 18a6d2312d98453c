// Package dialer opens the edge agent's connections to its server, through the proxy
// that the environment names. Connections to machines never use it.
package dialer

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/net/proxy"
)

// dialWithin leaves time to try another port if a firewall drops the packets to one.
const dialWithin = 15 * time.Second

// maxAnswer is how many bytes a proxy's answer to CONNECT may have.
const maxAnswer = 64 << 10

// Dial connects to a TCP port of the server, through the proxy in HTTPS_PROXY unless
// NO_PROXY exempts it.
func Dial(ctx context.Context, _, address string) (net.Conn, error) {
	through, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: address}})
	if err != nil {
		return nil, errors.New("HTTPS_PROXY is not an address such as http://proxy:3128") // err would quote its password
	}
	return dialThrough(ctx, through, address)
}

// A proxyError is a failure of the proxy, and so says nothing about the server. It does not
// unwrap, so that no caller blames the server's name or certificate for its cause.
type proxyError struct {
	proxy string // without the password
	cause error
}

func (e *proxyError) Error() string { return fmt.Sprintf("the proxy %s: %v", e.proxy, e.cause) }

// dialThrough connects through a proxy, or directly if that is nil.
func dialThrough(ctx context.Context, through *url.URL, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialWithin)
	defer cancel()
	direct := net.Dialer{KeepAlive: time.Minute} // longer than the pings above TCP, so that it adds no traffic
	var conn net.Conn
	var err error
	switch {
	case through == nil:
		return direct.DialContext(ctx, "tcp", address)
	case through.Scheme == "http" || through.Scheme == "https":
		conn, err = dialHTTPProxy(ctx, through, address)
	default:
		conn, err = dialSOCKS(ctx, through, address)
	}
	if err != nil {
		return nil, &proxyError{through.Host, err}
	}
	return conn, nil
}

func dialSOCKS(ctx context.Context, through *url.URL, address string) (net.Conn, error) {
	dialer, err := proxy.FromURL(through, new(net.Dialer))
	socks, ok := dialer.(proxy.ContextDialer)
	if err != nil || !ok {
		return nil, errors.New("its address must start with http://, https:// or socks5://")
	}
	return socks.DialContext(ctx, "tcp", address)
}

// dialHTTPProxy opens a tunnel with CONNECT. A proxy with TLS is verified against the
// system's authorities, not the server's.
func dialHTTPProxy(ctx context.Context, through *url.URL, address string) (net.Conn, error) {
	var dialer proxy.ContextDialer = new(net.Dialer)
	port := "80"
	if through.Scheme == "https" {
		dialer, port = &tls.Dialer{Config: &tls.Config{MinVersion: tls.VersionTLS12}}, "443"
	}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(through.Hostname(), cmp.Or(through.Port(), port)))
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	err = requestTunnel(conn, through.User, address)
	if !stop() {
		err = fmt.Errorf("no tunnel to %s: %w", address, ctx.Err())
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func requestTunnel(conn net.Conn, user *url.Userinfo, address string) error {
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{}}
	if user != nil {
		password, _ := user.Password()
		credentials := base64.StdEncoding.EncodeToString([]byte(user.Username() + ":" + password))
		request.Header.Set("Proxy-Authorization", "Basic "+credentials)
	}
	if err := request.Write(conn); err != nil {
		return err
	}
	// The buffer cannot consume data of the tunnel, because in TLS the client speaks first.
	answer, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxAnswer)), request) //nolint:bodyclose // the body is the tunnel
	switch {
	case err != nil:
		return err
	case answer.StatusCode == http.StatusProxyAuthRequired:
		return errors.New("it wants a user and password (407); give them as HTTPS_PROXY=http://USER:PASSWORD@HOST:PORT")
	case answer.StatusCode/100 != 2:
		return fmt.Errorf("it answers %d %s for %s", answer.StatusCode, http.StatusText(answer.StatusCode), address)
	}
	return nil
}
