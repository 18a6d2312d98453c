package dashboard

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Changes is a set of reasons to read a view again.
type Changes uint32

// The reasons.
const (
	NewReadings Changes = 1 << iota
	NewStates           // of devices, alarms or commands
	NewSettings         // or new rights: anything that was read may be wrong, or no longer visible to the viewer
)

// A Watch signals when a view may have changed. It reads nothing while it waits.
type Watch struct {
	// C receives after a change. Changes that follow each other closely are merged.
	C chan struct{}

	all     *watches
	org     auth.OrgID
	pending atomic.Uint32 // Changes

	// Guarded by all.mu.
	interest *interest
	gateways map[string]bool // through which shown devices are connected
	alarmed  map[string]bool // sources of shown alarms, which have their latest value beside them
}

// Watch starts to watch an organisation for all changes, until Narrow says which matter. Close it after use.
func (s *Service) Watch(org auth.OrgID) *Watch {
	w := &Watch{C: make(chan struct{}, 1), all: &s.watches, org: org}
	s.watches.mu.Lock()
	defer s.watches.mu.Unlock()
	s.watches.of(org).index(w, &interest{prefixes: []string{""}, anyChannel: true, states: true})
	return w
}

// WatchAccess is Watch for the changes after which a viewer's access must be checked again.
func (s *Service) WatchAccess(org auth.OrgID) *Watch {
	w := &Watch{C: make(chan struct{}, 1), all: &s.watches, org: org}
	s.watches.mu.Lock()
	defer s.watches.mu.Unlock()
	s.watches.of(org).access[w] = true
	return w
}

// Close ends the watch.
func (w *Watch) Close() {
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	o := w.all.of(w.org)
	o.remove(w)
	if len(o.views)+len(o.access) == 0 {
		delete(w.all.byOrg, w.org)
	}
}

// Narrow limits the watch to what a view shows. To miss no change, call Take, open the view, call Narrow, and then load it.
func (w *Watch) Narrow(ctx context.Context, v *View) error {
	in, err := v.interest(ctx)
	if err != nil {
		return err
	}
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	maps.Copy(in.sources, w.alarmed)
	w.all.of(w.org).index(w, in)
	return nil
}

// AddLoaded also watches the gateways and the alarms in loaded panels, in place of those of the last call.
func (w *Watch) AddLoaded(panels []Content) {
	gateways, alarmed := map[string]bool{}, map[string]bool{}
	for _, p := range panels {
		for _, a := range p.Alarms {
			alarmed[a.Source] = true
		}
		for _, row := range p.Rows {
			if row.Device != nil && row.Device.Gateway != "" {
				gateways[row.Device.Gateway] = true
			}
		}
	}
	w.all.mu.Lock()
	defer w.all.mu.Unlock()
	if !maps.Equal(gateways, w.gateways) || !maps.Equal(alarmed, w.alarmed) {
		w.gateways, w.alarmed = gateways, alarmed
		w.Notify(NewStates) // they were not watched during the load
	}
}

// Pending returns what has changed since the last Take.
func (w *Watch) Pending() Changes { return Changes(w.pending.Load()) }

// Take is Pending, and forgets those changes.
func (w *Watch) Take() Changes { return Changes(w.pending.Swap(0)) }

// Notify adds changes. It does not block.
func (w *Watch) Notify(c Changes) {
	if w.Pending()&c == c {
		return
	}
	w.pending.Or(uint32(c))
	select {
	case w.C <- struct{}{}:
	default:
	}
}

// Rights returns a string that is equal for two viewers of a dashboard only if they may see the same data. It is read anew with each call.
func (v *View) Rights(ctx context.Context) (string, error) {
	held, err := v.s.Devices.Fingerprint(ctx, v.caller.actor, v.caller.org)
	return held + " " + v.Link.ID, err
}

// Expires returns when the viewer's session, membership or link runs out, which no Watch announces. The zero time is never.
func (v *View) Expires(ctx context.Context) (time.Time, error) {
	until, err := v.s.Devices.ReachEnds(ctx, v.caller.actor, v.caller.org)
	ends := slices.DeleteFunc([]time.Time{v.caller.actor.Expires, until, v.Link.Expires}, time.Time.IsZero)
	if len(ends) == 0 {
		return time.Time{}, err
	}
	return slices.MinFunc(ends, time.Time.Compare), err
}
