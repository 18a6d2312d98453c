package engine

import (
	"context"
	"iter"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A RetainedInfo describes a retained message, without its payload.
type RetainedInfo struct {
	Topic    topic.Name
	Size     int // of the payload, in bytes
	QoS      byte
	From     auth.Principal
	Received time.Time // zero: stored by a release that did not record it
	Expires  time.Time // zero: never
}

// Info describes m as a retained message.
func (m *Message) Info() RetainedInfo {
	info := RetainedInfo{Topic: m.Topic, Size: len(m.Payload), QoS: m.QoS, From: m.From, Expires: m.Expires}
	if m.Received != 0 {
		info.Received = time.UnixMilli(m.Received)
	}
	return info
}

// A RetainedLister lists retained messages for an organisation's owners.
type RetainedLister[ID Scope] interface {
	// ListRetained describes the messages of Engine.Retained whose topics sort after the
	// given text, in the byte order of their topics. It does not read those before.
	ListRetained(ctx context.Context, org ID, f topic.Filter, after string) iter.Seq2[*RetainedInfo, error]
}
