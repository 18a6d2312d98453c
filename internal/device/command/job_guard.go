package command

import (
	"context"
	"errors"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A jobGuard serves the requests to AWS IoT's Jobs service, and passes other messages on.
type jobGuard struct {
	*Service
	next broker.Guard
}

// Check implements broker.Guard.
func (g jobGuard) Check(ctx context.Context, m *engine.Message) error {
	_, operation, err := g.recogniseJob(ctx, m)
	if err != nil || operation != "" {
		return err
	}
	return g.next.Check(ctx, m)
}

// Admit implements broker.Guard.
func (g jobGuard) Admit(ctx context.Context, m *engine.Message) (handed func(), err error) {
	d, operation, err := g.recogniseJob(ctx, m)
	if err != nil {
		return nil, err
	}
	if operation == "" {
		return g.next.Admit(ctx, m)
	}
	if err := g.serve(iam.ForOrg(ctx, m.Org), d, operation, m); err != nil {
		return nil, outage.Wrap(err)
	}
	return func() {}, nil
}

// recogniseJob returns the device and the operation of a request, or no operation for any other message.
func (g jobGuard) recogniseJob(ctx context.Context, m *engine.Message) (d downlink.Device, operation string, err error) {
	if !strings.HasPrefix(m.Topic.String(), "$") {
		return d, "", nil
	}
	table, err := g.cfg.Access.Topics(ctx, m.Org)
	if err != nil {
		return d, "", outage.Wrap(err)
	}
	thing, operation, ok := table.JobRequest(m.Topic)
	if !ok {
		return d, "", nil
	}
	ctx = iam.ForOrg(ctx, m.Org)
	for _, typ := range table.ShadowTypes() {
		d = downlink.Device{Org: m.Org, Type: typ, ID: thing}
		speaks, err := store.Read(ctx, g.cfg.DB, func(tx *store.Tx) (bool, error) { return speaksFor(ctx, tx, m.From, d) })
		if err != nil || speaks {
			return d, operation, outage.Wrap(err)
		}
	}
	const reason = "only a thing itself, or its gateway, asks for its jobs; a backend uses the API of commands"
	if m.QoS > 0 { // the broker records those that it drops
		g.noteRefusal(m, reason)
	}
	return d, "", errs.E(errs.Denied, reason)
}

// serve carries out a request, and queues its answer. As on AWS, a rejected request is still acknowledged.
// Only a failure of the store prevents the acknowledgement.
func (g jobGuard) serve(ctx context.Context, d downlink.Device, operation string, m *engine.Message) error {
	done, ok := g.jobs.beginRequest(d)
	if !ok {
		return errs.E(errs.Exhausted, "the answers to earlier requests about jobs have not been acknowledged")
	}
	defer done()
	call := jobCall{Service: g.Service, device: d}
	answer, err := call.answer(ctx, operation, m.Payload)
	ending := "/accepted"
	if rejection, rejected := errors.AsType[*jobError](err); rejected {
		answer, ending = jobAnswer{Code: rejection.code, Message: rejection.message, State: rejection.state}, "/rejected"
		g.noteRefusal(m, rejection.code+": "+rejection.message)
		err = nil
	}
	if err != nil {
		answer, ending = jobAnswer{Code: "InternalError", Message: string(outage)}, "/rejected"
	}
	answer.ClientToken = call.request.ClientToken
	return errors.Join(err, g.jobs.answer(d, m.From, operation+ending, answer))
}

func (g jobGuard) noteRefusal(m *engine.Message, reason string) {
	if g.cfg.Refusals == nil {
		return
	}
	g.cfg.Refusals.Note(refusal.Refusal{
		Org: string(m.Org), Principal: m.From.String(), Action: auth.Publish.String(), Topic: m.Topic.String(), Reason: reason,
	})
}
