package desired

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/desired/document"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// publishTimeout bounds the wait for the engine.
const publishTimeout = 30 * time.Second

// publishToBackends publishes the shadow messages among a device's messages, in order. Sessions keep them
// like any other message, and brokers deliver them to backends only.
func (s *Service) publishToBackends(ctx context.Context, org auth.OrgID, messages []message) {
	from := auth.Principal{Org: org, Kind: auth.System, ID: auth.ShadowService}
	for _, m := range messages {
		if !auth.IsAWS(m.Topic.String()) {
			continue
		}
		// The change is stored, so its messages outlive the request.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), publishTimeout)
		message := &engine.Message{Org: org, Topic: m.Topic, Payload: m.Payload, QoS: 1, From: from, NeverRefused: true}
		s.cfg.Engine.Publish(ctx, message, func(err error) {
			cancel()
			if err != nil {
				s.noteRefusal(from, auth.Publish, m.Topic, "backends may have missed this message: "+errs.Message(err))
			}
		})
	}
}

// publishReport publishes a device's report as an event, if its type asks for that, and waits until the event is stored.
func (c shadowCall) publishReport(ctx context.Context, table *mapping.Table) error {
	values := document.Merge(nil, c.request.update.Reported) // without the nulls
	name, isEvent := table.ReportTopic(c.shadow.Type, c.shadow.ID, c.shadow.Name)
	if !isEvent || c.isBackend || len(values) == 0 {
		return nil
	}
	done := make(chan error, 1)
	m := &engine.Message{Org: c.shadow.Org, Topic: name, Payload: values.JSON(), QoS: 1, From: c.who, NeverRefused: true}
	c.cfg.Engine.Publish(ctx, m, func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return outage.Wrap(ctx.Err())
	}
}
