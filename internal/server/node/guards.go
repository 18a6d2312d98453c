package node

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// guards hands each guarded message to whom it concerns: device management, or the
// keeper of homes. No organisation has topics of both.
type guards struct{ homes, manage broker.Guard }

func (g guards) of(m *engine.Message) broker.Guard {
	if strings.HasPrefix(m.Topic.String(), mgmt.Root) {
		return g.manage
	}
	return g.homes
}

// Check implements broker.Guard.
func (g guards) Check(ctx context.Context, m *engine.Message) error { return g.of(m).Check(ctx, m) }

// Admit implements broker.Guard.
func (g guards) Admit(ctx context.Context, m *engine.Message) (handed func(), err error) {
	return g.of(m).Admit(ctx, m)
}
