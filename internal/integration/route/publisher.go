package route

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// idProperty is the user property by which a subscriber can recognise a duplicate.
const idProperty = "keepmq-id"

// topicKind has the batch sizes of a publisher.
var topicKind = destination.Kind{Name: "topic", BatchMessages: 500, BatchBytes: 1 << 20}

// A publisher is the destination of a route to a topic. It is opened again after an error, and remembers which messages
// of the failed batch it has published: one subscriber's full queue must not flood the others with duplicates.
type publisher struct {
	engine    engine.Engine
	org       auth.OrgID
	from      auth.Principal
	published map[string]bool // by message ID

	millisecond int64          // in which the last message was first received
	earlier     map[string]int // how many messages of that millisecond each topic has had
}

// timeOf returns the time that a message keeps. Messages with the same topic and millisecond get rising nanoseconds,
// or the history would mistake equal readings in them for duplicates.
func (p *publisher) timeOf(m *destination.Message) time.Time {
	if millisecond := m.Time.UnixMilli(); p.earlier == nil || millisecond != p.millisecond {
		p.millisecond = millisecond
		p.earlier = map[string]int{}
	}
	nanos := p.earlier[m.Topic]
	p.earlier[m.Topic]++
	return time.UnixMilli(p.millisecond).Add(time.Duration(nanos)).UTC()
}

// isPlausible reports whether a message can have been first received at a time. The producer of a Kafka record may have stated any, or none.
func isPlausible(received time.Time) bool {
	age := time.Since(received)
	return age >= 0 && age <= reading.MaxBehind
}

func (p *publisher) Open(context.Context) (destination.Position, error) {
	return destination.Position{}, nil
}

func (p *publisher) Close() error { return nil }

func (p *publisher) Write(ctx context.Context, b destination.Batch) error {
	type result struct {
		id  string
		err error
	}
	results := make(chan result, len(b.Messages))
	var refused atomic.Bool
	started := 0
	for i := 0; i < len(b.Messages) && !refused.Load(); i++ {
		m := &b.Messages[i]
		received := p.timeOf(m)
		if p.published[m.ID] {
			continue
		}
		started++
		p.publish(ctx, m, received, b.Paced, func(err error) {
			if err != nil {
				refused.Store(true)
			}
			results <- result{m.ID, err}
		})
	}
	var failure error
	for range started {
		select {
		case r := <-results:
			p.published[r.id] = r.err == nil
			failure = errors.Join(failure, r.err)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	switch {
	case errors.Is(failure, engine.ErrQueueFull):
		return errs.Wrap(errs.Exhausted, failure, "the queue of a subscriber is full; keepmq queue list shows which")
	case failure != nil:
		return outage.Wrap(failure)
	}
	clear(p.published)
	return nil
}

func (p *publisher) publish(ctx context.Context, m *destination.Message, received time.Time, paced bool, done func(error)) {
	name, err := topic.ParseName(m.Topic)
	if err != nil {
		done(err)
		return
	}
	user := slices.DeleteFunc(slices.Clone(m.User), func(u mqtt.UserProperty) bool { return u.Key == idProperty || u.Key == mqtt.ReceivedProperty })
	user = append(user, mqtt.UserProperty{Key: idProperty, Value: m.ID})
	if isPlausible(m.Time) {
		user = append(user, mqtt.UserProperty{Key: mqtt.ReceivedProperty, Value: received.Format(time.RFC3339Nano)})
	}
	properties := mqtt.Properties{CorrelationData: m.CorrelationData, UserProperties: user}
	if m.ContentType != "" {
		properties.ContentType = mqtt.Some(m.ContentType)
	}
	if m.ResponseTopic != "" {
		properties.ResponseTopic = mqtt.Some(m.ResponseTopic)
	}
	p.engine.Publish(ctx, &engine.Message{
		Org: p.org, Topic: name, Payload: m.Payload, Properties: properties.Carried(), QoS: min(m.QoS, 1), From: p.from, Expires: m.Expires,
		Paced: paced,
	}, done)
}

// checkProperties refuses properties that MQTT cannot carry. Those of a Kafka record may be too long.
func checkProperties(p destination.Properties) error {
	const framing = 5 // bytes of a user property besides its texts
	size := len(p.CorrelationData) + len(p.ContentType) + len(p.ResponseTopic)
	for _, u := range p.User {
		size += len(u.Key) + len(u.Value) + framing
	}
	if size > math.MaxUint16 {
		return errs.E(errs.Invalid, "the properties have more than %d bytes", math.MaxUint16)
	}
	if _, err := topic.ParseName(p.ResponseTopic); err != nil && p.ResponseTopic != "" {
		return errs.E(errs.Invalid, "the response topic is not a valid topic")
	}
	return nil
}
