package brokeradmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// deleteBatch is how many deletions share a wait for the disk.
const deleteBatch = 500

// DeleteRetained deletes the retained messages that match a filter and that the actor may receive. It returns their number
// once the deletion is durable; with dryRun it only counts. Unless the actor may delete all of them, it deletes none.
//
// It publishes an empty retained message on each topic in the actor's name, as an MQTT client would. Subscribers
// therefore learn of the deletion, which is how Home Assistant drops an entity.
func (s *Service) DeleteRetained(ctx context.Context, a iam.Actor, org auth.OrgID, filter string, dryRun bool) (int, error) {
	grant, err := s.cfg.Access.TopicGrant(ctx, a, org)
	if err != nil {
		return 0, err
	}
	if !grant.Retain() {
		return 0, errs.E(errs.Denied, "on the standard topics, retained messages are the server's own and cannot be deleted")
	}
	names, err := s.deletable(ctx, grant, filter)
	if err != nil || dryRun || len(names) == 0 {
		return len(names), err
	}
	target := topic.Clip(filter)
	if err := s.record(ctx, a, org, "retained.delete", target, map[string]any{"messages": len(names)}); err != nil {
		return 0, err
	}
	deleted := 0
	for batch := range slices.Chunk(names, deleteBatch) {
		n, err := s.clear(ctx, a, grant, batch)
		deleted += n
		if err != nil {
			return deleted, s.interrupted(ctx, a, org, target, deleted, len(names), err)
		}
	}
	return deleted, nil
}

// deletable returns the topics of the messages that DeleteRetained is to delete.
func (s *Service) deletable(ctx context.Context, grant *auth.Grant, filter string) ([]topic.Name, error) {
	f, err := parseFilter(filter)
	if err != nil {
		return nil, err
	}
	var names []topic.Name
	for info, err := range s.cfg.Engine.ListRetained(ctx, grant.Principal().Org, f, "") {
		if err != nil {
			return nil, err
		}
		if !grant.Receives(info.Topic) || !grant.RetainsOn(info.Topic) {
			continue
		}
		if err := grant.Allow(auth.Publish, info.Topic); err != nil {
			return nil, errs.E(errs.Denied, "deleting a retained message takes the right to publish it: %s", errs.Message(err))
		}
		names = append(names, info.Topic)
	}
	return names, nil
}

// clear empties some topics. It returns how many are durably empty, and the first error.
func (s *Service) clear(ctx context.Context, a iam.Actor, grant *auth.Grant, names []topic.Name) (int, error) {
	// A long deletion must stop when the actor loses the rights for it.
	grant, err := s.cfg.Access.TopicGrant(ctx, a, grant.Principal().Org)
	if err != nil {
		return 0, err
	}
	results := make(chan error, len(names))
	for _, name := range names {
		s.publishRetained(ctx, grant, &engine.Message{Topic: name, QoS: 1}, func(err error) { results <- err })
	}
	deleted := 0
	var failure error
	for range names {
		select {
		case err := <-results:
			if err == nil {
				deleted++
			} else if failure == nil {
				failure = err
			}
		case <-ctx.Done():
			return deleted, ctx.Err()
		}
	}
	return deleted, failure
}

// publishRetained sends a message along the same path as a client's message, so that a home's rules apply. It calls done once.
func (s *Service) publishRetained(ctx context.Context, grant *auth.Grant, m *engine.Message, done func(error)) {
	if err := grant.Allow(auth.Publish, m.Topic); err != nil {
		done(err)
		return
	}
	if !grant.RetainsOn(m.Topic) {
		done(errs.E(errs.Denied, "on the standard topics, retained messages are the server's own"))
		return
	}
	m.From = grant.Principal()
	m.Org, m.Retain = m.From.Org, true
	isAWSRequest := grant.Guarded(m.Topic) && auth.IsAWS(m.Topic.String())
	if isAWSRequest && len(m.Payload) > 0 {
		done(errs.E(errs.Invalid, "a request to a shadow cannot be stored as a retained message; use keepmq state set"))
		return
	}
	if grant.Guarded(m.Topic) && !isAWSRequest {
		handed, err := s.cfg.Guard.Admit(ctx, m)
		if err != nil {
			done(err)
			return
		}
		defer handed()
	}
	s.cfg.Engine.Publish(ctx, m, done)
}

// interrupted corrects the audit record of a deletion that stopped, and returns its error.
func (s *Service) interrupted(ctx context.Context, a iam.Actor, org auth.OrgID, target string, deleted, total int, cause error) error {
	code, reason := errs.CodeOf(cause), errs.Message(cause)
	if ctx.Err() != nil {
		code, reason = errs.Unavailable, "the request took too long"
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	err := s.record(ctx, a, org, "retained.delete-interrupted", target, map[string]any{"messages": total, "deleted": deleted})
	message := fmt.Sprintf("deleted %d of %d retained messages, then stopped: %s; repeat it for the rest", deleted, total, reason)
	return errs.Wrap(code, errors.Join(cause, err), message)
}
