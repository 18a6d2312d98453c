// Package modbus reads Modbus devices over TCP and RTU. It knows only the four
// functions that read, so it cannot change a machine.
package modbus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"go.bug.st/serial"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

// A Bus is one connection or serial port, which all units on it share. It connects
// when it is used, and again after a failure.
type Bus struct {
	source plan.Source

	mu     sync.Mutex // one request at a time; guards the fields below
	line   line
	closed bool
	number uint16 // of the last transaction
}

type line interface {
	io.ReadWriteCloser
	SetDeadline(time.Time) error
}

// NewBus returns the bus that a source is on.
func NewBus(s plan.Source) *Bus { return &Bus{source: s} }

// Close closes the bus for good.
func (b *Bus) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.hangUp()
}

func (b *Bus) hangUp() {
	if b.line != nil {
		b.line.Close()
		b.line = nil
	}
}

var errConnect = errors.New("cannot connect")

func (b *Bus) read(ctx context.Context, q request, timeout time.Duration) ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for ctx.Err() == nil {
		fresh := b.line == nil
		if fresh {
			l, err := b.open(ctx, timeout)
			if err != nil {
				return nil, fmt.Errorf("%w: %w", errConnect, err)
			}
			b.line = l
		}
		data, err := b.exchange(ctx, q, timeout)
		if _, answered := errors.AsType[exception](err); err == nil || answered {
			return data, err
		}
		b.hangUp() // or a late answer would be taken for the next one
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil, errSilent
		case !fresh: // many devices close idle connections, so try a new one
		case errors.Is(err, errMismatch), errors.Is(err, errChecksum):
			return nil, err
		default:
			return nil, errors.New("the device closed the connection; it may allow only one client")
		}
	}
	return nil, ctx.Err()
}

func (b *Bus) open(ctx context.Context, timeout time.Duration) (line, error) {
	if b.closed {
		return nil, net.ErrClosed
	}
	if b.source.Line != "" {
		return openSerial(b.source)
	}
	return (&net.Dialer{Timeout: max(timeout, 3*time.Second)}).DialContext(ctx, "tcp", b.source.Target)
}

func (b *Bus) exchange(ctx context.Context, q request, timeout time.Duration) (data []byte, err error) {
	l := b.line
	defer context.AfterFunc(ctx, func() { l.Close() })()
	if p, ok := l.(*port); ok {
		timeout += p.character * time.Duration(q.size()+17) // both frames, and the pause before them
	}
	if err := l.SetDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	if b.source.Protocol == plan.ModbusTCP {
		b.number++
		if _, err := l.Write(q.tcp(b.number)); err != nil {
			return nil, err
		}
		return q.readTCP(l, b.number)
	}
	if _, err := l.Write(q.rtu()); err != nil {
		return nil, err
	}
	data, err = q.readRTU(l)
	// An RTU answer does not say which registers it holds. Give a late one time to pass.
	if _, answered := errors.AsType[exception](err); err != nil && !answered && l.SetDeadline(time.Now().Add(timeout)) == nil {
		_, _ = io.Copy(io.Discard, l)
	}
	return data, err
}

// A port is a serial port with a deadline.
type port struct {
	serial.Port
	character time.Duration // on the wire
	deadline  time.Time
}

func openSerial(s plan.Source) (line, error) {
	mode := serial.Mode{BaudRate: int(s.Baud), DataBits: 8,
		Parity: map[string]serial.Parity{"none": serial.NoParity, "even": serial.EvenParity, "odd": serial.OddParity}[s.Parity]}
	if s.StopBits == 2 {
		mode.StopBits = serial.TwoStopBits
	}
	p, err := serial.Open(s.Target, &mode)
	if err != nil {
		return nil, fmt.Errorf("%w; is the adapter plugged in, and the agent's user in the group dialout?", err)
	}
	return &port{Port: p, character: 11 * time.Second / time.Duration(s.Baud)}, nil
}

func (p *port) SetDeadline(t time.Time) error {
	p.deadline = t
	return nil
}

// Write sends a frame, after the silence of 3.5 characters that must precede it.
func (p *port) Write(b []byte) (int, error) {
	time.Sleep(max(p.character*7/2, 1750*time.Microsecond))
	if err := p.ResetInputBuffer(); err != nil {
		return 0, err
	}
	return p.Port.Write(b)
}

func (p *port) Read(b []byte) (n int, err error) {
	if left := time.Until(p.deadline); left > 0 {
		if err = p.SetReadTimeout(left); err == nil {
			n, err = p.Port.Read(b)
		}
	}
	if n == 0 && err == nil {
		err = os.ErrDeadlineExceeded
	}
	return n, err
}
