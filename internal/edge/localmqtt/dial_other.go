//go:build !linux

package localmqtt

import (
	"context"
	"net"
)

func dialTCP(ctx context.Context, network, address string) (net.Conn, error) {
	return (&net.Dialer{Timeout: dialWithin}).DialContext(ctx, network, address)
}
