package audit

import "context"

type gateKey struct{}

// WithGate returns a context under which gate sees each event before it is recorded, in a dry run too.
// Its error refuses the change, since no change commits without its record.
func WithGate(ctx context.Context, gate func(Event) error) context.Context {
	return context.WithValue(ctx, gateKey{}, gate)
}

func checkGate(ctx context.Context, events []Event) error {
	gate, gated := ctx.Value(gateKey{}).(func(Event) error)
	if !gated {
		return nil
	}
	for _, e := range events {
		if err := gate(e); err != nil {
			return err
		}
	}
	return nil
}
