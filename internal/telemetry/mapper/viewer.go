package mapper

import (
	"cmp"
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/payload"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// A Viewer decodes messages for a page or a route, and changes nothing. One goroutine uses it at a time.
type Viewer struct {
	router    *router
	directory directory
	units     announcedUnits
}

// lookupTimeout bounds a Viewer's search for the type of a device.
const lookupTimeout = 10 * time.Second

// Viewer returns a Viewer that knows what devices have announced so far. It checks no permission.
func (s *Service) Viewer(ctx context.Context, org auth.OrgID, table *mapping.Table) (*Viewer, error) {
	dir := directory{s: s, org: org, table: table}
	states, err := dir.states(ctx)
	if err != nil {
		return nil, err
	}
	v := &Viewer{newRouter(org, table, states), dir, announcedUnits{}}
	v.router.meanings, err = s.Meanings(ctx, org)
	if err != nil {
		return nil, err
	}
	for _, filter := range table.MetadataFilters() {
		if err := s.eachRetained(ctx, org, filter, func(m *engine.Message) { v.noteUnits(v.router.route(m, true)) }); err != nil {
			return nil, err
		}
	}
	return v, nil
}

// SetMeanings has the Viewer follow a change of what the types state about their channels.
func (v *Viewer) SetMeanings(meanings reading.TypeMeanings) { v.router.meanings = meanings }

// route is directory.route. A failure is the message's only result.
func (v *Viewer) route(m *engine.Message, replayed bool) (mapping.Match, *payload.Result) {
	if !v.router.table.AnyShares() {
		return v.router.route(m, replayed)
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout) // a Viewer outlives the request that made it
	defer cancel()
	v.directory.begin()
	match, result, err := v.directory.route(ctx, v.router, m, replayed)
	if err != nil {
		v.directory.s.Log.Warn("cannot look up the type of a device", "org", string(v.directory.org), "err", err)
		v.router.result = payload.Result{}
		v.router.result.Problem("registry", 1, "The device's type cannot be looked up now; try again.")
		return match, &v.router.result
	}
	return match, result
}

// noteUnits remembers the units that a message announces.
func (v *Viewer) noteUnits(match mapping.Match, result *payload.Result) {
	for _, u := range result.Updates {
		v.units.add(v.keyOf(cmp.Or(u.Type, match.Type), u.Device), u.Units, &v.router.room)
	}
}

// keyOf returns the same key for all types that share a device's topics.
func (v *Viewer) keyOf(typ, device string) deviceKey {
	return deviceKey{v.router.table.First(typ), device}
}

// Read returns the readings in a message, and reports whether it belongs to a type.
func (v *Viewer) Read(m *engine.Message) (events []Event, mapped bool) {
	match, result := v.route(m, false)
	v.noteUnits(match, result)
	for _, u := range result.Updates {
		typ := cmp.Or(u.Type, match.Type)
		u.Event.Announce(v.units[v.keyOf(typ, u.Device)])
		id, valid := v.router.table.Of(match.Type).DeviceID(u.Device)
		if valid && len(u.Event.Values) > 0 && v.router.table.First(typ) == match.Type {
			events = append(events, Event{Source: typ + ":" + id, Event: u.Event})
		}
	}
	return events, match.Type != ""
}

// Loss returns how many values the last Read has left out, with one of the reasons.
func (v *Viewer) Loss() (loss reading.Problem) {
	add := func(problems map[string]reading.Problem) {
		for _, p := range problems {
			if p.Lost > 0 {
				loss.Lost += p.Lost
				loss.Text = max(loss.Text, p.Text) // the same one in any order
			}
		}
	}
	add(v.router.result.Problems)
	for _, u := range v.router.result.Updates {
		add(u.Event.Problems)
	}
	return loss
}
