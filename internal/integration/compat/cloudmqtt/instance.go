package cloudmqtt

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

// A Connection is a client that is connected.
type Connection struct {
	User     string `json:"username"` // of an API key, that
	Client   string `json:"client_id"`
	Address  string `json:"address"`
	Protocol string `json:"protocol"` // "5.0"
}

func (s *server) listConnections(ctx context.Context, c *compat.Call) (any, error) {
	// The list has every client, so it is not for a key that is limited to resource groups.
	if err := s.Registry.Access.May(ctx, c.Actor, c.Org, rbac.UserRead, rbac.WholeOrg); err != nil {
		return nil, err
	}
	if all := s.Connections(c.Org); all != nil {
		return all, nil
	}
	return []Connection{}, nil
}

// restart has every client connect again and, with reset, deletes sessions, queued
// messages and retained ones. Users and rules stay.
func (s *server) restart(reset bool) func(context.Context, *compat.Call) (any, error) {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		if err := s.Registry.Orgs.RestartOrg(ctx, c.Actor, c.Org, reset); err != nil {
			return nil, err
		}
		return nil, s.Restart(ctx, c.Org, reset)
	}
}
