package bridge

import (
	"context"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/internal/mqtt/replay"
)

// A flagRestorer is for a broker that sets the retain flag only in answer to a SUBSCRIBE, as plain MQTT 3.1.1
// specifies. It treats every message on a topic that is known to be retained there as a change of the retained message.
type flagRestorer struct {
	retained map[uint64]bool // by local topic
}

// newFlagRestorer begins with the messages that the bridge has brought before, since its backlog precedes the replay.
func (r *run) newFlagRestorer(ctx context.Context, in plan) (*flagRestorer, error) {
	f := &flagRestorer{retained: map[uint64]bool{}}
	for _, route := range in.routes {
		filter, err := route.target()
		if err != nil {
			return nil, err
		}
		for m, err := range r.cfg.Retained(ctx, r.b.Org, filter) {
			if err != nil {
				return nil, errUnreadable(err)
			}
			if m.From == r.b.Principal() && len(f.retained) < maxTracked {
				f.retained[topicDigest(m.Topic.String())] = true
			}
		}
	}
	return f, nil
}

// restore sets the retain flag of m if its topic is retained, and remembers the topic if m has the flag. f may be nil.
func (f *flagRestorer) restore(m *client.Message) {
	if f == nil {
		return
	}
	key := topicDigest(m.Topic)
	m.Retain = m.Retain || f.retained[key]
	if m.Retain && len(f.retained) < maxTracked {
		f.retained[key] = true
	}
}

// An expectedBurst is a replay of retained messages that a SUBSCRIBE has asked for.
type expectedBurst struct {
	roundTrip time.Duration
	until     time.Time // if nothing has come by then, the sender has no retained messages
}

// burstDelay is how long a broker may take to begin a replay, besides two round trips.
const burstDelay = 2 * time.Second

// expectBurst arranges for the next message to tell the receiver that a replay begins.
func (f *flow) expectBurst(roundTrip time.Duration) {
	f.burst.Store(&expectedBurst{roundTrip: roundTrip, until: time.Now().Add(burstDelay + 2*roundTrip)})
}

// announceBurst marks m if it is the first message since expectBurst.
func (f *flow) announceBurst(m *client.Message) {
	b := f.burst.Swap(nil)
	if b == nil || time.Now().After(b.until) {
		return
	}
	if !markReplay(m, f.to, strconv.FormatInt(b.roundTrip.Milliseconds(), 10)) {
		f.burst.Store(b)
	}
}

// markReplay adds replay.Property to m, and reports whether the receiver understands it and has room for it.
func markReplay(m *client.Message, to *client.Client, value string) bool {
	const headroom = 64 // bytes of the property and the packet's header
	server := to.Server()
	_, understood := server.Properties.User(replay.Property)
	if !understood || int64(len(m.Topic)+len(m.Carried)+len(m.Payload)+headroom) > int64(server.MaximumPacketSize) {
		return false
	}
	properties := m.Properties()
	properties.UserProperties = append(properties.UserProperties, mqtt.UserProperty{Key: replay.Property, Value: value})
	m.SetProperties(&properties)
	return true
}
