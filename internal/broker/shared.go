package broker

import (
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// stores reports whether a partition is in this process. b.mu is not held.
func (b *Broker) stores(id engine.PartitionID) bool { return b.cfg.Local == nil || b.cfg.Local(id) }

// owns reports whether this broker does the work that concerns a whole organisation: it has partition 0.
func (b *Broker) owns(org auth.OrgID) bool { return b.stores(engine.PartitionOf(org, 0)) }

// Release is the opposite of Adopt, for the organisations whose engine has left. Their wills stay in
// it, for the broker that adopts it next.
func (b *Broker) Release(left func(engine.PartitionID) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id := range b.wills {
		if left(id.PartitionID()) {
			b.removeWill(id)
		}
	}
}

// Clients counts this broker's connections by organisation. It leaves out those without any.
func (b *Broker) Clients() map[auth.OrgID]int {
	b.mu.Lock()
	defer b.mu.Unlock()
	counts := map[auth.OrgID]int{}
	for org, t := range b.tenants {
		if len(t.conns) > 0 {
			counts[org] = len(t.conns)
		}
	}
	return counts
}

// A Spending is how much the clients of one broker have used of a rate limit that the clients of all brokers share.
type Spending struct {
	Org   auth.OrgID
	Type  string // as auth.Principal.LimitGroup; "": the rate is the organisation's
	Sent  Rate   // in all, not per second
	Limit Rate
}

// spenders are the groups whose clients have sent something since Spent was called.
type spenders struct {
	mu  sync.Mutex
	all map[*group]Spending // without Sent
}

// spend notes a message of who, for the other brokers. g may be nil.
func (b *Broker) spend(who auth.Principal, t *tenant, g *group, limits *quota.Limits, size int) {
	l := uint64(loadOf(size))
	if t.shared.spent.Add(l) == l {
		b.spenders.add(&t.shared, Spending{Org: t.org, Limit: Rate{limits.Get(quota.OrgMessageRate), limits.Get(quota.OrgByteRate)}})
	}
	if g != nil && g.spent.Add(l) == l {
		b.spenders.add(g, Spending{Org: t.org, Type: who.LimitGroup(), Limit: Rate{limits.Get(quota.TypeMessageRate), limits.Get(quota.TypeByteRate)}})
	}
}

func (s *spenders) add(g *group, of Spending) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[*group]Spending{}
	}
	s.all[g] = of
}

// Spent returns the usage of the shared rate limits since its last call.
func (b *Broker) Spent() []Spending {
	b.spenders.mu.Lock()
	spenders := b.spenders.all
	b.spenders.all = nil
	b.spenders.mu.Unlock()
	var all []Spending
	for g, s := range spenders {
		sent := load(g.spent.Swap(0))
		s.Sent = Rate{sent.messages(), sent.bytes()}
		all = append(all, s)
	}
	return all
}

// Charge deducts the usage of other brokers from the shared rate limits.
func (b *Broker) Charge(all []Spending) {
	now := quota.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range all {
		t := b.tenants[s.Org]
		if t == nil || s.Limit.Messages <= 0 || s.Limit.Bytes <= 0 {
			continue
		}
		g := &t.shared
		if s.Type != "" {
			g = t.groups[s.Type]
		}
		if g != nil {
			g.messages.Take(s.Sent.Messages, s.Limit.Messages, now, time.Hour)
			g.bytes.Take(s.Sent.Bytes, s.Limit.Bytes, now, time.Hour)
		}
	}
}
