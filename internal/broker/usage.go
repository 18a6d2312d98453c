package broker

import (
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A pace is how many messages were sent, and their bytes.
type pace struct{ messages, bytes int64 }

func (p pace) plus(l load) pace { return pace{p.messages + l.messages(), p.bytes + l.bytes()} }

// within returns p as a rate, to the next whole number: who sends seldom sends.
func (p pace) within(d time.Duration) Rate {
	second := func(n int64) int64 {
		if n == 0 {
			return 0
		}
		return max(1, int64(float64(n)/max(d.Seconds(), 1)+0.5))
	}
	return Rate{second(p.messages), second(p.bytes)}
}

// A Rate is what clients send a second over MQTT, allowed or not, on average of the
// last minute.
type Rate struct{ Messages, Bytes int64 }

// A Usage is what an organisation has of the broker now.
type Usage struct {
	Connections int64
	WillBytes   int64 // of the wills that wait for their time
	Rate        Rate
	Types       map[string]TypeUsage // of the devices of each type, and of auth.Applications; only who is there
}

// A TypeUsage is what the devices of a type have of it.
type TypeUsage struct {
	Connections int64
	Rate        Rate
}

// Usage returns what an organisation uses now.
func (b *Broker) Usage(org auth.OrgID) Usage {
	u := Usage{Types: map[string]TypeUsage{}}
	b.mu.Lock()
	defer b.mu.Unlock()
	t := b.tenants[org]
	if t == nil {
		return u
	}
	u.Connections = int64(len(t.conns))
	for _, bytes := range t.willBytes {
		u.WillBytes += bytes
	}
	u.Rate = t.lately.within(time.Minute)
	for typ, g := range t.groups {
		if g.conns > 0 {
			u.Types[typ] = TypeUsage{g.conns, g.lately.within(time.Minute)}
		}
	}
	return u
}

// A ClientUsage is what one device, API key or user has of the broker now. What is
// bounded for each connection by itself is that of the one that has most of it.
type ClientUsage struct {
	Connections int64
	Rate        Rate
	Inflight    int64 // messages that it was sent and has not acknowledged
	Outbound    int64 // bytes that it has not read
}

// UsageOf returns what p uses now.
func (b *Broker) UsageOf(p auth.Principal) ClientUsage {
	var u ClientUsage
	var conns []*conn
	now := time.Now().UnixNano()
	b.mu.Lock()
	if t := b.tenants[p.Org]; t != nil {
		conns = t.of(p)
		for _, c := range conns {
			r := c.rate(t.looked, now)
			u.Rate.Messages, u.Rate.Bytes = max(u.Rate.Messages, r.Messages), max(u.Rate.Bytes, r.Bytes)
		}
	}
	b.mu.Unlock()
	u.Connections = int64(len(conns))
	for _, c := range conns {
		c.out.mu.Lock()
		u.Inflight = max(u.Inflight, int64(c.out.inflight.len()))
		u.Outbound = max(u.Outbound, int64(c.out.backlog()+c.out.waiting))
		c.out.mu.Unlock()
	}
	return u
}

// rate returns what the connection sends: what it has sent since Traffic looked, and
// as much of what it sent before as makes it a minute. b.mu is held.
func (c *conn) rate(looked, now int64) Rate {
	sent := pace{}.plus(load(c.sent.Load()))
	if looked <= c.since {
		return sent.within(time.Duration(now - c.since))
	}
	before, of := pace{}.plus(load(c.before.Load())), min(looked-c.since, int64(time.Minute))
	used := max(0, min(int64(time.Minute)-(now-looked), of))
	part := float64(used) / float64(of)
	sent.messages += int64(part*float64(before.messages) + 0.5)
	sent.bytes += int64(part*float64(before.bytes) + 0.5)
	return sent.within(time.Duration(now - looked + used))
}
