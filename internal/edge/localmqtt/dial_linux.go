package localmqtt

import (
	"context"
	"net"
	"syscall"
)

// dialTCP opens a connection that acknowledges at once what it reads. By default Mosquitto holds a
// small packet back until the last is acknowledged (Nagle's algorithm), and Linux delays that by
// 40 ms. Each round of a backlog would take as long.
func dialTCP(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: dialWithin}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	tcp, isTCP := conn.(*net.TCPConn)
	if !isTCP {
		return conn, nil
	}
	return quickAckConn{tcp}, nil
}

type quickAckConn struct{ *net.TCPConn }

// Read sets the option each time, because the kernel clears it.
func (c quickAckConn) Read(b []byte) (int, error) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // without it, reading is only slower
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 1)
		})
	}
	return c.TCPConn.Read(b)
}
