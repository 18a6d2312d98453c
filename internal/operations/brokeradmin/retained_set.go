package brokeradmin

import (
	"context"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A NewRetained is a message to be retained.
type NewRetained struct {
	Topic      string
	Payload    []byte
	QoS        byte
	Properties mqtt.Properties
	Expires    time.Time // zero: never
}

// SetRetained publishes a retained message in a's name, as an MQTT client would. It returns once that is durable.
func (s *Service) SetRetained(ctx context.Context, a iam.Actor, org auth.OrgID, r NewRetained) error {
	grant, err := s.cfg.Access.TopicGrant(ctx, a, org)
	if err != nil {
		return err
	}
	if !grant.Retain() {
		return errs.E(errs.Denied, "in an iot-2 organisation, retained messages are the server's own and cannot be set")
	}
	name, err := topic.ParseName(r.Topic)
	if err != nil {
		return errs.E(errs.Invalid, "topic: %s", errs.Message(err))
	}
	if len(r.Payload) == 0 {
		return errs.E(errs.Invalid, "payload is empty; to remove a retained message, delete it")
	}
	if err := checkProperties(r); err != nil {
		return err
	}
	if err := grant.Allow(auth.Publish, name); err != nil {
		return err
	}
	if err := s.record(ctx, a, org, "retained.set", topic.Clip(r.Topic), map[string]any{"bytes": len(r.Payload)}); err != nil {
		return err
	}
	m := &engine.Message{Topic: name, Payload: r.Payload, Properties: r.Properties.Carried().WithoutReceived(), QoS: r.QoS, Expires: r.Expires}
	result := make(chan error, 1)
	s.publishRetained(ctx, grant, m, func(err error) { result <- err })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// checkProperties refuses properties that the broker would not accept from a client, and that no subscriber could read.
func checkProperties(r NewRetained) error {
	p := r.Properties
	size := len(p.ContentType.Or("")) + len(p.ResponseTopic.Or("")) + len(p.CorrelationData)
	for _, u := range p.UserProperties {
		size += len(u.Key) + len(u.Value)
	}
	if size > mqtt.MaxString {
		return errs.E(errs.Invalid, "the properties have %d bytes, and may have %d", size, mqtt.MaxString)
	}
	if _, err := mqtt.ParseCarried(p.Carried()); err != nil {
		return errs.E(errs.Invalid, "%v", err)
	}
	if p.PayloadFormat.Or(0) == 1 && !utf8.Valid(r.Payload) {
		return errs.E(errs.Invalid, "payload is not UTF-8; leave out utf8")
	}
	return nil
}
