package broker

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A tenant is an organisation with what its clients share. It is never removed:
// whoever is about to enter holds it already.
type tenant struct {
	org     auth.OrgID
	shared  group        // of all its clients
	carried atomic.Int64 // bytes of HTTP, and of connections that have ended, which Carried has not told
	past    past
	stats   tenantStats
	sys     sysFeed

	readSlots     *semaphore.Weighted // see newReadSlots
	outboundBytes int64               // its part of the outbound budget; guarded by that one's mu

	// Guarded by b.mu.
	conns     map[*conn]struct{}
	owners    map[auth.Principal]owner
	groups    map[string]*group           // by auth.Principal.LimitGroup
	willBytes [engine.MaxPartitions]int64 // of the wills that wait for their time, by partition
	looked    int64                       // when Traffic looked last, in Unix nanoseconds; 0: never
	lately    pace                        // of all of them, in the minute before that

	telling sync.Mutex   // guards told, and the order in which the engine is told
	told    quota.Limits // what the engine was told last
}

// A group is some clients that share limits: all of an organisation, the devices of
// one type, or all applications.
type group struct {
	conns    int64 // guarded by b.mu
	lately   pace  // in the minute before Traffic looked last; guarded by b.mu
	messages quota.Bucket
	bytes    quota.Bucket
	latest   atomic.Pointer[quota.Limits] // of its clients: they share one copy
	spent    atomic.Uint64                // a load: what Spent has not told
}

// An owner is somebody with connections: the first of a list.
type owner struct {
	first *conn
	conns int64
}

// of returns the connections of one owner. b.mu is held.
func (t *tenant) of(p auth.Principal) []*conn {
	own := t.owners[p]
	all := make([]*conn, 0, own.conns)
	for c := own.first; c != nil; c = c.older {
		all = append(all, c)
	}
	return all
}

// tenant returns an organisation. b.mu is held.
func (b *Broker) tenant(org auth.OrgID) *tenant {
	t := b.tenants[org]
	if t == nil {
		t = &tenant{org: org, conns: map[*conn]struct{}{}, owners: map[auth.Principal]owner{}, groups: map[string]*group{}}
		t.readSlots = newReadSlots(b.cfg.OutboundBytes)
		b.tenants[org] = t
	}
	return t
}

// tenantOf returns the organisation of p and the group in it with which p shares
// limits; that is nil if there is none.
func (b *Broker) tenantOf(p auth.Principal) (*tenant, *group) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := b.tenant(p.Org)
	typ := p.LimitGroup()
	if typ == "" {
		return t, nil
	}
	if t.groups[typ] == nil {
		t.groups[typ] = new(group)
	}
	return t, t.groups[typ]
}

// enter counts a connection, unless that is one too many. b.mu is held.
func (t *tenant) enter(c *conn) error {
	limits := c.limits.Load()
	type scope struct {
		limit quota.Limit
		have  int64
	}
	scopes := []scope{
		{quota.OrgConnections, int64(len(t.conns))},
		{quota.ClientConnections, t.owners[c.id.Owner].conns},
	}
	if c.group != nil {
		scopes = append(scopes, scope{quota.TypeConnections, c.group.conns})
	}
	for _, s := range scopes {
		if most := limits.Get(s.limit); s.have >= most {
			return quota.Exceeded(s.limit, most)
		}
	}
	t.conns[c] = struct{}{}
	t.stats.entered(len(t.conns))
	own := t.owners[c.id.Owner]
	if c.older = own.first; c.older != nil {
		c.older.younger = c
	}
	c.since = time.Now().UnixNano()
	t.owners[c.id.Owner] = owner{c, own.conns + 1}
	if c.group != nil {
		c.group.conns++
	}
	return nil
}

// leave is the opposite of enter. b.mu is held.
func (t *tenant) leave(c *conn) {
	delete(t.conns, c)
	own := t.owners[c.id.Owner]
	if own.conns--; c.younger == nil {
		own.first = c.older
	} else {
		c.younger.older = c.older
	}
	if c.older != nil {
		c.older.younger = c.younger
	}
	c.older, c.younger = nil, nil
	if t.owners[c.id.Owner] = own; own.conns == 0 {
		delete(t.owners, c.id.Owner)
	}
	if c.group != nil {
		c.group.conns--
	}
}

// limitsOf returns what holds for a client with this grant, which is in g of t.
func (b *Broker) limitsOf(t *tenant, g *group, grant *auth.Grant) *quota.Limits {
	limits := grant.Limits(b.cfg.Limits)
	if limits == b.cfg.Limits {
		return &b.cfg.Limits // as for nearly everybody: one for all
	}
	if g == nil {
		g = &t.shared
	}
	if latest := g.latest.Load(); latest != nil && *latest == limits {
		return latest
	}
	g.latest.Store(&limits)
	return &limits
}

// setGrant has a grant decide from here on, and its limits hold. seen is how
// many changes were known when it was asked for. If there are more now they may
// have been of its limits, and the caller asks again.
func (c *conn) setGrant(g *auth.Grant, seen uint64) {
	c.grant.Store(g)
	c.holdLimits(g, seen)
}

// swapGrant is setGrant, if old decides until then.
func (c *conn) swapGrant(old, g *auth.Grant, seen uint64) bool {
	if !c.grant.CompareAndSwap(old, g) {
		return false
	}
	c.holdLimits(g, seen)
	return true
}

// holdLimits has the limits of g hold, or of a grant that came after it.
func (c *conn) holdLimits(g *auth.Grant, seen uint64) {
	for newest := (*auth.Grant)(nil); g != newest; newest, g = g, c.grant.Load() {
		c.limits.Store(c.b.limitsOf(c.tenant, c.group, g))
		c.b.limitOrg(c.tenant, g.OrgLimits(c.b.cfg.Limits), seen)
	}
}

// limitOrg tells the engine what holds for an organisation, if it does not know.
// It reports false instead if there were changes since seen, which may be of these
// limits: whoever handles the change has newer ones.
func (b *Broker) limitOrg(t *tenant, limits quota.Limits, seen uint64) bool {
	t.telling.Lock()
	defer t.telling.Unlock()
	if t.told == limits {
		return true
	}
	if b.changes.Load() != seen {
		return false
	}
	t.told = limits
	b.cfg.Engine.Limit(t.org, limits)
	return true
}

// forgetTold makes the next limitOrg reach the engine, which may be a new one.
func (t *tenant) forgetTold() {
	t.telling.Lock()
	defer t.telling.Unlock()
	t.told = quota.Limits{}
}

// limitsChanged has every client obey the limits of its organisation, or of its
// device type, that have changed. It asks for those and not for each client,
// because nothing else of their grants is in question.
func (b *Broker) limitsChanged(ch auth.Change) {
	b.mu.Lock()
	t := b.tenants[ch.Org]
	b.mu.Unlock()
	if t == nil {
		return // none of its clients was here yet
	}
	present, err := b.presentLimits(t, ch.Type)
	conns := b.ofType(t, ch.Type)
	if err != nil {
		b.log.Error("changed limits cannot be read: asking for each client's grant", "org", ch.Org, "err", err)
		b.renew(conns)
		return
	}
	for _, c := range conns {
		// Whose group is not there has come since, and asks for itself.
		if l := present[c.group]; l != nil {
			c.limits.Store(l)
		}
	}
}

// presentLimits returns what holds for the clients of each group now: of all
// groups, and of who is in none, or only of the one that typ names. It tells the
// engine what holds for the organisation.
func (b *Broker) presentLimits(t *tenant, typ string) (map[*group]*quota.Limits, error) {
	seen := b.changes.Load()
	ctx, cancel := context.WithTimeout(b.life, renewTimeout)
	defer cancel()
	org, err := b.cfg.Verifier.Limits(ctx, t.org, "")
	if err != nil {
		return nil, err
	}
	org = org.Over(b.cfg.Limits)
	b.limitOrg(t, org, seen)
	groups := map[string]*group{}
	b.mu.Lock()
	for name, g := range t.groups {
		if g.conns > 0 && (typ == "" || typ == name) {
			groups[name] = g
		}
	}
	b.mu.Unlock()
	present := map[*group]*quota.Limits{nil: &org}
	for name, g := range groups {
		set, err := b.cfg.Verifier.Limits(ctx, t.org, name)
		if err != nil {
			return nil, err
		}
		l := set.Under(org)
		present[g] = &l
		g.latest.Store(&l)
	}
	return present, nil
}

// ofType returns the connections of a tenant or, unless typ is empty, those of
// its devices of that type.
func (b *Broker) ofType(t *tenant, typ string) []*conn {
	b.mu.Lock()
	defer b.mu.Unlock()
	conns := make([]*conn, 0, len(t.conns))
	for c := range t.conns {
		if typ == "" || c.group != nil && c.group == t.groups[typ] {
			conns = append(conns, c)
		}
	}
	return conns
}

// maxOutbound is how many bytes may wait for the client.
func (c *conn) maxOutbound() int { return int(c.limits.Load().Get(quota.ClientOutbound)) }

// checkLevels checks the depth of a topic name or filter.
func checkLevels(limits *quota.Limits, s string) error {
	if most := limits.Get(quota.ClientTopicLevels); int64(strings.Count(s, "/")) >= most {
		return quota.Exceeded(quota.ClientTopicLevels, most)
	}
	return nil
}

// maxPause is how long a message may wait for its turn. It holds up everything
// behind it, PINGREQ too.
const maxPause = 5 * time.Second

// A toll is one rate that a message counts for.
type toll struct {
	bucket *quota.Bucket
	limit  quota.Limit
	n      int64
}

// batchBurst is how much longer the bursts of a client that compresses may be, since it saves its
// messages up for that. Its average rates stay, and so do the bursts that it shares with others.
const batchBurst = 20 * time.Second

// extraBurst returns by how much the client may be ahead of its own rates, beyond the usual burst.
func (c *conn) extraBurst() time.Duration {
	if c.unpacker == nil {
		return 0
	}
	return batchBurst
}

// take takes a message off every rate, or off none. It returns how long to wait.
func take(limits *quota.Limits, tolls []toll, now quota.Moment, extraBurst time.Duration) (wait time.Duration, by quota.Limit, err error) {
	for i, t := range tolls {
		var extra time.Duration
		if t.limit == quota.ClientMessageRate || t.limit == quota.ClientByteRate {
			extra = extraBurst
		}
		w, ok := t.bucket.Take(t.n, limits.Get(t.limit), now, maxPause+extra)
		w -= extra
		if !ok {
			for _, paid := range tolls[:i] {
				paid.bucket.Return(paid.n, limits.Get(paid.limit))
			}
			return 0, t.limit, quota.Exceeded(t.limit, limits.Get(t.limit))
		}
		if w > wait {
			wait, by = w, t.limit
		}
	}
	return wait, by, nil
}

// charge takes one message of size bytes off what the client may send, and waits
// until it may.
func (c *conn) charge(limits *quota.Limits, size int) error {
	n := int64(size)
	tolls := [6]toll{
		{&c.messages, quota.ClientMessageRate, 1}, {&c.bytes, quota.ClientByteRate, n},
		{&c.tenant.shared.messages, quota.OrgMessageRate, 1}, {&c.tenant.shared.bytes, quota.OrgByteRate, n},
	}
	all := tolls[:4]
	if c.group != nil {
		tolls[4] = toll{&c.group.messages, quota.TypeMessageRate, 1}
		tolls[5] = toll{&c.group.bytes, quota.TypeByteRate, n}
		all = tolls[:]
	}
	wait, by, err := take(limits, all, c.now(), c.extraBurst())
	if err == nil && c.b.cfg.Shared {
		c.b.spend(c.id.Owner, c.tenant, c.group, limits, size)
	}
	if err != nil || wait == 0 {
		return err
	}
	c.noteLimit(by, limits.Get(by), quota.Delayed, 1)
	return c.pause(wait)
}

// slow takes n requests that are no messages, of size bytes together, off what
// the connection may send, and waits until it may.
func (c *conn) slow(n, size int) error {
	limits, now := c.limits.Load(), c.now()
	wait, _ := c.messages.Take(int64(n), limits.Get(quota.ClientMessageRate), now, time.Hour)
	forBytes, _ := c.bytes.Take(int64(size), limits.Get(quota.ClientByteRate), now, time.Hour)
	by := quota.ClientMessageRate
	if forBytes > wait {
		wait, by = forBytes, quota.ClientByteRate
	}
	wait -= c.extraBurst()
	if wait <= 0 {
		return nil
	}
	c.noteLimit(by, limits.Get(by), quota.Delayed, 1)
	return c.pause(min(wait, maxPause))
}

// pause reads nothing from the client for a while.
func (c *conn) pause(d time.Duration) error {
	c.block()
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-c.ctx.Done():
		return errEnded
	}
}

// chargePost is charge for a message over HTTP, which slowPost has counted.
func (b *Broker) chargePost(r *http.Request, grant *auth.Grant, t *tenant, g *group, limits *quota.Limits, size int) error {
	t.carried.Add(int64(size))
	t.stats.posted.Add(1)
	t.past.in.Add(1)
	t.past.bytes.Add(int64(size))
	tolls := []toll{{&peerOf(r).posters.of(grant.Principal()).bytes, quota.ClientByteRate, int64(size)},
		{&t.shared.messages, quota.OrgMessageRate, 1}, {&t.shared.bytes, quota.OrgByteRate, int64(size)}}
	if g != nil {
		tolls = append(tolls, toll{&g.messages, quota.TypeMessageRate, 1}, toll{&g.bytes, quota.TypeByteRate, int64(size)})
	}
	delay, by, err := take(limits, tolls, quota.Now(), 0)
	if err == nil && b.cfg.Shared {
		b.spend(grant.Principal(), t, g, limits, size)
	}
	if err != nil || delay == 0 {
		return err
	}
	b.notePost(grant, by, limits.Get(by), quota.Delayed)
	return pausePost(r, delay)
}

// slowPost is slow for a message over HTTP, whether it is allowed or not.
func (b *Broker) slowPost(r *http.Request, grant *auth.Grant, limits *quota.Limits) error {
	rate := limits.Get(quota.ClientMessageRate)
	delay, _ := peerOf(r).posters.of(grant.Principal()).messages.Take(1, rate, quota.Now(), time.Hour)
	if delay == 0 {
		return nil
	}
	b.notePost(grant, quota.ClientMessageRate, rate, quota.Delayed)
	return pausePost(r, min(delay, maxPause))
}

func pausePost(r *http.Request, d time.Duration) error {
	if !sleep.For(r.Context(), d) {
		return r.Context().Err()
	}
	return nil
}

// notePost is noteLimit for a message over HTTP.
func (b *Broker) notePost(grant *auth.Grant, l quota.Limit, value int64, o quota.Outcome) {
	p := grant.Principal()
	b.cfg.LimitLog.Add(quota.Event{Org: string(p.Org), Principal: p.String(), Limit: l, Value: value, Outcome: o})
}

// noteLimit lets the owner of the client see that it reached a limit.
func (c *conn) noteLimit(l quota.Limit, value int64, o quota.Outcome, n int64) {
	e := quota.Event{
		Org: string(c.id.Owner.Org), Principal: c.id.Owner.String(), Client: c.client(),
		Limit: l, Value: value, Outcome: o, Count: n,
	}
	c.b.cfg.LimitLog.Add(e)
	c.showLimit(e)
}

// client returns the client's part of the name of its session.
func (c *conn) client() string {
	name, _, _ := strings.Cut(c.id.Client, "\x00")
	return name
}

// ownLimit returns the limit that err says a client has reached. The limits of queues are
// reached by their sessions, so the engine notes those.
func ownLimit(err error) (l quota.Limit, value int64, reached bool) {
	l, value, reached = quota.ExceededBy(err)
	ofQueues := errors.Is(err, engine.ErrQueueFull) || l == quota.OrgQueue || l == quota.OrgQueueBytes
	return l, value, reached && !ofQueues
}

// noteRefusal is noteLimit if err says that the client reached a limit of its own. It also notes
// that a full disk has refused the action.
func (c *conn) noteRefusal(action string, err error) {
	if errors.Is(err, engine.ErrDiskFull) && c.tenant != nil {
		c.b.noteDiskFull(c.id.Owner, c.client(), action)
	}
	if l, value, ok := ownLimit(err); ok && c.tenant != nil {
		c.noteLimit(l, value, quota.Refused, 1)
	}
}

// droppedLocked counts a QoS 0 message for which there is no room, and reports whether it is the
// first within this second. out.mu is held.
func (c *conn) droppedLocked() (first bool) {
	o := &c.out
	c.b.metrics.dropSlow.Add(1)
	o.dropped++
	o.droppedTotal++
	now := time.Now().Unix()
	if now == o.dropNoted {
		return false
	}
	o.dropNoted = now
	c.noteDropsLocked()
	return true
}

// noteDrops lets the owner see what was dropped and not shown yet.
func (c *conn) noteDrops() {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.noteDropsLocked()
}

func (c *conn) noteDropsLocked() {
	if c.out.dropped > 0 {
		c.noteLimit(quota.ClientOutbound, int64(c.maxOutbound()), quota.Dropped, c.out.dropped)
		c.out.dropped = 0
	}
}
