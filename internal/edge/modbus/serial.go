package modbus

import (
	"fmt"
	"os"
	"time"

	"go.bug.st/serial"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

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
