package watson

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/integration/compat"
)

type org struct {
	ID       string    `json:"id"`
	Name     string    `json:"name"`
	Type     string    `json:"type"`
	Enabled  bool      `json:"enabled"`
	Created  time.Time `json:"created"`
	Messages bool      `json:"allowMessaging"`
}

func (s *server) getOrg(ctx context.Context, c *compat.Call) (any, error) {
	o, err := s.Registry.Orgs.Org(ctx, c.Actor, c.Org)
	if err != nil {
		return nil, err
	}
	return org{ID: string(o.ID), Name: o.Name, Type: "Standard", Enabled: !o.Disabled, Created: utc(o.Created), Messages: !o.Disabled}, nil
}

// utc is how times are written: SDKs read no more than milliseconds.
func utc(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

// serviceStatus says how the server is, under its name: green or red.
func (s *server) serviceStatus(ctx context.Context, _ *compat.Call) (any, error) {
	colour := "green"
	if err := s.Ready(ctx); err != nil {
		colour = "red"
	}
	return map[string]map[string]string{s.Domain: {"messaging": colour, "dashboard": "green", "thirdParty": "green"}}, nil
}
