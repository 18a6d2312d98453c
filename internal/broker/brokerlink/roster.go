package brokerlink

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

type clientKey struct {
	who    auth.Principal
	client string
}

// A connection is an open connection, with the link that has reported it.
type connection struct {
	broker.Connect
	link *peer
}

// A linkCount is how many connections a principal has on one link.
type linkCount struct {
	link  *peer
	count int
}

// A roster tracks the clients of each link, so that every connect that control learns of is followed
// by exactly one disconnect. A client that outlives its link moves to the front's next link.
// The roster is indexed by client, so the cost of a connect does not depend on the number of fronts.
type roster struct {
	cfg *HubConfig

	mu     sync.Mutex // guards the three maps, and orders the calls of observers
	links  map[*peer]bool
	open   map[clientKey][]connection
	owners map[auth.Principal][]linkCount

	continued atomic.Int64 // counts the connections that the fronts have reported again
}

func newRoster(cfg *HubConfig) roster {
	return roster{cfg: cfg, links: map[*peer]bool{}, open: map[clientKey][]connection{}, owners: map[auth.Principal][]linkCount{}}
}

func (r *roster) join(p *peer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.links[p] = true
}

// find returns the key of c and its index, or -1. mu is held.
func (r *roster) find(c broker.Connect) (clientKey, int) {
	k := clientKey{c.Who, c.Client}
	return k, slices.IndexFunc(r.open[k], func(x connection) bool { return x.Since.Equal(c.Since) })
}

// count adds n to the connections that a principal has on a link. mu is held.
func (r *roster) count(who auth.Principal, p *peer, n int) {
	counts := r.owners[who]
	i := slices.IndexFunc(counts, func(x linkCount) bool { return x.link == p })
	switch {
	case i < 0:
		r.owners[who] = append(counts, linkCount{p, n})
	case counts[i].count+n > 0:
		counts[i].count += n
	case len(counts) > 1:
		r.owners[who] = slices.Delete(counts, i, i+1)
	default:
		delete(r.owners, who)
	}
}

// remove takes c from whichever link has it, and reports whether one did. mu is held.
func (r *roster) remove(c broker.Connect) bool {
	k, i := r.find(c)
	if i < 0 {
		return false
	}
	r.count(c.Who, r.open[k][i].link, -1)
	r.open[k] = slices.Delete(r.open[k], i, i+1)
	if len(r.open[k]) == 0 {
		delete(r.open, k)
	}
	return true
}

func (r *roster) connected(p *peer, c broker.Connect) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.links[p] {
		return
	}
	if c.Continued {
		r.continued.Add(1)
	}
	known := false
	if !c.Takeover {
		known = r.remove(c)
		k := clientKey{c.Who, c.Client}
		r.open[k] = append(r.open[k], connection{c, p})
		r.count(c.Who, p, 1)
	}
	if !known {
		r.cfg.Broker.Connected(c)
	}
}

func (r *roster) disconnected(p *peer, d broker.Disconnect) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// An unknown connection was reported as ended when an earlier link ended, or it ended before it could be reported again.
	if r.remove(d.Connect) {
		r.ended(p, d)
	}
}

// leave reports the clients that are left on a link as disconnected, and forgets the link.
func (r *roster) leave(p *peer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.matching(func(c *connection) bool { return c.link == p }) {
		r.remove(c)
		r.ended(p, broker.Disconnect{Connect: c, By: broker.ByServer, Code: mqtt.ServerShuttingDown, Reason: "the client's broker is unavailable"})
	}
	delete(r.links, p)
}

// ended tells the observers of a disconnect. mu is held.
func (r *roster) ended(p *peer, d broker.Disconnect) {
	if slices.ContainsFunc(r.open[clientKey{d.Who, d.Client}], func(c connection) bool { return c.link != p }) {
		r.cfg.Superseded(d)
		return
	}
	r.cfg.Broker.Disconnected(d)
}

// matching returns the connections that match accepts. mu is held.
func (r *roster) matching(match func(*connection) bool) (all []broker.Connect) {
	for _, conns := range r.open {
		for i := range conns {
			if match(&conns[i]) {
				all = append(all, conns[i].Connect)
			}
		}
	}
	return all
}

// list returns the clients of org, or all if that is empty.
func (r *roster) list(org auth.OrgID) []broker.Connect {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.matching(func(c *connection) bool { return org == "" || c.Who.Org == org })
}

// linksOf returns the links on which a principal is connected.
func (r *roster) linksOf(who auth.Principal) (links []*peer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.owners[who] {
		links = append(links, x.link)
	}
	return links
}

// ifOpen calls open with c unless its disconnect has been reported.
func (r *roster) ifOpen(c broker.Connect, open func(broker.Connect)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, i := r.find(c); i >= 0 {
		open(c)
	}
}
