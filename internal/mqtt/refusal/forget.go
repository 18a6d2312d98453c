package refusal

import (
	"maps"
)

// Forget removes the refusals of an organisation that match. match must not call the Log.
func (g *Log) Forget(org string, match func(*Refusal) bool) {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if of := g.orgs[org]; of != nil {
		maps.DeleteFunc(of.refusals, func(_ key, r *Refusal) bool { return match(r) })
	}
}
