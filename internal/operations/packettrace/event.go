package packettrace

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Sight is what the broker has seen: a packet if Type is not 0, or a decision.
type Sight struct {
	Connection      uint64         // a number that tells connections apart
	Who             auth.Principal // zero: nobody knows
	Client, Address string
	Topic, Inside   string // as the client names it, and as its organisation does

	Sent   bool // to the client
	Type   mqtt.Type
	Packet mqtt.Packet // nil: it cannot be read; valid until Watch.Saw returns
	Size   int
	Secret bool // the payload may hold a secret

	On      string // what was decided about: "connect", "publish", "subscribe", "deliver", "limit" or "end"
	Refused bool
	Rule    auth.Rule // that decided; the zero Rule: none
	Code    mqtt.ReasonCode
	By      string // who ended the connection
	Reason  string
}

// An Event is one line of a trace.
type Event struct {
	Number     int64 // from 1; what is missing in between was too much to be kept
	Time       time.Time
	Connection uint64
	Who        string // as kind:org:id; empty: nobody knows
	Client     string
	Address    string
	Kind       string // Received, Sent or Decided
	What       string // the type of the packet, or what was decided about
	Refused    bool
	Topic      string
	Inside     string // what the organisation calls it, if that is something else
	Size       int    // of the packet, in bytes
	Facts      []Fact
	Reason     string
	Rule       string   // that decided
	Payload    *Payload // nil: there is none
}

// The kinds of events.
const (
	Received = "received"
	Sent     = "sent"
	Decided  = "decided"
)

// A Fact is something that a packet says beside its topic and payload.
type Fact struct{ Name, Value string }

// A Payload is that of a message, as far as it may be seen.
type Payload struct {
	Size  int
	Shown bool   // if not, Bytes is empty
	Bytes []byte // the first MaxPayload of it
}

// The bounds of one event.
const (
	MaxPayload = 4 << 10
	maxText    = 500 // bytes of a text
	maxFacts   = 40
)

// event returns what x shows of s, if that is among the chosen.
func (x *chosen) event(s *Sight) (Event, bool) {
	if !x.concerns(s) {
		return Event{}, false
	}
	e := Event{Connection: s.Connection, Client: safetext.Ellipsis(s.Client, maxText), Address: s.Address, Kind: Received, What: s.Type.String(), Refused: s.Refused, Topic: safetext.Ellipsis(s.Topic, maxText), Size: s.Size}
	if s.Who != (auth.Principal{}) {
		e.Who = s.Who.String()
	}
	if s.Inside != s.Topic {
		e.Inside = safetext.Ellipsis(s.Inside, maxText)
	}
	if s.Type == 0 {
		e.decided(s)
		return e, true
	}
	if s.Sent {
		e.Kind = Sent
	}
	e.Refused = refuses(s.Packet)
	e.Facts, e.Payload = describe(s.Packet)
	if p := e.Payload; p != nil && x.payloads && !s.Secret {
		p.Shown, p.Bytes = true, bytes.Clone(p.Bytes)
	} else if p != nil {
		p.Bytes = nil
	}
	return e, true
}

// refuses reports whether a packet says that something was not done.
func refuses(packet mqtt.Packet) bool {
	switch p := packet.(type) {
	case *mqtt.Connack:
		return p.Code != 0
	case *mqtt.Ack:
		return p.Code.IsError()
	case *mqtt.Suback:
		return slices.ContainsFunc(p.Codes, mqtt.ReasonCode.IsError)
	case *mqtt.Disconnect:
		return p.Code.IsError()
	}
	return false
}

func (e *Event) decided(s *Sight) {
	e.Kind, e.What, e.Reason = Decided, s.On, safetext.Ellipsis(s.Reason, maxText)
	if s.Rule.Filter.String() != "" {
		e.Rule = s.Rule.Action.String() + " " + safetext.Ellipsis(s.Rule.Filter.String(), maxText)
		if s.Rule.Deny {
			e.Rule = "no " + e.Rule
		}
	}
	if s.Code != 0 {
		e.Facts = append(e.Facts, code(s.Code))
	}
	if s.By != "" {
		e.Facts = append(e.Facts, Fact{"by", s.By})
	}
}

// size returns how much memory e takes, about.
func (e *Event) size() int {
	n := 300 + len(e.Who) + len(e.Client) + len(e.Topic) + len(e.Inside) + len(e.Reason) + len(e.Rule)
	for _, f := range e.Facts {
		n += 32 + len(f.Value)
	}
	if e.Payload != nil {
		n += len(e.Payload.Bytes)
	}
	return n
}

func code(c mqtt.ReasonCode) Fact { return Fact{"reason code", "0x" + hex(byte(c)) + " " + c.String()} }

func hex(b byte) string { return strconv.FormatUint(uint64(b)|0x100, 16)[1:] }

// A sheet collects what a packet says. What is not there is left out.
type sheet []Fact

func (f *sheet) text(name, value string) {
	if len(*f) < maxFacts {
		*f = append(*f, Fact{name, safetext.Ellipsis(value, maxText)})
	}
}

func (f *sheet) number(name string, v uint64) { f.text(name, strconv.FormatUint(v, 10)) }

func (f *sheet) yes(name string, is bool) {
	if is {
		f.text(name, "yes")
	}
}

func (f *sheet) id(id uint16) {
	if id != 0 {
		f.number("packet identifier", uint64(id))
	}
}

func describe(packet mqtt.Packet) ([]Fact, *Payload) {
	var f sheet
	var payload *Payload
	switch p := packet.(type) {
	case nil:
		f.text("note", "it cannot be read")
	case *mqtt.Connect:
		payload = f.connect(p)
	case *mqtt.Publish:
		f.number("QoS", uint64(p.QoS))
		f.id(p.PacketID)
		f.yes("retain", p.Retain)
		f.yes("duplicate", p.Dup)
		q := p.Properties()
		f.properties(&q)
		payload = &Payload{Size: len(p.Payload), Bytes: p.Payload[:min(len(p.Payload), MaxPayload)]}
	case *mqtt.Ack:
		f.id(p.PacketID)
		f.answer([]mqtt.ReasonCode{p.Code}, p.ReasonString, p.UserProperties)
	case *mqtt.Subscribe:
		f.id(p.PacketID)
		for _, s := range p.Subscriptions {
			f.text("filter", s.Filter+" with QoS "+strconv.Itoa(int(s.QoS)))
		}
		f.users(p.UserProperties)
	case *mqtt.Unsubscribe:
		f.id(p.PacketID)
		for _, s := range p.Filters {
			f.text("filter", s)
		}
		f.users(p.UserProperties)
	default:
		f.answers(packet)
	}
	return f, payload
}

// answers describes packets that answer, or end something.
func (f *sheet) answers(packet mqtt.Packet) {
	switch p := packet.(type) {
	case *mqtt.Connack:
		if p.Code != 0 && !p.Code.IsError() { // before MQTT 5
			f.text("return code", mqtt.ReturnCode(p.Code).String())
		} else {
			*f = append(*f, code(p.Code))
		}
		f.yes("session present", p.SessionPresent)
		f.properties(&p.Properties)
	case *mqtt.Suback:
		f.id(p.PacketID)
		for _, c := range p.Codes {
			if c.IsError() {
				*f = append(*f, code(c))
			} else {
				f.number("granted QoS", uint64(c))
			}
		}
		f.answer(nil, p.ReasonString, p.UserProperties)
	case *mqtt.Unsuback:
		f.id(p.PacketID)
		f.answer(p.Codes, p.ReasonString, p.UserProperties)
	case *mqtt.Disconnect:
		f.answer([]mqtt.ReasonCode{p.Code}, mqtt.Opt[string]{}, nil)
		f.properties(&p.Properties)
	case *mqtt.Auth:
		f.answer([]mqtt.ReasonCode{p.Code}, mqtt.Opt[string]{}, nil)
		f.properties(&p.Properties)
	}
}

func (f *sheet) answer(codes []mqtt.ReasonCode, reason mqtt.Opt[string], users []mqtt.UserProperty) {
	for _, c := range codes {
		*f = append(*f, code(c))
	}
	f.properties(&mqtt.Properties{ReasonString: reason, UserProperties: users})
}

// connect describes a CONNECT. That there is a password is told, and not which.
func (f *sheet) connect(p *mqtt.Connect) (will *Payload) {
	f.text("version", p.Version.String())
	f.yes("clean start", p.CleanStart)
	f.text("keep alive", strconv.Itoa(int(p.KeepAlive))+" s")
	if name, ok := p.Username.Get(); ok {
		f.text("user name", name)
	}
	f.yes("password", p.Password != nil)
	f.properties(&p.Properties)
	if w := p.Will; w != nil {
		f.text("will on", w.Topic)
		f.number("will QoS", uint64(w.QoS))
		f.yes("will retain", w.Retain)
		q := w.Properties()
		f.properties(&q)
		will = &Payload{Size: len(w.Payload), Bytes: w.Payload[:min(len(w.Payload), MaxPayload)]}
	}
	return will
}

// properties describes what MQTT 5 adds. Authentication data is never told.
func (f *sheet) properties(q *mqtt.Properties) {
	for _, t := range []struct {
		name string
		v    mqtt.Opt[string]
	}{
		{"reason", q.ReasonString}, {"content type", q.ContentType}, {"response topic", q.ResponseTopic}, {"authentication method", q.AuthMethod},
		{"assigned client identifier", q.AssignedClientID}, {"response information", q.ResponseInfo}, {"server reference", q.ServerReference},
	} {
		if v, ok := t.v.Get(); ok {
			f.text(t.name, v)
		}
	}
	f.seconds("message expiry", q.MessageExpiry)
	f.seconds("will delay", q.WillDelay)
	f.seconds("session expiry", q.SessionExpiry)
	if v, ok := q.MaximumPacketSize.Get(); ok {
		f.number("maximum packet size", uint64(v))
	}
	for _, t := range []struct {
		name string
		v    mqtt.Opt[uint16]
	}{{"topic alias", q.TopicAlias}, {"receive maximum", q.ReceiveMaximum}, {"topic alias maximum", q.TopicAliasMaximum}, {"server keep alive", q.ServerKeepAlive}} {
		if v, ok := t.v.Get(); ok {
			f.number(t.name, uint64(v))
		}
	}
	for _, id := range q.SubscriptionIDs {
		f.number("subscription identifier", uint64(id))
	}
	f.yes("correlation data", q.CorrelationData != nil)
	f.yes("no retained messages", !q.RetainAvailable.Or(true))
	f.users(q.UserProperties)
}

func (f *sheet) seconds(name string, v mqtt.Opt[uint32]) {
	if s, ok := v.Get(); ok {
		f.text(name, strconv.FormatUint(uint64(s), 10)+" s")
	}
}

func (f *sheet) users(all []mqtt.UserProperty) {
	for _, u := range all {
		f.text("user property", u.Key+": "+u.Value)
	}
}
