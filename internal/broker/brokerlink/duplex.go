package brokerlink

import (
	"errors"
	"net"
	"time"
)

// A duplex is an end of an in-memory connection whose directions close separately.
type duplex struct {
	net.Conn // for reading
	out      net.Conn
	remote   net.Addr
}

func newDuplex(remote net.Addr) (a, b duplex) {
	a.remote, b.remote = remote, remote
	a.Conn, b.out = net.Pipe()
	b.Conn, a.out = net.Pipe()
	return a, b
}

func (d duplex) Write(p []byte) (int, error)        { return d.out.Write(p) }
func (d duplex) Close() error                       { return errors.Join(d.out.Close(), d.Conn.Close()) }
func (d duplex) RemoteAddr() net.Addr               { return d.remote }
func (d duplex) SetWriteDeadline(t time.Time) error { return d.out.SetWriteDeadline(t) }

func (d duplex) SetDeadline(t time.Time) error {
	return errors.Join(d.SetReadDeadline(t), d.SetWriteDeadline(t))
}
