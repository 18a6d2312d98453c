package erasure

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// dropSessions ends the sessions of devices, with their queues and wills. The broker does that too,
// but not if it crashes first. Once an id is reused, the new device's first connection does it.
func (s *Service) dropSessions(ctx context.Context, org auth.OrgID, all []records.Tombstone) error {
	for _, t := range all {
		if t.Reused != 0 {
			continue
		}
		for _, kind := range []auth.Kind{auth.Device, auth.Gateway} {
			if err := s.Engine.Drop(ctx, auth.Principal{Org: org, Kind: kind, ID: t.Source}); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeRetained returns when the retained messages of deleted devices are durably gone.
func (s *Service) removeRetained(ctx context.Context, org auth.OrgID, all []records.Tombstone) error {
	names, err := s.findRetained(ctx, org, all)
	if err != nil {
		return err
	}
	results := make(chan error, len(names))
	// Metadata goes last: after a crash, it is needed again to find the rest.
	for _, name := range slices.Backward(names) {
		// The message has already expired, so it reaches no subscriber, who could mistake it for an empty command.
		m := &engine.Message{Org: org, Topic: name, QoS: 1, Retain: true, Expires: time.Unix(1, 0), NeverRefused: true}
		m.From = auth.Principal{Org: org, Kind: auth.System, ID: "erasure"}
		s.Engine.Publish(ctx, m, func(err error) { results <- err })
	}
	for range names {
		select {
		case err := <-results:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (s *Service) findRetained(ctx context.Context, org auth.OrgID, all []records.Tombstone) (names []topic.Name, err error) {
	settings, err := s.History.SettingsOf(ctx, org)
	if err != nil {
		return nil, err
	}
	bySource := map[string][]records.Tombstone{}
	for _, t := range all {
		bySource[t.Source] = append(bySource[t.Source], t)
	}
	found := map[string]bool{}
	consider := func(m *engine.Message, source string, ownTopic bool) {
		if found[m.Topic.String()] {
			return
		}
		if slices.ContainsFunc(bySource[source], func(t records.Tombstone) bool { return t.Covers(m.Received) && (t.Erased || ownTopic) }) {
			found[m.Topic.String()] = true
			names = append(names, m.Topic)
		}
	}
	if !settings.Table.OnlyStandard() {
		if err := s.History.Mapper.EachRetained(ctx, org, settings.Table, consider); err != nil {
			return nil, err
		}
	}
	for source := range bySource {
		typ, id, _ := strings.Cut(source, ":")
		if !settings.Table.Standard().HasType(typ) {
			continue
		}
		filter, err := topic.ParseFilter("iot-2/type/" + typ + "/id/" + id + "/#")
		if err != nil {
			return nil, err
		}
		for m, err := range s.Engine.Retained(ctx, org, filter) {
			if err != nil {
				return nil, err
			}
			consider(m, source, true)
		}
	}
	return names, nil
}
