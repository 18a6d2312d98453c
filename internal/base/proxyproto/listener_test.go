package proxyproto

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	trusted    = "127.0.0.2"
	stranger   = "127.0.0.3"
	textHeader = "PROXY TCP4 192.0.2.1 10.0.0.1 4660 443\r\n"
)

// A port is a listener that trusts one address. Read its log only after Close.
type port struct {
	net.Listener
	t   *testing.T
	log strings.Builder
}

func openPort(t *testing.T, maxPending int) *port {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.OK(t, err)
	p := &port{t: t}
	log := slog.New(slog.NewTextHandler(&p.log, nil))
	p.Listener = Listen(ln, Config{Trusted: []netip.Prefix{netip.MustParsePrefix(trusted + "/32")}, MaxPending: maxPending, Log: log})
	p.Listener = ReportUntrusted(p.Listener, log)
	t.Cleanup(func() { p.Close() })
	return p
}

func (p *port) send(from, data string) net.Conn {
	p.t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	nc, err := dialer.Dial("tcp", p.Addr().String())
	require.OK(p.t, err)
	p.t.Cleanup(func() { nc.Close() })
	if _, err := io.WriteString(nc, data); err != nil {
		p.t.Fatal(err)
	}
	return nc
}

// expect accepts a connection, and checks its address and its first bytes.
func (p *port) expect(client, data string) net.Conn {
	p.t.Helper()
	nc, err := p.Accept()
	require.OK(p.t, err)
	p.t.Cleanup(func() { nc.Close() })
	got := make([]byte, len(data))
	_, err = io.ReadFull(nc, got)
	if err != nil || string(got) != data || addressOf(nc.RemoteAddr()).String() != client {
		p.t.Fatalf("got %q from %v (%v), want %q from %s", got, nc.RemoteAddr(), err, data, client)
	}
	return nc
}

func (p *port) expectLog(text string, times int) {
	p.t.Helper()
	p.Close()
	if got := strings.Count(p.log.String(), text); got != times {
		p.t.Errorf("the log has %q %d times, want %d:\n%s", text, got, times, &p.log)
	}
}

func expectClosed(t *testing.T, nc net.Conn) {
	t.Helper()
	_ = nc.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := nc.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the connection is open: %v", err)
	}
}

func TestTrustedPeers(t *testing.T) {
	p := openPort(t, 16)
	for header, client := range map[string]string{
		textHeader: "192.0.2.1",
		binaryHeader(0x21, 0x11, addressesV4+extensions): "192.0.2.1",
		binaryHeader(0x20, 0, ""):                        trusted,
		"":                                               trusted,
	} {
		for range 2 {
			p.send(trusted, header+clientHello)
			p.expect(client, clientHello)
		}
	}
	p.expectLog("sent no PROXY header", 1)
}

func TestOnlyTheFirstHeaderCounts(t *testing.T) {
	p := openPort(t, 16)
	const forged = "PROXY TCP4 192.0.2.66 10.0.0.1 1 2\r\n"
	p.send(trusted, textHeader+forged)
	p.expect("192.0.2.1", forged)
}

func TestStrangersHeaderIsNotBelieved(t *testing.T) {
	p := openPort(t, 16)
	for _, header := range []string{binaryHeader(0x21, 0x11, addressesV4), textHeader} {
		p.send(stranger, header)
		p.expect(stranger, header)
	}
	p.expectLog("if "+stranger+" is your load balancer, add it to proxy.trusted", 1)
}

func TestInvalidHeaderClosesTheConnection(t *testing.T) {
	p := openPort(t, 16)
	for range 2 {
		expectClosed(t, p.send(trusted, "PROXY TCP4 nobody\r\n"+clientHello))
	}
	p.expectLog("invalid PROXY header", 1)
}

func TestHealthCheckWithoutDataIsNotLogged(t *testing.T) {
	p := openPort(t, 16)
	check := p.send(trusted, "")
	require.OK(t, check.(*net.TCPConn).CloseWrite())
	expectClosed(t, check)
	p.expectLog("\n", 0)
}

func TestSlowHeaderDelaysNobodyElse(t *testing.T) {
	p := openPort(t, 16)
	silent, slow := p.send(trusted, ""), p.send(trusted, textHeader[:14])
	p.send(trusted, textHeader+"quick")
	p.expect("192.0.2.1", "quick")
	_, _ = io.WriteString(slow, textHeader[14:]+"slow")
	p.expect("192.0.2.1", "slow")

	p.expectLog("\n", 0)
	expectClosed(t, silent)
	if _, err := p.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Close: %v", err)
	}
}

// With room for two, the first silent peer gets headerTime, and the others crowdedHeaderTime.
func TestSilentPeersMakeRoom(t *testing.T) {
	p := openPort(t, 2)
	slow := p.send(trusted, "")
	early := p.send(trusted, textHeader+"early")
	served := p.expect("192.0.2.1", "early")
	silent := p.send(trusted, "")
	p.send(trusted, textHeader+"late")
	p.expect("192.0.2.1", "late")
	expectClosed(t, silent)

	_, _ = io.WriteString(slow, textHeader+"slow")
	p.expect("192.0.2.1", "slow")
	_, _ = io.WriteString(early, "x")
	if _, err := served.Read(make([]byte, 1)); err != nil {
		t.Errorf("the header's deadline outlives the header: %v", err)
	}
}

func TestMappedPeerIsTrusted(t *testing.T) {
	l := listener{config: Config{Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("fe80::/10")}}}
	for peer, want := range map[string]bool{"[::ffff:10.0.0.1]:1": true, "[fe80::1%eth0]:1": true, "[::10.0.0.1]:1": false, "11.0.0.1:1": false} {
		if got := l.trusts(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(peer))); got != want {
			t.Errorf("%s is trusted: %v", peer, got)
		}
	}
}

func TestNothingIsAddedWithoutTrustedAddresses(t *testing.T) {
	inner := new(net.TCPListener)
	if Listen(inner, Config{}) != net.Listener(inner) {
		t.Error("the listener is wrapped")
	}
}
