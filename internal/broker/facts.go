package broker

import (
	"iter"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Connect is a client that has connected, or is about to end another connection
// of its session.
type Connect struct {
	Who       auth.Principal
	Client    string
	Address   string
	Protocol  mqtt.Version
	WebSocket bool
	Since     time.Time // when it was let in; zero: it is not yet
	Takeover  bool
	// Continued says that the connection is not new: a cluster's previous control has been told of it.
	Continued bool `cbor:",omitempty"`
	// KeepAlive is the interval in force, once it is let in; 0: none.
	KeepAlive time.Duration `cbor:",omitempty"`

	Credential  string // as auth.Ref has it; "": it is not known yet
	Certificate string // the common name of the one that was presented; "": none
}

// A Disconnect is the end of a client's connection, or a CONNECT that was refused.
type Disconnect struct {
	Connect
	By            Party
	Code          mqtt.ReasonCode
	Reason        string  // may be shown to the client
	Err           error   // the cause, which its organisation may know; nil: there is none
	Read, Written Carried // from the client, and to it
}

// Carried is what has come or gone on one connection.
type Carried struct{ Messages, Bytes uint64 }

// A Party is one of those who can end a connection.
type Party string

// The parties.
const (
	ByClient  Party = "client"
	ByServer  Party = "server"
	ByNetwork Party = "network" // the client was not heard any more
)

// by returns who it was.
func (e ending) by() Party {
	switch {
	case e.quiet && e.err == nil:
		return ByClient
	case e.quiet, e.code == mqtt.KeepAliveTimeout:
		return ByNetwork
	}
	return ByServer
}

// tellConnected tells of a Connect. Who is told must not wait.
func (c *conn) tellConnected(takeover bool) {
	if c.b.cfg.Connected != nil {
		c.b.cfg.Connected(c.fact(takeover))
	}
}

// A load is how many messages a client has sent, and in the lower bits their bytes:
// one addition counts both. There is room for a million messages and 4 GiB a second,
// for as long as somebody looks once a minute.
type load uint64

const loadBytes = 38 // bits

func loadOf(size int) load { return 1<<loadBytes | load(size) }

func (l load) messages() int64 { return int64(l >> loadBytes) }
func (l load) bytes() int64    { return int64(l & (1<<loadBytes - 1)) }

func (c *conn) fact(takeover bool) Connect {
	f := Connect{Who: c.id.Owner, Client: c.client(), Address: c.peer.remote.Addr().Unmap().String(), Protocol: c.version,
		WebSocket: c.transport() == "websocket", Takeover: takeover, Certificate: c.peer.subject}
	if g := c.grant.Load(); g != nil {
		f.Credential = g.Ref().Proofs()
	}
	if c.since != 0 {
		f.Since = time.Unix(0, c.since)
		f.KeepAlive = c.keepAlive
	}
	return f
}

// tellDisconnected tells of a Disconnect. Who is told must not wait.
func (c *conn) tellDisconnected(e ending) {
	if c.b.cfg.Disconnected == nil {
		return
	}
	c.out.mu.Lock()
	written := c.out.messages
	c.out.mu.Unlock()
	c.turn.Lock() // see Retell
	defer c.turn.Unlock()
	c.b.cfg.Disconnected(Disconnect{Connect: c.fact(false), By: e.by(), Code: e.code, Reason: e.msg, Err: e.err,
		Read: Carried{c.published.Load(), c.received.Load()}, Written: Carried{written, c.written.Load()}})
}

// tellFailed tells of a CONNECT that is refused. Who is told must not wait.
func (c *conn) tellFailed(err error, code mqtt.ReasonCode) {
	if c.b.cfg.Failed == nil || c.name == "" {
		return
	}
	f := c.fact(false)
	f.Client = c.name
	c.b.cfg.Failed(Disconnect{Connect: f, By: ByServer, Code: code, Reason: errs.Message(err), Err: err, Read: Carried{Bytes: c.received.Load()}})
}

// tellAnswered tells of a CONNECT that was answered. Who is told must not wait.
func (c *conn) tellAnswered(began time.Time, code mqtt.ReasonCode) {
	if c.b.cfg.Answered != nil {
		c.b.cfg.Answered(Disconnect{Connect: c.fact(false), Code: code}, began)
	}
}

// uncounted returns how many bytes c has sent and received since it was called last.
func (c *conn) uncounted() int64 {
	all := c.received.Load() + c.written.Load()
	return int64(all - c.counted.Swap(all))
}

// Carried returns how many bytes the clients of each organisation have sent and
// received since it was called last. It is for one caller, and holds up others as
// Traffic does.
func (b *Broker) Carried() iter.Seq2[auth.OrgID, int64] {
	all := b.allTenants()
	return func(yield func(auth.OrgID, int64) bool) {
		for _, t := range all {
			n := t.carried.Swap(0)
			for _, c := range b.ofType(t, "") {
				n += c.uncounted()
			}
			if !yield(t.org, n) {
				return
			}
		}
	}
}

func (b *Broker) allTenants() []*tenant {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := make([]*tenant, 0, len(b.tenants))
	for _, t := range b.tenants {
		all = append(all, t)
	}
	return all
}

// Traffic returns the devices and gateways that are connected, each with how many
// messages it has sent since Traffic was called last. It is for one caller, who calls
// it once a minute, and holds up others for the length of one organisation's list at
// most. What Usage and UsageOf tell of rates comes from it.
func (b *Broker) Traffic() iter.Seq2[auth.Principal, int64] {
	all := b.allTenants()
	return func(yield func(auth.Principal, int64) bool) {
		for _, t := range all {
			for who, n := range b.look(t) {
				if !yield(who, n) {
					return
				}
			}
		}
	}
}

// look is Traffic for one organisation.
func (b *Broker) look(t *tenant) map[auth.Principal]int64 {
	conns := b.ofType(t, "")
	sent := map[auth.Principal]int64{}
	var all pace
	groups := map[*group]pace{}
	for _, c := range conns {
		l := load(c.sent.Swap(0))
		t.past.in.Add(l.messages())
		c.before.Store(uint64(l))
		c.sampleTraffic()
		all = all.plus(l)
		if c.group != nil {
			groups[c.group] = groups[c.group].plus(l)
		}
		if k := c.id.Owner.Kind; k == auth.Device || k == auth.Gateway {
			sent[c.id.Owner] += l.messages()
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	t.looked, t.lately = time.Now().UnixNano(), all
	for _, g := range t.groups {
		g.lately = groups[g]
	}
	return sent
}
