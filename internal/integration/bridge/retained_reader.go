package bridge

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

const (
	// quietTime without a retained message ends a read. MQTT does not mark the last one.
	quietTime = 500 * time.Millisecond
	// maxListedPacket is the largest message that a comparison sees, unless this server takes larger ones.
	maxListedPacket = 16 << 20
	// readerWindow is how many messages may wait for a retainedReader.
	readerWindow = 256
	// listAttempts is how often a list is read before it counts as cut short.
	listAttempts = 4
)

var errOneSession = errs.E(errs.Conflict,
	"it allows this user one session, and a comparison needs a second; in Mosquitto, turn off use_username_as_clientid")

// A retainedReader reads a broker's retained messages. It has a connection of its own, so that the
// bridge's subscriptions keep their QoS meanwhile.
type retainedReader struct{ conn *client.Client }

// openReader connects to the other broker under a new client id.
//
// A broker may replace that id by the bridge's own, as Mosquitto does with use_username_as_clientid. So
// the reader asks for no clean start, which would discard the messages that wait for the bridge.
func (r *run) openReader(ctx context.Context, maxPacket uint32) (retainedReader, error) {
	c, err := r.farConfig(ctx)
	if err != nil {
		return retainedReader{}, err
	}
	c.ClientID = "keepmq" + rand.Text()[:16]
	c.Relay, c.SessionExpiry = true, time.Hour
	c.Buffer, c.BufferBytes = readerWindow, bufferBytes
	c.MaxPacketSize = max(maxPacket, maxListedPacket)
	conn, err := client.Dial(ctx, c)
	if err != nil {
		return retainedReader{}, err
	}
	if conn.Server().SessionPresent {
		conn.Abort()
		return retainedReader{}, errOneSession
	}
	return retainedReader{conn}, nil
}

// close ends the connection and its session.
func (r retainedReader) close(ctx context.Context) {
	var goodbye mqtt.Disconnect
	goodbye.Properties.SessionExpiry = mqtt.Some[uint32](0)
	_ = r.conn.Disconnect(ctx, goodbye) // otherwise the session expires
}

// list calls each for the retained messages that match a filter, perhaps several times, and reports whether
// the list was complete.
//
// It subscribes with QoS 0, which bypasses Mosquitto's queue. Mosquitto still drops the rest of the list
// once the network falls max_queued_messages behind. To notice that, the same SUBSCRIBE asks once more for
// a topic that is known to exist: the list is whole if this sentinel arrives twice.
func (r retainedReader) list(ctx context.Context, filter string, each func(client.Message)) (whole bool, err error) {
	sentinel := ""
	for range listAttempts {
		subs := []mqtt.Subscription{{Filter: filter}}
		if sentinel != "" {
			subs = append(subs, mqtt.Subscription{Filter: sentinel})
		}
		first, sentinels := "", 0
		err := r.read(ctx, subs, func(m client.Message) bool {
			first = cmp.Or(first, m.Topic)
			if m.Topic == sentinel {
				sentinels++
			}
			each(m)
			return sentinels >= 2
		})
		if err != nil {
			return false, err
		}
		if first == "" || first == filter || sentinels >= 2 {
			return true, nil
		}
		sentinel = first
	}
	return false, nil
}

// fetch returns the retained messages of some topics. It asks again for those that the broker's queue had no
// room for, so a topic that is absent from the result has no message any more.
func (r retainedReader) fetch(ctx context.Context, topics []string) (map[string]client.Message, error) {
	found := map[string]client.Message{}
	for len(found) < len(topics) {
		var subs []mqtt.Subscription
		for _, name := range topics {
			if _, ok := found[name]; !ok {
				subs = append(subs, mqtt.Subscription{Filter: name, QoS: r.conn.Server().MaximumQoS})
			}
		}
		before, size := len(found), 0
		err := r.read(ctx, subs, func(m client.Message) bool {
			if size <= maxListedPacket && slices.Contains(topics, m.Topic) {
				found[m.Topic] = m
				size += len(m.Payload)
			}
			return len(found) == len(topics)
		})
		if err != nil || len(found) == before {
			return found, err
		}
		if size > maxListedPacket && len(topics) > 1 {
			return nil, errs.E(errs.Unavailable, "its retained messages have grown since they were listed; try again")
		}
	}
	return found, nil
}

// read subscribes, calls each for the retained messages until it returns true or they stop, and unsubscribes.
func (r retainedReader) read(ctx context.Context, subs []mqtt.Subscription, each func(client.Message) (done bool)) error {
	arrived, done := background.NewSignal(), background.NewSignal()
	subscribed, finish := context.WithCancel(ctx)
	result := make(chan error, 1)
	go func() {
		defer finish()
		result <- r.holdSubscriptions(ctx, subs, arrived, done)
	}()
	for ctx.Err() == nil {
		finished := subscribed.Err() != nil // then Receive hands out what is left, and does not wait
		m, err := r.conn.Receive(subscribed)
		if err != nil {
			if finished || r.conn.Err() != nil {
				break
			}
			continue
		}
		r.acknowledge(m)
		if !m.Retain {
			continue
		}
		arrived.Notify()
		if each(m) {
			done.Notify()
		}
	}
	return errors.Join(<-result, ctx.Err())
}

// holdSubscriptions subscribes until done, or until nothing has arrived for quietTime.
func (r retainedReader) holdSubscriptions(ctx context.Context, subs []mqtt.Subscription, arrived, done background.Signal) error {
	subscribing, cancel := context.WithTimeout(ctx, subscribeTime)
	defer cancel()
	if _, err := r.conn.Subscribe(subscribing, subs...); err != nil {
		return err
	}
	for waiting := true; waiting; {
		select {
		case <-done:
			waiting = false
		case <-time.After(quietTime):
			select {
			case <-arrived:
			default:
				waiting = false
			}
		}
	}
	var filters []string
	for _, s := range subs {
		filters = append(filters, s.Filter)
	}
	unsubscribing, cancel := context.WithTimeout(ctx, subscribeTime)
	defer cancel()
	_, err := r.conn.Unsubscribe(unsubscribing, filters...)
	return err
}

// acknowledge answers a packet. If that fails, so does the next Receive.
func (r retainedReader) acknowledge(m client.Message) {
	switch {
	case m.Released:
		_ = r.conn.Answer(mqtt.PUBCOMP, m.PacketID(), mqtt.Success)
	case m.QoS == 1:
		_ = r.conn.Answer(mqtt.PUBACK, m.PacketID(), mqtt.Success)
	case m.QoS == 2:
		_ = r.conn.Answer(mqtt.PUBREC, m.PacketID(), mqtt.Success)
	}
}
