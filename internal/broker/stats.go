package broker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A Stat is one statistic of an organisation, under Mosquitto's topic for it.
type Stat struct {
	Topic string
	Value int64
}

// counters are the MQTT traffic of an organisation.
type counters struct{ messagesIn, messagesOut, bytesIn, bytesOut int64 }

// tenantStats holds the data for an organisation's statistics that its open connections do not have.
type tenantStats struct {
	bytesIn, bytesOut atomic.Int64 // of connections that have ended
	posted            atomic.Int64 // messages over HTTP, which any node may take
	sysSent           atomic.Int64 // messages of $SYS itself

	// Guarded by b.mu.
	since time.Time // when the first client connected; zero: none has
	most  int       // connections at one time

	mu      sync.Mutex // guards highest
	highest counters   // so far; a connection that ends can be missing for a moment
}

// entered notes a new connection, of which there now are n. b.mu is held.
func (s *tenantStats) entered(n int) {
	if s.since.IsZero() {
		s.since = time.Now()
	}
	s.most = max(s.most, n)
}

// count returns an organisation's counters, which never decrease. It reads in an order
// in which nothing is counted twice; see past.
func (t *tenant) count(conns []*conn) counters {
	s := &t.stats
	n := counters{t.past.in.Load(), t.past.out.Load(), s.bytesIn.Load(), s.bytesOut.Load()}
	for _, c := range conns {
		n.messagesIn += load(c.sent.Load()).messages()
		c.out.mu.Lock()
		if !c.out.passed {
			n.messagesOut += int64(c.out.messages)
			n.bytesIn += int64(c.received.Load())
			n.bytesOut += int64(c.written.Load())
		}
		c.out.mu.Unlock()
	}
	n.messagesIn -= s.posted.Load()
	n.messagesOut -= s.sysSent.Load()

	s.mu.Lock()
	defer s.mu.Unlock()
	s.highest = counters{
		max(n.messagesIn, s.highest.messagesIn), max(n.messagesOut, s.highest.messagesOut),
		max(n.bytesIn, s.highest.bytesIn), max(n.bytesOut, s.highest.bytesOut),
	}
	return s.highest
}

func (n counters) minus(m counters) counters {
	return counters{n.messagesIn - m.messagesIn, n.messagesOut - m.messagesOut, n.bytesIn - m.bytesIn, n.bytesOut - m.bytesOut}
}

// Stats returns this broker's part of an organisation's statistics. That includes what is stored if
// the organisation is local.
func (b *Broker) Stats(ctx context.Context, org auth.OrgID) ([]Stat, error) {
	t, _ := b.tenantOf(auth.Principal{Org: org})
	stats, _, err := b.stats(ctx, t)
	return stats, err
}

// stats is Stats, and also returns the counters. After an error, the values that only the engine knows are missing.
func (b *Broker) stats(ctx context.Context, t *tenant) ([]Stat, counters, error) {
	conns := b.ofType(t, "")
	b.mu.Lock()
	since, most := t.stats.since, t.stats.most
	b.mu.Unlock()
	var uptime int64
	if !since.IsZero() {
		uptime = int64(time.Since(since).Seconds())
	}
	n, connected := t.count(conns), int64(len(conns))
	stats := []Stat{
		{sysUptime, uptime},
		{sysRoot + "clients/connected", connected},
		{sysRoot + "clients/active", connected},
		{sysRoot + "clients/maximum", int64(most)},
		{sysRoot + "messages/received", n.messagesIn},
		{sysRoot + "messages/sent", n.messagesOut},
		{sysRoot + "publish/messages/received", n.messagesIn},
		{sysRoot + "publish/messages/sent", n.messagesOut},
		{sysRoot + "bytes/received", n.bytesIn},
		{sysRoot + "bytes/sent", n.bytesOut},
	}
	stored, err := b.storedStats(ctx, t.org, conns)
	return append(stats, stored...), n, err
}

// storedStats returns the statistics that involve the engine. They leave out the server's
// own sessions, such as that of the history.
func (b *Broker) storedStats(ctx context.Context, org auth.OrgID, conns []*conn) ([]Stat, error) {
	queues, ok := b.cfg.Engine.(engine.Queues)
	if !ok {
		return nil, nil
	}
	var offline, subscriptions int64
	for _, c := range conns {
		subscriptions += int64(c.subs.count.Load())
	}
	if !b.owns(org) {
		return []Stat{{sysRoot + "clients/total", int64(len(conns))}, {sysRoot + "subscriptions/count", subscriptions}}, nil
	}
	kept, err := b.cfg.Engine.Stats(ctx, auth.Principal{Org: org})
	if err != nil {
		return nil, fmt.Errorf("count retained messages: %w", err)
	}
	messages, bytes := kept.Retained, kept.RetainedBytes
	err = queues.EachQueue(ctx, org, func(q engine.Queue) {
		if q.Session.Owner.Kind == auth.System {
			return
		}
		messages += q.Messages
		bytes += q.Bytes
		if !q.Connected {
			offline++
			subscriptions += q.Subscriptions
		}
	})
	if err != nil {
		return nil, fmt.Errorf("count sessions: %w", err)
	}
	return []Stat{
		{sysRoot + "clients/disconnected", offline},
		{sysRoot + "clients/inactive", offline},
		{sysRoot + "clients/total", int64(len(conns)) + offline},
		{sysRoot + "subscriptions/count", subscriptions},
		{sysRoot + "retained messages/count", kept.Retained},
		{sysRoot + "messages/stored", messages},
		{sysRoot + "store/messages/count", messages},
		{sysRoot + "store/messages/bytes", bytes},
	}, nil
}

// AddStats adds another broker's part to the statistics of an organisation.
func AddStats(total, part []Stat) {
	for _, stat := range part {
		i := slices.IndexFunc(total, func(s Stat) bool { return s.Topic == stat.Topic })
		switch {
		case i < 0:
		case stat.Topic == sysUptime:
			total[i].Value = max(total[i].Value, stat.Value)
		default:
			total[i].Value += stat.Value
		}
	}
}

// allStats is stats of all brokers together. It returns nothing if those cannot be asked.
func (b *Broker) allStats(ctx context.Context, t *tenant) ([]Stat, counters, error) {
	if b.cfg.AllStats == nil {
		return b.stats(ctx, t)
	}
	stats, err := b.cfg.AllStats(ctx, t.org)
	if err != nil {
		return nil, counters{}, err
	}
	value := map[string]int64{}
	for _, s := range stats {
		value[strings.TrimPrefix(s.Topic, sysRoot)] = s.Value
	}
	return stats, counters{value["messages/received"], value["messages/sent"], value["bytes/received"], value["bytes/sent"]}, nil
}
