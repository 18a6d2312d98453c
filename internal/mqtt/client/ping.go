package client

import (
	"context"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// Ping sends PINGREQ and waits for a PINGRESP, which may be that of the keep-alive. What the
// server sent before it is then ready for [Client.Receive]. One goroutine at a time may call it.
func (c *Client) Ping(ctx context.Context) error {
	select {
	case <-c.pong: // an earlier answer
	default:
	}
	if err := c.send(ctx, &mqtt.Pingreq{}, answerLimit); err != nil {
		return err
	}
	select {
	case <-c.pong:
		return nil
	case <-c.done:
		return c.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}
