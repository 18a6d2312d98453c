package broker

import (
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// An Observer sees what passes on the connections of one organisation that it picks.
// Its functions are called in the midst of things, with locks held: they must not
// wait, call the broker, or keep a packet.
type Observer struct {
	Org auth.OrgID
	// Picks reports whether to look at a connection.
	Picks func(Connect) bool
	// Claims reports whether a CONNECT that is refused concerns the organisation,
	// though nobody knows who it is from. answer is what its sender is told.
	Claims  func(c Connect, answer string) bool
	Passed  func(Passed)
	Decided func(Decided)
}

// A Passed is a packet that has come from a client, or goes to it. AUTH packets from
// before it is known who the client is are not shown.
type Passed struct {
	Connection uint64 // a number that tells connections apart
	Connect
	Sent   bool // to the client
	Type   mqtt.Type
	Packet mqtt.Packet // nil: it cannot be read
	Size   int
	Topic  string // of a PUBLISH, whatever alias stands for it
	Inside string // what the organisation calls that topic
	Secret bool   // the payload is a question to KeepMQ itself, and may hold a secret
}

// A Decided is something that was decided about a client, and why.
type Decided struct {
	Connection uint64
	Connect
	On      Step
	Refused bool
	Topic   string    // as the client names it; a filter if it subscribes
	Inside  string    // as the organisation names it
	Rule    auth.Rule // that decided; the zero Rule: it was none
	Code    mqtt.ReasonCode
	By      Party  // of an end: who ended the connection
	Reason  string // in words; may be empty if Rule says it
}

// A Step is what is decided about.
type Step string

// The steps.
const (
	OnConnect   Step = "connect"
	OnPublish   Step = "publish"
	OnSubscribe Step = "subscribe"
	OnDeliver   Step = "deliver"
	OnLimit     Step = "limit"
	OnEnd       Step = "end"
)

// A watched is who looks at a connection.
type watched struct {
	by     []*Observer
	number uint64
	who    Connect
}

// Observe has o see what passes from now on, until stop is called. Connections that
// nobody observes cost one look at a pointer for each packet.
func (b *Broker) Observe(o *Observer) (stop func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.observers = append(slices.Clip(b.observers), o)
	b.observed.Add(1)
	b.lookAtAll(o.Org)
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		i := slices.Index(b.observers, o)
		if i < 0 {
			return
		}
		b.observers = slices.Concat(b.observers[:i], b.observers[i+1:])
		b.observed.Add(-1)
		b.lookAtAll(o.Org)
	}
}

// lookAtAll finds out anew who looks at each connection of an organisation. b.mu is held.
func (b *Broker) lookAtAll(org auth.OrgID) {
	if t := b.tenants[org]; t != nil {
		for c := range t.conns {
			c.lookedAt()
		}
	}
}

// lookedAt finds out who looks at c, of which it is known whose it is. b.mu is held.
func (c *conn) lookedAt() {
	old := c.watch.Load()
	if old == nil && len(c.b.observers) == 0 {
		return
	}
	now := watched{who: c.fact(false)}
	for _, o := range c.b.observers {
		if o.Org == now.who.Who.Org && o.Picks(now.who) {
			now.by = append(now.by, o)
		}
	}
	c.nowWatched(old, now)
}

func (c *conn) nowWatched(old *watched, now watched) {
	switch {
	case len(now.by) == 0:
		c.watch.Store(nil)
		return
	case old != nil:
		now.number = old.number
	default:
		now.number = c.b.watchedSoFar.Add(1)
	}
	c.watch.Store(&now)
}

// introduce shows a CONNECT to whom it concerns, now that it is known whose it is.
func (c *conn) introduce(p *mqtt.Connect) {
	if c.b.observed.Load() == 0 {
		return
	}
	c.b.mu.Lock()
	c.lookedAt()
	c.b.mu.Unlock()
	c.showConnect(p)
}

// introduceStranger shows a CONNECT that is refused to whom it concerns by what it
// says, unless that has been done. p is nil if it cannot be read.
func (c *conn) introduceStranger(p *mqtt.Connect, answer string) {
	if c.b.observed.Load() == 0 || c.watch.Load() != nil || c.tenant != nil {
		return
	}
	c.b.mu.Lock()
	all := c.b.observers
	c.b.mu.Unlock()
	now := watched{who: c.fact(false)}
	now.who.Client = c.name
	for _, o := range all {
		if o.Claims(now.who, answer) {
			now.by = append(now.by, o)
		}
	}
	c.nowWatched(nil, now)
	c.showConnect(p)
}

func (c *conn) showConnect(p *mqtt.Connect) {
	if w := c.watch.Load(); w != nil && p != nil {
		w.passed(Passed{Type: mqtt.CONNECT, Packet: p, Size: len(p.Append(nil, p.Version))})
	}
}

func (w *watched) passed(p Passed) {
	p.Connection, p.Connect = w.number, w.who
	for _, o := range w.by {
		o.Passed(p)
	}
}

func (w *watched) decided(d Decided) {
	d.Connection, d.Connect = w.number, w.who
	for _, o := range w.by {
		o.Decided(d)
	}
}

// showReceived shows a packet of the client. It is called by the reader only.
func (c *conn) showReceived(w *watched, h mqtt.Header, body []byte) {
	p := Passed{Type: h.Type, Size: h.Size()}
	p.Packet, _ = mqtt.Decode(h, body, c.version) // if it cannot be read, the end of the connection says why
	if m, ok := p.Packet.(*mqtt.Publish); ok {
		p.Topic = string(m.Topic)
		if p.Topic == "" {
			p.Topic = c.aliases[m.TopicAlias]
		}
		n, err := topic.ParseName(p.Topic)
		if err == nil {
			n, err = c.grant.Load().Resolve(n)
		}
		if err == nil {
			p.Inside = n.String()
			p.Secret = c.grant.Load().Asks(n) != topic.Name{}
		}
	}
	w.passed(p)
}

// showSentLocked shows what was appended for the client, if somebody looks. out.mu is held.
func (c *conn) showSentLocked(from int) {
	if w := c.watch.Load(); w != nil {
		c.showPacketLocked(w, c.out.buf[from:])
	}
}

func (c *conn) showPacketLocked(w *watched, packet []byte) {
	h, body, _, err := mqtt.Frame(packet, mqtt.MaxPacketSize)
	if err != nil || h.Type == 0 || body == nil && h.Length > 0 {
		return // nothing was appended
	}
	p := Passed{Sent: true, Type: h.Type, Size: h.Size()}
	p.Packet, _ = mqtt.Decode(h, body, c.version)
	if m, ok := p.Packet.(*mqtt.Publish); ok {
		if p.Topic = string(m.Topic); p.Topic == "" {
			for name, alias := range c.out.topics {
				if alias == m.TopicAlias {
					p.Topic = name
				}
			}
		}
		if n, err := topic.ParseName(p.Topic); err == nil {
			if n, err = c.grant.Load().Resolve(n); err == nil {
				p.Inside = n.String()
			}
		}
	}
	w.passed(p)
}

// showPublish shows whether a message was taken, and by which rule.
func (c *conn) showPublish(name []byte, err error) {
	if w := c.watch.Load(); w != nil {
		d := Decided{On: OnPublish, Topic: string(name)}
		grant := c.grant.Load()
		if n, bad := topic.ParseName(d.Topic); bad == nil {
			if n, bad = grant.Resolve(n); bad == nil {
				d.Inside, d.Rule = n.String(), grant.Decide(auth.Publish, n).Rule
			}
		}
		w.decided(d.because(err, publishCode))
	}
}

// showSubscribe shows whether a subscription was made, and by which rule.
func (c *conn) showSubscribe(filter string, err error) {
	if w := c.watch.Load(); w != nil {
		d := Decided{On: OnSubscribe, Topic: filter}
		grant := c.grant.Load()
		if f, _, bad := clientFilter(grant, filter); bad == nil {
			d.Inside, d.Rule = f.String(), grant.DecideFilter(f).Rule
		}
		w.decided(d.because(err, subscribeCode))
	}
}

// showWithheld shows why the client does not get a message.
func (c *conn) showWithheld(grant *auth.Grant, n topic.Name, why string) {
	if w := c.watch.Load(); w != nil {
		w.decided(Decided{On: OnDeliver, Refused: true, Topic: grant.Present(n), Inside: n.String(), Rule: grant.Decide(auth.Receive, n).Rule, Reason: why})
	}
}

// showLimit shows that the client has reached a limit.
func (c *conn) showLimit(e quota.Event) {
	if w := c.watch.Load(); w != nil {
		w.decided(Decided{On: OnLimit, Refused: e.Outcome != quota.Delayed, Reason: errs.Message(quota.Exceeded(e.Limit, e.Value)) + ": " + e.Outcome.String()})
	}
}

// show shows a decision for which there is no function of its own.
func (c *conn) show(d Decided) {
	if w := c.watch.Load(); w != nil {
		w.decided(d)
	}
}

// showEnd shows why the connection ends.
func (c *conn) showEnd(e ending) {
	if w := c.watch.Load(); w != nil {
		w.decided(Decided{On: OnEnd, Refused: e.code.IsError(), Code: e.code, By: e.by(), Reason: e.words()})
	}
}

// words says why a connection ends, for the owner of the client.
func (e ending) words() string {
	switch {
	case e.msg != "":
		return e.msg
	case e.clean:
		return "the client sent DISCONNECT"
	case e.quiet && e.err == nil:
		return "the client disconnected, and asked for its will to be published"
	case errors.Is(e.err, io.EOF), errors.Is(e.err, io.ErrUnexpectedEOF):
		return "the client closed the connection without a DISCONNECT"
	case e.quiet:
		return "the connection broke, or the client stopped reading"
	case errors.Is(e.err, engine.ErrDropped):
		return "the client does not exist any more"
	}
	return e.code.String()
}

// showLetIn shows as whom the client is let in, and to what.
func (c *conn) showLetIn(present bool) {
	w := c.watch.Load()
	if w == nil {
		return
	}
	grant := c.grant.Load()
	s := "accepted as " + grant.Principal().String()
	if with, _, _ := strings.Cut(grant.Ref().Credential, ","); with != "" {
		s += " with " + with
	}
	if present {
		s += "; its session is resumed"
	} else {
		s += "; its session is new"
	}
	w.decided(Decided{On: OnConnect, Reason: s})
}

// because returns d with the reason of a refusal; nil is none.
func (d Decided) because(err error, code func(error) mqtt.ReasonCode) Decided {
	if err != nil {
		d.Refused, d.Code, d.Reason = true, code(err), reasonOf(err)
	}
	return d
}

// reasonOf returns what may be told of an error.
func reasonOf(err error) string {
	if pe := new(mqtt.Error); errors.As(err, &pe) {
		return pe.Msg
	}
	if msg := errs.Message(err); msg != "" {
		return msg
	}
	return "the server could not do this; its log says why"
}
