package weblink

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
)

// Pass copies a connection whose TLS ends elsewhere to link and back, until either ends.
// It closes both.
func Pass(client, link net.Conn) {
	end := func() { client.Close(); link.Close() }
	var back sync.WaitGroup
	defer back.Wait()
	defer end()
	back.Go(func() { _, _ = io.Copy(client, link); end() })
	address := client.RemoteAddr().String()
	if _, err := link.Write(append([]byte{byte(len(address))}, address...)); err == nil {
		_, _ = io.Copy(link, client)
	}
}

// ReadAddress reads the client's address, which Pass sends first.
func ReadAddress(link io.Reader) (net.Addr, error) {
	var b [256]byte
	if _, err := io.ReadFull(link, b[:1]); err != nil {
		return nil, err
	}
	n, err := io.ReadFull(link, b[:b[0]])
	address, bad := netip.ParseAddrPort(string(b[:n]))
	return net.TCPAddrFromAddrPort(address), errors.Join(err, bad)
}
