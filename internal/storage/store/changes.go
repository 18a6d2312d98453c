package store

import "sync"

// A ChangeKind says what a Change is about.
type ChangeKind uint8

// The kinds of changes.
const (
	Audited    ChangeKind = iota // anything on the audit record; Name is its action
	DeviceData                   // a device's state, commands, location or units; Name is its TYPE:ID
	Alarms                       // alarms were raised or cleared
)

// A Change says that stored data may differ now, so that whoever displays it need not poll.
// It is a hint to read again: it carries no data, and may come twice.
type Change struct {
	Org  string // "": the installation
	Kind ChangeKind
	Name string
}

// A ChangeFeed is the part of a driver that passes changes to listeners. The listeners get all changes,
// because only one process at a time holds a database. The zero value has no listeners.
type ChangeFeed struct {
	mu        sync.RWMutex // guards listeners
	listeners []func(Change)
}

// Changes implements DB.
func (f *ChangeFeed) Changes() *ChangeFeed { return f }

// Listen registers fn to be called with every later change. fn must neither block nor use the database.
func (f *ChangeFeed) Listen(fn func(Change)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.listeners = append(f.listeners, fn)
}

// Announce passes on a change that has taken effect.
func (f *ChangeFeed) Announce(c Change) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	for _, fn := range f.listeners {
		fn(c)
	}
}

// WithFeed returns fn with the feed added to its transaction.
func (f *ChangeFeed) WithFeed(fn func(*Tx) error) func(*Tx) error {
	return func(tx *Tx) error {
		tx.feed = f
		return fn(tx)
	}
}

// Announce passes a change to the database's listeners, unless the transaction is undone.
func (t *Tx) Announce(c Change) {
	if t.feed != nil {
		t.UnlessUndone(func() { t.feed.Announce(c) })
	}
}

// AnnounceDevice announces a change of the kind DeviceData.
func (t *Tx) AnnounceDevice(org, typ, id string) {
	t.Announce(Change{Org: org, Kind: DeviceData, Name: typ + ":" + id})
}
