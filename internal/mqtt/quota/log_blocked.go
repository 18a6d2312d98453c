package quota

import "maps"

// WatchBlocked calls fn each time that an event with a FullOwner or DiskFull is added, even if the log
// already had it. fn must return at once.
func (g *Log) WatchBlocked(fn func(Event)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.blocked = fn
}

func (g *Log) tellBlocked(e Event) {
	g.mu.Lock()
	blocked := g.blocked
	g.mu.Unlock()
	if blocked != nil {
		blocked(e)
	}
}

// ForgetMatching forgets the events of an organisation that match. match must not call the Log.
func (g *Log) ForgetMatching(org string, match func(*Event) bool) {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	events := g.orgs[org]
	before := len(events)
	maps.DeleteFunc(events, func(_ eventKey, e *Event) bool { return match(e) })
	g.total -= before - len(events)
}
