package brokerlink

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const sendDirect rpc.Method[broker.Direct, broker.Outcome] = "front.send-direct"

// SendDirect is broker.Broker.SendDirect of one front that has a connection for m. Fronts that do not
// answer, or are of a release without it, count as having none. With an error, m may have been sent.
func (h *Hub) SendDirect(ctx context.Context, m broker.Direct) (broker.Outcome, error) {
	probe := broker.Direct{To: m.To, Topic: m.Topic, Probe: true}
	var first sync.Once
	var found *peer
	probing, stop := context.WithCancel(ctx)
	defer stop()
	each(probing, h.frontsOf(m.To.Who), func(ctx context.Context, p *peer) {
		outcome, err := sendDirect.Call(ctx, p.conn, probe)
		if err == nil && outcome == broker.Subscribed {
			first.Do(func() { found = p })
			stop() // a front that the client has left may be frozen
		}
	})
	if found == nil {
		return broker.NotSent, nil
	}
	if m.Probe {
		return broker.Subscribed, nil
	}
	outcome, err := sendDirect.Call(ctx, found.conn, m)
	if err != nil {
		return broker.Unconfirmed, err
	}
	return outcome, nil
}

// The roster lags behind a front that has just got its lease, or whose reports have queued up.
const (
	lagTime     = 3 * time.Second // for this long after either event, the front is asked about every client
	queuedFacts = 256             // a report with this many facts shows that reports have queued up
)

// noteLag notes that the front may have clients that it has not reported yet.
func (p *peer) noteLag() {
	h := p.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.peers[p.name] == p {
		h.lagging[p.name] = time.Now()
	}
}

// frontsOf returns the fronts that may have a connection of who.
func (h *Hub) frontsOf(who auth.Principal) []*peer {
	links := h.clients.linksOf(who)
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.peers) == 1 {
		return slices.Collect(maps.Values(h.peers))
	}
	maps.DeleteFunc(h.lagging, func(_ string, noted time.Time) bool { return time.Since(noted) > lagTime })
	names := slices.Collect(maps.Keys(h.lagging))
	for _, p := range links {
		names = append(names, p.name) // the front may have a newer link
	}
	slices.Sort(names)
	var fronts []*peer
	for _, name := range slices.Compact(names) {
		if p := h.peers[name]; p != nil {
			fronts = append(fronts, p)
		}
	}
	return fronts
}
