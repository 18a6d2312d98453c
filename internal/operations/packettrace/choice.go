package packettrace

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A Choice says what a trace shows: what every field that is not empty lets pass. One of
// the first four must be there.
type Choice struct {
	Client   string // a client identifier
	Who      string // as registry.ParseWho reads it: "device:TYPE:ID"
	Address  string // an address, or a network such as 10.0.0.0/8
	Topic    string // a topic filter, as the client or as the organisation names topics
	Minutes  int    // how long; 1 to MaxMinutes
	Payloads bool   // of messages are kept, for those who may see them
}

// A Watch is what the broker is asked to look at.
type Watch struct {
	// Choice is what Picks was made from. Another process passes it to Picker.
	Choice []byte
	Org    auth.OrgID
	// Picks reports whether to look at a connection. Like Saw it must not be waited for.
	Picks func(who auth.Principal, client, address string) bool
	// Claims is Picks for a CONNECT of which nobody knows who it is from, and whose
	// sender is answered that.
	Claims func(client, address, answer string) bool
	Saw    func(*Sight)
}

// chosen is a Choice that was read.
type chosen struct {
	encoded  []byte
	client   string
	who      auth.Principal // without the organisation; zero: anybody
	network  netip.Prefix   // zero: from anywhere
	topic    topic.Filter   // zero: about anything
	payloads bool
	acked    *acked // with a topic: what is answered later
}

func (c Choice) parse(org auth.OrgID) (*chosen, error) {
	x := &chosen{client: c.Client, payloads: c.Payloads}
	var err error
	switch {
	case c.Client == "" && c.Who == "" && c.Address == "" && c.Topic == "":
		return nil, errs.E(errs.Invalid, "choose what to trace: a client identifier, who it is, an address or a topic")
	case c.Minutes < 1 || c.Minutes > MaxMinutes:
		return nil, wrong("minutes", "must be 1 to %d", MaxMinutes)
	case len(c.Client) > 512:
		return nil, wrong("client", "must have 512 bytes at most")
	}
	if c.Who != "" {
		if x.who, err = records.ParseWhoIn(org, c.Who); err != nil {
			return nil, err
		}
		x.who.Org = org
	}
	if c.Address != "" {
		if x.network, err = parseNetwork(c.Address); err != nil {
			return nil, wrong("address", "%q is neither an address nor a network such as 10.0.0.0/8", topic.Clip(c.Address))
		}
	}
	if c.Topic != "" {
		if x.topic, err = topic.ParseFilter(c.Topic); err != nil {
			return nil, wrong("topic", "%s", errs.Message(err))
		}
		x.acked = newAcked()
	}
	x.encoded, err = json.Marshal(c)
	return x, err
}

func parseNetwork(s string) (netip.Prefix, error) {
	if strings.Contains(s, "/") {
		p, err := netip.ParsePrefix(s)
		return p.Masked(), err
	}
	a, err := netip.ParseAddr(s)
	if err != nil {
		return netip.Prefix{}, err
	}
	return a.Unmap().Prefix(a.Unmap().BitLen())
}

// Picker rebuilds Watch.Picks from Watch.Choice.
func Picker(org auth.OrgID, choice []byte) (func(who auth.Principal, client, address string) bool, error) {
	var c Choice
	if err := json.Unmarshal(choice, &c); err != nil {
		return nil, err
	}
	x, err := c.parse(org)
	if err != nil {
		return nil, err
	}
	return x.picks, nil
}

// picks is Watch.Picks.
func (x *chosen) picks(who auth.Principal, client, address string) bool {
	if x.who != (auth.Principal{}) && (who.ID != x.who.ID || who.Kind != x.who.Kind && !(who.Kind == auth.Gateway && x.who.Kind == auth.Device)) {
		return false
	}
	return x.fits(client, address)
}

// fits reports whether a client identifier and an address are among the chosen.
func (x *chosen) fits(client, address string) bool {
	if x.client != "" && x.client != client {
		return false
	}
	if !x.network.IsValid() {
		return true
	}
	a, err := netip.ParseAddr(address)
	return err == nil && x.network.Contains(a.Unmap())
}

// claims returns Watch.Claims. A refused CONNECT concerns the organisation if its
// refusal was noted there, or if the client identifier names it.
func (s *Service) claims(org auth.OrgID, x *chosen) func(client, address, answer string) bool {
	return func(client, address, answer string) bool {
		if !x.fits(client, address) {
			return false
		}
		var who auth.Principal
		if r, ok := s.RefusalLog.Find(string(org), refusalIn(answer)); ok {
			who = records.ParseLogged(r.Principal)
		} else {
			c, err := profile.ParseClientID(client)
			if err != nil || c.Org != org {
				return false
			}
			who = auth.Principal{Org: org, Kind: c.Kind, ID: c.Type + ":" + c.ID}
		}
		return x.picks(who, client, address)
	}
}

// refusalIn returns the number of the refusal that an answer names, or "".
func refusalIn(answer string) string {
	_, rest, _ := strings.Cut(answer, "(refusal ")
	id, _, _ := strings.Cut(rest, ")")
	return id
}

// about reports whether a topic of a client, which is inside in its organisation, is
// among the chosen. Either may be a filter.
func (x *chosen) about(name, inside string) bool {
	for _, s := range []string{name, inside} {
		if f, err := topic.ParseFilter(s); err == nil && x.topic.Overlaps(f) {
			return true
		}
	}
	return false
}

// concerns reports whether something is about the chosen topic, if there is one.
func (x *chosen) concerns(s *Sight) bool {
	if x.topic.String() == "" {
		return true
	}
	about := s.Topic != "" && x.about(s.Topic, s.Inside)
	var id uint16
	switch p := s.Packet.(type) {
	case *mqtt.Publish:
		id = p.PacketID
	case *mqtt.Subscribe:
		id = p.PacketID
		about = slices.ContainsFunc(p.Subscriptions, func(f mqtt.Subscription) bool { return x.aboutShared(f.Filter) })
	case *mqtt.Unsubscribe:
		id = p.PacketID
		about = slices.ContainsFunc(p.Filters, x.aboutShared)
	case *mqtt.Ack:
		return x.acked.answers(s, p.PacketID, p.Type == mqtt.PUBACK || p.Type == mqtt.PUBCOMP || p.Code.IsError())
	case *mqtt.Suback:
		return x.acked.answers(s, p.PacketID, true)
	case *mqtt.Unsuback:
		return x.acked.answers(s, p.PacketID, true)
	}
	if about && id != 0 {
		x.acked.expect(exchange{s.Connection, !s.Sent, id})
	}
	return about
}

func (x *chosen) aboutShared(filter string) bool {
	_, f, _, err := topic.ParseShared(filter)
	return err == nil && x.about(f.String(), "")
}

// An exchange is what begins with a packet that has an identifier.
type exchange struct {
	connection uint64
	byClient   bool
	id         uint16
}

// maxExpected bounds the exchanges that are remembered.
const maxExpected = 10_000

// acked remembers which exchanges are about the chosen topic, for their later packets
// do not name it.
type acked struct {
	mu   sync.Mutex // guards open
	open map[exchange]bool
}

func newAcked() *acked { return &acked{open: map[exchange]bool{}} }

func (k *acked) expect(x exchange) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.open) < maxExpected {
		k.open[x] = true
	}
}

// answers reports whether a packet belongs to such an exchange. last says that it ends it.
func (k *acked) answers(s *Sight, id uint16, last bool) bool {
	x := exchange{s.Connection, s.Sent, id}
	if s.Type == mqtt.PUBREL { // the only one that whoever began sends
		x.byClient = !s.Sent
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	is := k.open[x]
	if last {
		delete(k.open, x)
	}
	return is
}
