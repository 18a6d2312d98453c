package plant

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/edge/modbus"
	"github.com/keepmq/keepmq/internal/edge/opcua"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// readBackEvery is the pause between two reads while a machine does not show a new value.
const readBackEvery = 200 * time.Millisecond

// A Write is a checked value for an output.
type Write struct {
	Output *plan.Output
	Raw    any // from Output.Raw
	Permit plan.Permit
	Settle time.Duration // how long the machine may take to show it
}

// A Result is the outcome of a Write.
type Result struct {
	Outcome         string // link.Written, Refused, Mismatch or Unknown
	Err             error  // nil only with link.Written
	Previous, Value any    // raw, as read before and after; nil: not read
}

// An output is a driver's access to a writable point.
type output interface {
	Write(ctx context.Context, raw any, permit plan.Permit) (previous any, err error)
	Read(context.Context) (any, error)
}

// Write writes a value at most once, and reads it back. It uses the plant only to share a Modbus line
// that is already open, since many devices and all serial ports allow only one client.
func (p *Plant) Write(ctx context.Context, files Files, w Write) Result {
	var result Result
	panicked := guarded(func() error {
		result = p.write(ctx, files, w)
		return nil
	})
	if panicked != nil {
		return Result{Outcome: link.Unknown, Err: panicked}
	}
	return result
}

func (p *Plant) write(ctx context.Context, files Files, w Write) Result {
	source := w.Output.Source
	if source.Modbus() {
		bus := p.busAt(source)
		if bus == nil {
			bus = modbus.NewBus(*source)
			defer bus.Close()
		}
		register, err := bus.Output(w.Output)
		if err != nil {
			return Result{Outcome: link.Refused, Err: err}
		}
		return w.to(ctx, register)
	}
	password, _, err := files.load(*source)
	if err != nil {
		return Result{Outcome: link.Refused, Err: err}
	}
	connecting, cancel := context.WithDeadline(ctx, w.Permit.Deadline)
	defer cancel()
	server := opcua.Server{Source: *source, Password: password, Identity: files.Identity}
	node, err := server.Output(connecting, w.Output)
	if errors.Is(err, context.DeadlineExceeded) && connecting.Err() != nil {
		err = errors.New("the command expired while the agent connected to the OPC UA server")
	}
	if err != nil {
		return Result{Outcome: link.Refused, Err: err}
	}
	defer node.Close()
	return w.to(ctx, node)
}

// busAt returns the plant's bus with the address of a source, or nil. A serial port can have several names.
func (p *Plant) busAt(s *plan.Source) *modbus.Bus {
	if bus := p.buses[s.Target]; bus != nil || s.Line == "" {
		return bus
	}
	port, err := filepath.EvalSymlinks(s.Target)
	if err != nil {
		return nil
	}
	for target, bus := range p.buses {
		if other, err := filepath.EvalSymlinks(target); err == nil && other == port {
			return bus
		}
	}
	return nil
}

func (w Write) to(ctx context.Context, out output) Result {
	previous, err := out.Write(ctx, w.Raw, w.Permit)
	if err != nil && !errors.Is(err, plan.ErrUnconfirmed) {
		return Result{Outcome: link.Refused, Err: err, Previous: previous}
	}
	value, readErr := w.readBack(ctx, out)
	result := Result{Outcome: link.Unknown, Previous: previous, Value: value}
	switch {
	case err != nil: // whatever the point holds now, the write may be on its way, or somebody else's may have set it
		result.Err = err
	case readErr != nil:
		result.Err = fmt.Errorf("the machine confirmed the write, but it cannot be read back: %w", readErr)
	case !plan.Same(value, w.Raw):
		result.Outcome = link.Mismatch
		result.Err = fmt.Errorf("%s was written to %s, but it reads back as %s", w.Output.Show(w.Raw), w.Output.Name, w.Output.Show(value))
	default:
		result.Outcome = link.Written
	}
	return result
}

// readBack reads until the output has the new value, or the time to settle is over. It returns the last attempt.
func (w Write) readBack(ctx context.Context, out output) (any, error) {
	until := time.Now().Add(w.Settle)
	for {
		last := !time.Now().Before(until)
		value, err := out.Read(ctx)
		if last || err == nil && plan.Same(value, w.Raw) {
			return value, err
		}
		if !sleep.For(ctx, readBackEvery) {
			return nil, ctx.Err()
		}
	}
}
