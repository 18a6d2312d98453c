package route

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
)

const (
	// PreviewWait is how long a preview waits for a live message that the route does not leave out.
	PreviewWait = 5 * time.Second
	previewMore = 300 * time.Millisecond // and then for more
	maxPreview  = 5
	maxLeftOut  = 2 // of those
)

// A Sample is a made-up message. Without a Topic it gets one that the route reads.
type Sample struct {
	Topic   string
	Key     string // of a Kafka record
	Payload []byte
}

// A Trial describes how a route would handle a message.
type Trial struct {
	Input delivery.Input
	delivery.Outcome
}

// Test shows what a stored route would do with a sample or, if that is nil, with the next live messages.
// It delivers nothing.
func (s *Service) Test(ctx context.Context, a iam.Actor, org auth.OrgID, name string, sample *Sample) ([]Trial, error) {
	_, r, err := s.own(ctx, a, org, name)
	if err != nil {
		return nil, err
	}
	p, err := s.planOf(ctx, r)
	if err != nil {
		return nil, err
	}
	rights, err := s.ownerRights(ctx, r, p)
	if err != nil {
		return nil, err
	}
	return s.try(ctx, a, &stage{org: org, id: r.key.ID, plan: p}, rights, sample)
}

// Preview is Test for a route that does not exist yet.
func (s *Service) Preview(ctx context.Context, a iam.Actor, org auth.OrgID, spec Spec, sample *Sample) ([]Trial, error) {
	if _, err := s.permit(ctx, a, org, rbac.BridgeWrite); err != nil {
		return nil, err
	}
	p, err := newPlan(spec)
	if err != nil {
		return nil, err
	}
	rights, err := s.authorise(ctx, a, a.Stored(), org, p)
	if err != nil {
		return nil, err
	}
	if err := checkLoop(p, nil); err != nil {
		return nil, err
	}
	return s.try(ctx, a, &stage{org: org, id: "preview", plan: p}, rights, sample)
}

func (s *Service) try(ctx context.Context, a iam.Actor, stage *stage, r *rights, sample *Sample) ([]Trial, error) {
	if err := s.prepare(ctx, stage, r); err != nil {
		return nil, err
	}
	if sample != nil {
		in, err := sample.input(stage)
		if err != nil {
			return nil, err
		}
		return []Trial{{in, stage.decide(&in)}}, nil
	}
	if stage.plan.inbound != nil {
		return nil, errs.E(errs.Invalid, "a route from Kafka cannot be tried on live records; give a payload and a key")
	}
	return s.tryLive(ctx, a, stage)
}

func (x *Sample) input(s *stage) (delivery.Input, error) {
	in := delivery.Input{ID: "test", Time: now(), Topic: x.Topic, Key: []byte(x.Key), Payload: x.Payload, QoS: 1}
	if s.plan.inbound != nil {
		return in, nil
	}
	filter := s.plan.filter
	if in.Topic == "" {
		if events, ok := eventFilterIn(s.rights.table, filter); ok {
			filter = events
		}
		in.Topic = strings.NewReplacer("+", "example", "#", "example").Replace(filter.String())
	}
	name, err := topic.ParseName(in.Topic)
	if err != nil || !filter.Match(name) {
		return in, errs.E(errs.Invalid, "topic must be one that matches %q, without wildcards", topic.Clip(filter.String()))
	}
	return in, nil
}

// tryLive tries a stage on the next messages that the actor may receive.
func (s *Service) tryLive(ctx context.Context, a iam.Actor, stage *stage) ([]Trial, error) {
	org, filter := stage.org, stage.plan.filter
	viewer, err := s.rightsOf(ctx, a, org)
	if err != nil {
		return nil, err
	}
	arrived := make(chan delivery.Input, maxPreview)
	c := consumer.New(consumer.Config{Engine: s.cfg.Engine, Deliver: func(m *engine.Message) {
		if len(arrived) == maxPreview || !viewer.receives(m.Topic) {
			return
		}
		in := delivery.InputOf(m)
		in.Payload = bytes.Clone(viewer.payload(m.From, m.Topic, m.Payload))
		select {
		case arrived <- in:
		default:
		}
	}})
	id := engine.SessionID{Owner: auth.Principal{Org: org, Kind: auth.System, ID: "route preview"}, Client: newID()}
	if err := c.Open(ctx, engine.Claim{ID: id, Clean: true}, []string{filter.String()}); err != nil {
		return nil, outage.Wrap(err)
	}
	trials := collect(ctx, stage, arrived)
	if err := c.Discard(context.WithoutCancel(ctx)); err != nil && !errors.Is(err, engine.ErrLost) {
		return nil, outage.Wrap(err)
	}
	return trials, nil
}

// collect returns the first few trials. It keeps waiting for a message that passes, even after others were left out.
func collect(ctx context.Context, stage *stage, arrived <-chan delivery.Input) (trials []Trial) {
	timeout := time.NewTimer(PreviewWait)
	defer timeout.Stop()
	leftOut := 0
	for len(trials) < maxPreview {
		select {
		case in := <-arrived:
			trial := Trial{in, stage.decide(&in)}
			if trial.Verdict != delivery.Filter {
				trials = append(trials, trial)
				timeout.Reset(previewMore)
			} else if leftOut < maxLeftOut {
				trials = append(trials, trial)
				leftOut++
			}
		case <-timeout.C:
			return trials
		case <-ctx.Done():
			return trials
		}
	}
	return trials
}
