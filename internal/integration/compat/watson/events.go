package watson

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/lastevent"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

// A lastEvent is the latest that a device has sent of its name.
type lastEvent struct {
	deviceName
	Event   string    `json:"eventId"`
	Format  string    `json:"format"`
	Payload []byte    `json:"payload"` // in base64
	Time    time.Time `json:"timestamp"`
}

func lastEventOf(e lastevent.Event) lastEvent {
	return lastEvent{deviceName{e.Type, e.Device}, e.Name, e.Format, e.Payload, utc(e.Received)}
}

func (s *server) listLastEvents(ctx context.Context, c *compat.Call) (any, error) {
	all, err := s.Latest.Events(ctx, c.Actor, c.Org, c.Path("type"), c.Path("device"), "")
	if err != nil {
		return nil, err
	}
	out := make([]lastEvent, len(all))
	for i, e := range all {
		out[i] = lastEventOf(e)
	}
	return out, nil
}

func (s *server) getLastEvent(ctx context.Context, c *compat.Call) (any, error) {
	all, err := s.Latest.Events(ctx, c.Actor, c.Org, c.Path("type"), c.Path("device"), c.Path("event"))
	if err != nil {
		return nil, err
	}
	return lastEventOf(all[0]), nil
}

// eventCache is what an organisation has chosen about its latest events.
type eventCache struct {
	Enabled bool `json:"enabled"`
	Days    int  `json:"ttlDays"`
}

func (s *server) getEventCache(ctx context.Context, c *compat.Call) (any, error) {
	x, err := s.Latest.Choice(ctx, c.Actor, c.Org)
	if err != nil {
		return nil, err
	}
	return eventCache{x.Kept, x.Days}, nil
}

func (s *server) updateEventCache(ctx context.Context, c *compat.Call) (any, error) {
	var in struct {
		Enabled *bool `json:"enabled"`
		Days    *int  `json:"ttlDays"`
	}
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	if in.Enabled == nil {
		return nil, errs.E(errs.Invalid, "enabled must be true or false")
	}
	x, err := s.Latest.Choice(ctx, c.Actor, c.Org)
	if err != nil {
		return nil, err
	}
	x.Kept = *in.Enabled
	if in.Days != nil {
		x.Days = *in.Days
	}
	if err := s.Latest.Choose(ctx, c.Actor, c.Org, x); err != nil {
		return nil, err
	}
	return eventCache{x.Kept, x.Days}, nil
}
