package node

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
)

// runSteps runs the steps of a start in their order, until one fails.
func runSteps(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// closers close what a process has opened, and nothing that it has borrowed.
type closers []func() error

func (c *closers) onClose(closer func() error) { *c = append(*c, closer) }

// Close closes all that was opened, in reverse order. Run does it by itself, and a second call does nothing.
func (c *closers) Close() (err error) {
	for _, closer := range slices.Backward(*c) {
		if e := closer(); !errors.Is(e, net.ErrClosed) {
			err = errors.Join(err, e)
		}
	}
	*c = nil
	return err
}

// silentLog is for a server that is opened, but never run.
func silentLog() *slog.Logger { return slog.New(slog.DiscardHandler) }
