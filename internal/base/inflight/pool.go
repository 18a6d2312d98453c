package inflight

// A Caller identifies whom a request is counted against.
type Caller struct {
	Tenant string // an organisation, or somebody who belongs to none
	Name   string // one of the tenant's credentials
}

// An amount is a quantity of a pool's resources.
type amount struct {
	requests int64
	bytes    int64 // of their bodies
	reads    int64 // those of the requests whose answers may be large
}

func (a amount) plus(b amount) amount {
	return amount{a.requests + b.requests, a.bytes + b.bytes, a.reads + b.reads}
}

func (a amount) minus(b amount) amount {
	return amount{a.requests - b.requests, a.bytes - b.bytes, a.reads - b.reads}
}

// A pool shares a fixed amount by dynamic thresholds, as network switches share their buffers: a
// caller gets more only while it holds less than is still free. So no shares are set aside for
// idle tenants, and yet there is room for a newcomer.
//
// What counts as held is the mean of the caller's and its tenant's amounts. One caller alone gets
// half of the pool, and one tenant about two thirds. That leaves an owner room to revoke
// the key that floods the server.
type pool struct {
	free    amount
	tenants map[string]amount
	callers map[Caller]amount
}

func newPool(size amount) *pool {
	return &pool{free: size, tenants: map[string]amount{}, callers: map[Caller]amount{}}
}

// take gives a caller an amount, unless that is more than its share.
func (p *pool) take(who Caller, want amount) bool {
	held := p.tenants[who.Tenant].plus(p.callers[who])
	if !fits(want.requests, held.requests/2, p.free.requests) || !fits(want.bytes, held.bytes/2, p.free.bytes) {
		return false
	}
	// Reads are few, and may last long. So a tenant's first one is allowed even if none is free.
	if held.reads > 0 && !fits(want.reads, held.reads/2, p.free.reads) {
		return false
	}
	p.free = p.free.minus(want)
	p.tenants[who.Tenant] = p.tenants[who.Tenant].plus(want)
	p.callers[who] = p.callers[who].plus(want)
	return true
}

func fits(want, held, free int64) bool { return want == 0 || held+want <= free }

// give returns to the pool an amount that was obtained with take.
func (p *pool) give(who Caller, taken amount) {
	p.free = p.free.plus(taken)
	subtract(p.tenants, who.Tenant, taken)
	subtract(p.callers, who, taken)
}

func subtract[K comparable](held map[K]amount, key K, taken amount) {
	held[key] = held[key].minus(taken)
	if held[key] == (amount{}) {
		delete(held, key)
	}
}
