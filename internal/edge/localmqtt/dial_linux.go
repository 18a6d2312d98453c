package localmqtt

import (
	"context"
	"net"
	"syscall"
)

// dialTCP opens a connection that sends TCP acknowledgements without delay. By default Mosquitto holds a
// small packet back until the last one is acknowledged (Nagle's algorithm), and Linux delays the acknowledgement by
// 40 ms. Each round of a backlog would take that long.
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
