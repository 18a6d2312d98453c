package main

import (
	"context"
	"encoding/binary"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// serveLoopback serves the connections to a new port until ctx ends, and returns its address.
func serveLoopback(ctx context.Context, serve func(net.Conn)) (string, error) {
	config := net.ListenConfig{KeepAlive: -1} // its probes would be counted
	ln, err := config.Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(ctx, func() { c.Close() })
			go serve(c)
		}
	}()
	return ln.Addr().String(), nil
}

// serveMeter answers as the meter of meterConfiguration. Its voltage, current and power are
// noisy in all the digits of a float, which is the worst case for compression.
func serveMeter(c net.Conn) {
	random := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // it must be repeatable
	energy := 1234.5
	request := make([]byte, 12)
	for {
		if _, err := io.ReadFull(c, request); err != nil {
			return
		}
		var value float64
		switch binary.BigEndian.Uint16(request[8:]) {
		case 0:
			value = 230 + 0.5*random.NormFloat64()
		case 6:
			value = 5.4 + 0.05*random.NormFloat64()
		case 52:
			value = 1240 + 12*random.NormFloat64()
		default:
			energy += 1.24 / 3600
			value = energy
		}
		answer := slices.Concat(request[:4], []byte{0, 7}, request[6:8], []byte{4})
		if _, err := c.Write(binary.BigEndian.AppendUint32(answer, math.Float32bits(float32(value)))); err != nil {
			return
		}
	}
}

// segmentHeaders is the size of the IPv4 and TCP headers of one segment, with timestamps.
const segmentHeaders = 52

// A countedLink is TCP proxies between one agent and its server.
type countedLink struct {
	mu    sync.Mutex // guards conns
	conns []*net.TCPConn
}

// forward returns an address that leads to target until ctx ends.
func (l *countedLink) forward(ctx context.Context, target string) (string, error) {
	return serveLoopback(ctx, func(c net.Conn) {
		near := c.(*net.TCPConn)
		defer near.CloseWrite() //nolint:errcheck // it stays open for its counters
		l.mu.Lock()
		l.conns = append(l.conns, near)
		l.mu.Unlock()
		far, err := new(net.Dialer).DialContext(ctx, "tcp", target)
		if err != nil {
			return
		}
		go func() {
			defer far.Close()
			_, _ = io.Copy(far, near)
		}()
		_, _ = io.Copy(near, far)
	})
}

// totals returns the bytes of TLS and of the headers below it, both ways, as the kernel has counted them.
func (l *countedLink) totals() (payload, headers int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.conns {
		raw, err := c.SyscallConn()
		if err != nil {
			continue
		}
		_ = raw.Control(func(fd uintptr) { // it fails only once the row has ended
			if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				payload += int64(info.Bytes_received + info.Bytes_sent)
				headers += segmentHeaders * int64(info.Segs_in+info.Segs_out)
			}
		})
	}
	return payload, headers
}
