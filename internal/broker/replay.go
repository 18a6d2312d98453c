package broker

import (
	"bytes"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/replay"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A bridge publishes all its retained messages again whenever it connects. They are delivered like any other, but
// marked as engine.Message.Replayed. A device that wakes up and reports an unchanged value behaves similarly, but
// its message is a real reading. So only a client that shows one of these signs is checked for replays:
//
//   - the bridge bit, or a will on a bridge's state topic;
//   - before it publishes on some topics, a subscription to them with No Local and Retain As Published, or an
//     UNSUBSCRIBE from them without a subscription. Mosquitto does this for topics with "both" and "out";
//   - replay.Property, with which KeepMQ's own bridges name their replays.
//
// Some builds of Mosquitto also queue their retained messages at each attempt to connect, so the backlog of a long outage has
// dozens of copies. A message in the backlog is therefore a reading only if it changes its topic's value. Mosquitto numbers messages
// when it queues them, so the backlog consists of the messages with identifiers below that of the first (UN)SUBSCRIBE.

// maxBridgedFilters bounds replays.filters.
const maxBridgedFilters = 1000

// replays is the state of a connection that may be a bridge. Except for burst, it belongs to the reader.
type replays struct {
	burst   atomic.Pointer[replay.Burst] // nil: there is none now
	named   bool                         // the client uses replay.Property
	all     bool                         // it is a bridge for all topics, and not only for filters
	filters []topic.Filter               // as the client names them

	firstID     uint16 // of the client's first SUBSCRIBE or UNSUBSCRIBE; 0: there was none
	backlogOver bool   // the identifiers are so far beyond firstID that they will wrap around
}

// noteRequest notes the identifier of a SUBSCRIBE or UNSUBSCRIBE. r may be nil.
func (r *replays) noteRequest(id uint16) {
	if r != nil && r.firstID == 0 {
		r.firstID = id
	}
}

// isBacklog reports whether a message was queued before the client connected.
func (r *replays) isBacklog(p *mqtt.Publish, burst *replay.Burst) bool {
	if r.named || p.QoS == 0 || r.backlogOver {
		return false
	}
	if r.firstID == 0 {
		return burst.InBacklog()
	}
	ahead := p.PacketID - r.firstID // modulo 65536
	r.backlogOver = ahead >= 1<<14 && ahead < 1<<15
	return ahead >= 1<<15
}

// watchReplays looks for the signs of a bridge in CONNECT.
func (c *conn) watchReplays(p *mqtt.Connect) {
	_, named := p.Properties.User(replay.Property)
	if !named && !p.Bridge && (p.Will == nil || !auth.IsBridgeState(p.Will.Topic)) {
		return
	}
	r := &replays{named: named, all: true}
	if !named {
		r.burst.Store(replay.Begin(time.Now(), 0))
	}
	c.replays.Store(r)
}

// noteBridged notes a filter that the client has used as a bridge does.
func (c *conn) noteBridged(text string) {
	r := c.replays.Load()
	if c.published.Load() > 1 { // Mosquitto publishes its state first
		return
	}
	if r != nil && (r.all || len(r.filters) >= maxBridgedFilters) {
		return
	}
	filter, err := topic.ParseFilter(text)
	if err != nil || len(text) > maxName {
		return
	}
	if r == nil {
		r = new(replays)
		r.burst.Store(replay.Begin(time.Unix(0, c.since), 0))
		r.heard()
		c.replays.Store(r)
	}
	r.filters = append(r.filters, filter)
}

// heard notes a packet of the client.
func (r *replays) heard() {
	if b := r.burst.Load(); b != nil && !b.Heard(time.Now()) {
		r.burst.Store(nil)
	}
}

// answered notes that the server is done with a packet of the client. r may be nil.
func (r *replays) answered() {
	if r == nil {
		return
	}
	if b := r.burst.Load(); b != nil {
		b.Answered(time.Now())
	}
}

// takeProperty removes replay.Property from a message, and reports whether it names that message as a replay.
func (r *replays) takeProperty(m *engine.Message) bool {
	if !r.named || !bytes.Contains(m.Properties, []byte(replay.Property)) {
		return false
	}
	properties := m.Properties.Properties()
	value, _ := properties.User(replay.Property)
	if ms, err := strconv.ParseUint(value, 10, 16); err == nil {
		r.burst.Store(replay.Begin(time.Now(), time.Duration(ms+1)*time.Millisecond))
	}
	properties.UserProperties = slices.DeleteFunc(properties.UserProperties, func(u mqtt.UserProperty) bool { return u.Key == replay.Property })
	m.Properties = properties.Carried()
	return value == replay.One
}

// covers reports whether the client is a bridge for a topic, as it names it.
func (r *replays) covers(text []byte) bool {
	if r.all {
		return true
	}
	name, err := topic.ParseName(string(text))
	return err == nil && slices.ContainsFunc(r.filters, func(f topic.Filter) bool { return f.Match(name) })
}

// markReplay sets Replayed on the message being processed if it is a replay. Any other message counts as a use of its
// topic, which also brings the topic's device online. For clients without replays, resolve reports that use.
func (c *conn) markReplay(p *mqtt.Publish) {
	r := c.replays.Load()
	if r == nil {
		return
	}
	m := &c.work.message
	named := r.takeProperty(m)
	burst := r.burst.Load()
	backlog := burst != nil && r.isBacklog(p, burst)
	if m.Retain && (named || burst != nil && r.covers(p.Topic)) {
		stored, same := c.isRetained(m)
		m.Replayed = same && (named || backlog || burst.IsReplay(m.Topic.String(), stored))
	}
	if !m.Replayed {
		c.tellPublished(m.Topic)
	}
}

// isRetained reports whether the topic of m retains the same payload, and since when. If that cannot be read, m counts as new.
func (c *conn) isRetained(m *engine.Message) (since time.Time, same bool) {
	filter, err := topic.ParseFilter(m.Topic.String())
	if err != nil {
		return time.Time{}, false
	}
	c.block()
	for stored, err := range c.b.cfg.Engine.Retained(c.ctx, m.Org, filter) {
		if err == nil && bytes.Equal(stored.Payload, m.Payload) {
			return time.UnixMilli(stored.Received), true
		}
	}
	return time.Time{}, false
}
