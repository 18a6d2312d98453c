package brokeradmin

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// maxCursorText is how much of a topic or client identifier fits into a cursor.
const maxCursorText = 400

func parseFilter(text string) (topic.Filter, error) {
	f, err := topic.ParseFilter(text)
	if err != nil {
		return f, errs.E(errs.Invalid, "filter: %s; use a topic, or a filter such as site/+/state or site/#", errs.Message(err))
	}
	return f, nil
}

// ListRetained returns a page of the retained messages that match a filter and that the actor may receive,
// sorted by topic. It also returns the cursor of the next page.
func (s *Service) ListRetained(ctx context.Context, a iam.Actor, org auth.OrgID, filter string, p iam.Page) ([]engine.RetainedInfo, string, error) {
	grant, err := s.cfg.Access.TopicGrant(ctx, a, org)
	if err != nil {
		return nil, "", err
	}
	f, err := parseFilter(filter)
	if err != nil {
		return nil, "", err
	}
	size, err := p.Size()
	if err != nil {
		return nil, "", err
	}
	after, err := s.topicAt(ctx, org, f, p)
	if err != nil {
		return nil, "", err
	}
	var page []engine.RetainedInfo
	for info, err := range s.cfg.Engine.ListRetained(ctx, org, f, after) {
		if err != nil {
			return nil, "", err
		}
		if !grant.Receives(info.Topic) || grant.Predates(info.Topic, info.Received.UnixMilli()) {
			continue
		}
		if len(page) == size {
			return page, topicCursor(page[size-1].Topic.String()), nil
		}
		page = append(page, *info)
	}
	return page, "", nil
}

// topicCursor returns the position after a topic. For a long topic, the cursor has only its start and a digest.
func topicCursor(name string) string {
	if len(name) <= maxCursorText {
		return iam.Cursor("retained", encodeText(name), "")
	}
	return iam.Cursor("retained", encodeText(name[:maxCursorText]), digest(name))
}

// topicAt returns the topic after which a page starts. If a long topic has been deleted, the page starts at the
// known start of that topic, and so repeats messages rather than skips them.
func (s *Service) topicAt(ctx context.Context, org auth.OrgID, f topic.Filter, p iam.Page) (string, error) {
	start, sum, err := position(p, "retained")
	if err != nil || sum == "" {
		return start, err
	}
	for info, err := range s.cfg.Engine.ListRetained(ctx, org, f, start) {
		if err != nil {
			return "", err
		}
		name := info.Topic.String()
		if !strings.HasPrefix(name, start) {
			break
		}
		if digest(name) == sum {
			return name, nil
		}
	}
	return start, nil
}

// encodeText keeps a text that was cut inside a character intact in a cursor.
func encodeText(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }

// position reads a cursor that consists of an encoded text and a digest.
func position(p iam.Page, list string) (text, sum string, err error) {
	key, err := p.Position(list, 2)
	if err != nil {
		return "", "", err
	}
	decoded, err := base64.RawURLEncoding.DecodeString(key[0])
	if err != nil {
		return "", "", errs.E(errs.Invalid, "after is not a position in this list; start again without it")
	}
	return string(decoded), key[1], nil
}

func digest(s string) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:8])
}

// Retained returns the retained message of one topic.
func (s *Service) Retained(ctx context.Context, a iam.Actor, org auth.OrgID, text string) (*engine.Message, error) {
	grant, err := s.cfg.Access.TopicGrant(ctx, a, org)
	if err != nil {
		return nil, err
	}
	name, err := topic.ParseName(text)
	if err != nil {
		return nil, errs.E(errs.Invalid, "topic: %s; keepmq retained list shows the topics that a filter matches", errs.Message(err))
	}
	if err := grant.Allow(auth.Receive, name); err != nil {
		return nil, err
	}
	f, err := parseFilter(text)
	if err != nil {
		return nil, err
	}
	for m, err := range s.cfg.Engine.Retained(ctx, org, f) {
		if err != nil {
			return nil, err
		}
		if grant.Predates(m.Topic, m.Received) {
			break
		}
		shown := *m
		shown.Payload = grant.Payload(m.From, m.Topic, m.Payload)
		return &shown, nil
	}
	return nil, errs.E(errs.NotFound, "topic %q has no retained message", topic.Clip(text))
}

// A NewRetained is a message to be retained.
type NewRetained struct {
	Topic      string
	Payload    []byte
	QoS        byte
	Properties mqtt.Properties
	Expires    time.Time // zero: never
	Replayed   bool      // as in engine.Message
}

// SetRetained publishes a retained message in a's name, as an MQTT client would. It returns once that is durable.
func (s *Service) SetRetained(ctx context.Context, a iam.Actor, org auth.OrgID, r NewRetained) error {
	grant, err := s.cfg.Access.TopicGrant(ctx, a, org)
	if err != nil {
		return err
	}
	if !grant.Retain() {
		return errs.E(errs.Denied, "on the standard topics, retained messages are the server's own and cannot be set")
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
	m.Replayed = r.Replayed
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
