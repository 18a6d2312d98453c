// This file joins package net in the simulator's build. See ../overlay_test.go.

package net

import "context"

// SimDial and SimListen replace all sockets.
var (
	SimDial   func(ctx context.Context, network, address string) (Conn, error)
	SimListen func(address string) (Listener, error)
)

func (d *Dialer) simDial(ctx context.Context, network, address string) (Conn, error) {
	ctx, cancel := d.dialCtx(ctx)
	defer cancel()
	return SimDial(ctx, network, address)
}
