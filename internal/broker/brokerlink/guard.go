package brokerlink

import (
	"context"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A request is something that a connected client asks for.
type request struct {
	Ref      auth.Ref
	Topic    string
	Question []byte
}

const (
	check    rpc.Method[engine.Message, none]   = "control.check"
	admit    rpc.Method[engine.Message, uint64] = "control.admit"
	handed   rpc.Notice[uint64]                 = "control.handed"
	register rpc.Method[request, none]          = "control.register"
	answer   rpc.Method[request, verdict]       = "control.answer"
)

// Check implements broker.Guard.
func (f *Front) Check(ctx context.Context, m *engine.Message) error {
	_, _, err := askForConnected(ctx, f, check, *m)
	return err
}

// Admit implements broker.Guard.
func (f *Front) Admit(ctx context.Context, m *engine.Message) (func(), error) {
	// A client that leaves must not cancel the call: nobody would give its turn back.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	turn, u, err := askForConnected(ctx, f, admit, *m)
	if err != nil {
		return nil, err
	}
	return func() { _ = handed.Send(u.conn, turn) }, nil // otherwise the turn expires
}

// Register implements broker.Registrar.
func (f *Front) Register(ctx context.Context, ref auth.Ref, inTopic string) error {
	_, _, err := askForConnected(ctx, f, register, request{Ref: ref, Topic: inTopic})
	return err
}

// Answer implements broker.Answerer.
func (f *Front) Answer(ctx context.Context, ref auth.Ref, question []byte) ([]byte, *auth.Grant, error) {
	v, u, err := askForConnected(ctx, f, answer, request{Ref: ref, Question: question})
	if err != nil || v.Grant == nil {
		return v.Reply, nil, err
	}
	g, err := f.grant(ctx, u, v)
	return v.Reply, g, err
}

func (p *peer) handleGuard(m *rpc.Mux) {
	c := &p.hub.cfg.Broker
	check.Handle(m, func(ctx context.Context, m engine.Message) (none, error) { return none{}, c.Guard.Check(ctx, &m) })
	admit.Handle(m, func(ctx context.Context, m engine.Message) (uint64, error) {
		done, err := c.Guard.Admit(ctx, &m)
		if err != nil {
			return 0, err
		}
		return p.turns.put(done, callTimeout)
	})
	handed.Handle(m, p.turns.drop)
	eventSchemas.Handle(m, p.eventSchemas)
	register.Handle(m, func(ctx context.Context, r request) (none, error) {
		return none{}, c.Registrar.Register(ctx, r.Ref, r.Topic)
	})
	answer.Handle(m, func(ctx context.Context, r request) (verdict, error) {
		reply, g, err := c.Answerer.Answer(ctx, r.Ref, r.Question)
		v, err := p.verdict(g, err)
		v.Reply = reply
		return v, err
	})
}
