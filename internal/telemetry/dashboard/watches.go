package dashboard

import (
	"slices"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// watches passes changes to the watches that they concern. It receives all changes, even in a cluster or with separate roles:
// the process that answers requests also does the writing, and either records the readings or is notified of them.
type watches struct {
	mu    sync.RWMutex // guards byOrg and all that it holds
	byOrg map[auth.OrgID]*orgWatches
}

// orgWatches are the watches of one organisation.
type orgWatches struct {
	views, access map[*Watch]bool
	bySource      map[string][]*Watch // so that a reading costs one lookup, however many views are open
}

// listen subscribes to all that a dashboard can show.
func (s *Service) listen() {
	s.DB.Changes().Listen(s.watches.stored)
	s.Devices.Watch(registryWatcher{&s.watches})
	if s.History != nil {
		s.History.OnReadings(s.watches.recorded)
		s.History.OnDigest(s.watches.recordedElsewhere)
	}
	if s.Inventory != nil && s.Inventory.Presence != nil {
		s.Inventory.Presence.Watch(presenceWatcher{&s.watches})
	}
}

// of returns the watches of an organisation. The caller holds mu for writing.
func (ws *watches) of(org auth.OrgID) *orgWatches {
	if ws.byOrg == nil {
		ws.byOrg = map[auth.OrgID]*orgWatches{}
	}
	if ws.byOrg[org] == nil {
		ws.byOrg[org] = &orgWatches{views: map[*Watch]bool{}, access: map[*Watch]bool{}, bySource: map[string][]*Watch{}}
	}
	return ws.byOrg[org]
}

func (o *orgWatches) index(w *Watch, in *interest) {
	o.remove(w)
	w.interest = in
	o.views[w] = true
	for source := range in.sources {
		o.bySource[source] = append(o.bySource[source], w)
	}
}

func (o *orgWatches) remove(w *Watch) {
	delete(o.views, w)
	delete(o.access, w)
	if w.interest == nil {
		return
	}
	for source := range w.interest.sources {
		o.bySource[source] = slices.DeleteFunc(o.bySource[source], func(other *Watch) bool { return other == w })
		if len(o.bySource[source]) == 0 {
			delete(o.bySource, source)
		}
	}
}

// recorded runs in the recorder, after each batch.
func (ws *watches) recorded(org auth.OrgID, readings []tsdb.Reading) {
	ws.mu.RLock()
	defer ws.mu.RUnlock()
	o := ws.byOrg[org]
	if o == nil {
		return
	}
	for i := range readings {
		for _, w := range o.bySource[readings[i].Source] {
			if w.Pending()&NewReadings == 0 && (w.interest.hasChannel(readings[i].Channel) || w.alarmed[readings[i].Source]) {
				w.Notify(NewReadings)
			}
		}
	}
	for w := range o.views {
		if len(w.interest.prefixes) == 0 {
			continue
		}
		for i := 0; i < len(readings) && w.Pending()&NewReadings == 0; i++ {
			if w.interest.hasPrefixOf(readings[i].Source) && w.interest.hasChannel(readings[i].Channel) {
				w.Notify(NewReadings)
			}
		}
	}
}

// recordedElsewhere is recorded for a batch on the leader of a partition.
func (ws *watches) recordedElsewhere(org auth.OrgID, d *history.Digest) {
	ws.notify(org, NewReadings, func(w *Watch) bool { return w.Pending()&NewReadings == 0 && w.mayShow(d) })
}

func (w *Watch) mayShow(d *history.Digest) bool {
	hasChannel := w.interest.anyChannel
	for channel := range w.interest.channels {
		hasChannel = hasChannel || d.MayHave(channel)
	}
	for source := range w.interest.sources {
		if (hasChannel || w.alarmed[source]) && d.MayHave(source) {
			return true
		}
	}
	return hasChannel && slices.ContainsFunc(w.interest.prefixes, func(prefix string) bool { return prefix == "" || d.MayHave(prefix) })
}

// stored handles a change in the database. Any audited action counts as a change of rights, apart from
// some frequent ones that are known to take none away.
func (ws *watches) stored(c store.Change) {
	org := auth.OrgID(c.Org)
	subject, _, _ := strings.Cut(c.Name, ".")
	switch {
	case c.Kind == store.DeviceData:
		ws.notify(org, NewStates, func(w *Watch) bool { return w.shows(c.Name) })
	case c.Kind == store.Alarms, subject == "alarm", subject == "command", subject == "state", subject == "automation":
		ws.notify(org, NewStates, func(w *Watch) bool { return w.interest.states })
	case c.Name == "device.create":
		ws.notify(org, NewStates, anyWatch)
	default:
		ws.notify(org, NewSettings, anyWatch)
		ws.notifyAccess(org)
	}
}

func anyWatch(*Watch) bool { return true }

func (w *Watch) shows(source string) bool {
	return w.interest.sources[source] || w.gateways[source] || w.interest.hasPrefixOf(source)
}

func (ws *watches) notify(org auth.OrgID, c Changes, concerned func(*Watch) bool) {
	ws.mu.RLock()
	defer ws.mu.RUnlock()
	o := ws.byOrg[org]
	if o == nil {
		return
	}
	for w := range o.views {
		if concerned(w) {
			w.Notify(c)
		}
	}
}

// notifyAccess triggers an access check for the viewers of an organisation or, if org is "", of all organisations.
func (ws *watches) notifyAccess(org auth.OrgID) {
	ws.mu.RLock()
	defer ws.mu.RUnlock()
	for id, o := range ws.byOrg {
		if org != "" && org != id {
			continue
		}
		for w := range o.access {
			w.Notify(NewSettings)
		}
	}
}

// OrgChanged is part of devices.Watcher.
func (ws *watches) OrgChanged(org auth.OrgID) { ws.stored(store.Change{Org: string(org)}) }

type registryWatcher struct{ *watches }

// DeviceChanged notifies every view, because the device may now belong to one that did not show it.
func (r registryWatcher) DeviceChanged(org auth.OrgID, _ records.DeviceName) {
	r.notify(org, NewStates, anyWatch)
}

type presenceWatcher struct{ *watches }

// DeviceChanged notifies the views that show the device's connection.
func (p presenceWatcher) DeviceChanged(org auth.OrgID, name records.DeviceName) {
	source := name.String()
	p.notify(org, NewStates, func(w *Watch) bool { return w.interest.states && w.shows(source) })
}
