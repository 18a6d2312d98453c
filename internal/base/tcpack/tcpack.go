// Package tcpack tells when the peer of a TCP connection has acknowledged what was written.
// A write returns as soon as the kernel has the bytes, which may be megabytes earlier.
package tcpack

import (
	"errors"
	"net"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
)

const longestPause = 50 * time.Millisecond

var errStalled = errors.New("the peer has stopped acknowledging")

// Wait returns once the peer has acknowledged everything that was written to c before the call.
// It calls check after each pause, and fails if check fails or if nothing is acknowledged for the
// duration stall. It returns at once if the system or the connection does not report acknowledgements.
func Wait(c net.Conn, stall time.Duration, check func() error) error {
	raw := socketOf(c)
	if raw == nil {
		return nil
	}
	acked, queued, err := progress(raw)
	if err != nil {
		return nil //nolint:nilerr // it is not TCP, or not Linux
	}
	goal, moved := acked+queued, time.Now()
	poll := sleep.Backoff{Min: time.Millisecond, Max: longestPause}
	for queued > 0 && acked < goal {
		time.Sleep(poll.Next())
		err = check()
		if err != nil {
			return err
		}
		before := acked
		acked, queued, err = progress(raw)
		switch {
		case err != nil:
			return err
		case acked > before:
			moved = time.Now()
		case time.Since(moved) > stall:
			return errStalled
		}
	}
	return nil
}

// Pending reports whether the peer has yet to acknowledge something that was written to c.
// It reports false if the system or the connection cannot tell.
func Pending(c net.Conn) bool {
	raw := socketOf(c)
	if raw == nil {
		return false
	}
	_, queued, err := progress(raw)
	return err == nil && queued > 0
}

// DiscardOnClose makes closing c reset it. Otherwise, the kernel goes on sending what the peer has
// not acknowledged, for a minute or more. It does nothing if the system or the connection cannot do that.
func DiscardOnClose(c net.Conn) {
	if raw := socketOf(c); raw != nil {
		disableLinger(raw)
	}
}

// LimitUnsent makes writes to c block while the kernel holds the given number of unsent bytes.
// Bytes in flight do not count, so it does not slow a fast link with a long round trip.
// It does nothing if the system or the connection does not support this.
func LimitUnsent(c net.Conn, bytes int) {
	if raw := socketOf(c); raw != nil {
		limitUnsent(raw, bytes)
	}
}

// A socket gives access to its descriptor.
type socket interface {
	Control(func(fd uintptr)) error
}

// socketOf returns the socket beneath TLS and other layers, or nil.
func socketOf(c net.Conn) socket {
	for {
		switch layer := c.(type) {
		case socket:
			return layer
		case *net.TCPConn:
			raw, _ := layer.SyscallConn() // nil after an error
			return raw
		case interface{ NetConn() net.Conn }:
			c = layer.NetConn()
		default:
			return nil
		}
	}
}
