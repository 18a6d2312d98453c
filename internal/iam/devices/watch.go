package devices

import (
	"sync"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Watcher keeps a copy of what is stored about devices. It is called after the commit of
// a change, must not block, and must not use the database.
type Watcher interface {
	// DeviceChanged says that a device was created, changed or deleted.
	DeviceChanged(auth.OrgID, records.DeviceName)
	// OrgChanged says that any device of the organisation may have been created, changed or deleted.
	OrgChanged(auth.OrgID)
}

// Watchers passes changes on to every Watcher that was added. The zero value has none.
type Watchers struct {
	mu  sync.RWMutex // guards all
	all []Watcher
}

// Add subscribes w to all later changes.
func (ws *Watchers) Add(w Watcher) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.all = append(ws.all, w)
}

func (ws *Watchers) each(tell func(Watcher)) {
	ws.mu.RLock()
	defer ws.mu.RUnlock()
	for _, w := range ws.all {
		tell(w)
	}
}

// DeviceChanged tells the watchers about a device when tx has been committed.
func (ws *Watchers) DeviceChanged(tx *store.Tx, org auth.OrgID, typ, id string) {
	tx.UnlessUndone(func() { ws.Announce(org, records.DeviceName{Type: typ, ID: id}) })
}

// Announce tells the watchers about a device at once.
func (ws *Watchers) Announce(org auth.OrgID, name records.DeviceName) {
	ws.each(func(w Watcher) { w.DeviceChanged(org, name) })
}

// Watch subscribes w to every change of a device's name, details, gateway or disabled state.
func (r *Service) Watch(w Watcher) { r.watchers.Add(w) }

// tellReplacement tells the watchers that an organisation was restored from a backup, or deleted.
func (r *Service) tellReplacement(e iam.Effect) {
	restored := e.Everyone && e.Org != ""
	if restored || e.Action == "org.delete" {
		r.reloadLineages(e.Org)
		r.signalPending()
		r.unfinishedGroups.Notify()
		r.watchers.each(func(w Watcher) { w.OrgChanged(e.Org) })
	}
}
