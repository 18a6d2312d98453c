package sessionlink

import (
	"errors"
	"slices"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// An inbox tracks the messages that are delivered to a Client without a queue.
type inbox struct {
	message engine.Message // the latest
	origin  engine.Origin

	// recent has the deliveries of publications that their sender may still repeat, by sender and oldest first.
	recent map[uint64][]delivered
	// before has those of them that an earlier leader made, by sender.
	before map[uint64]map[delivered]bool
	// settled has, by sender, the number below which all its publications have been delivered.
	settled map[uint64]uint64
}

// delivered is a publication of some sender that went to a session.
type delivered struct{ number, handle uint64 }

// failOver prepares for a new leader, to which the senders will repeat their open publications.
func (in *inbox) failOver() {
	in.before = map[uint64]map[delivered]bool{}
	for sender, all := range in.recent {
		in.before[sender] = map[delivered]bool{}
		for _, d := range all {
			in.before[sender][d] = true
		}
	}
}

// forgetSettled forgets deliveries that the sender of the latest message will not repeat.
func (in *inbox) forgetSettled() {
	if in.origin.Settled <= in.settled[in.origin.Sender] {
		return
	}
	if in.settled == nil {
		in.settled = map[uint64]uint64{}
	}
	in.settled[in.origin.Sender] = in.origin.Settled
	all := in.recent[in.origin.Sender]
	settled := slices.IndexFunc(all, func(d delivered) bool { return d.number >= in.origin.Settled })
	if settled < 0 {
		settled = len(all)
	}
	if settled > 0 {
		in.recent[in.origin.Sender] = all[settled:]
	}
}

// isNew records that the latest message goes to a session, and reports false if the session has already received it.
func (in *inbox) isNew(handle uint64) bool {
	sender := in.origin.Sender
	if sender == 0 || in.message.QoS == 0 {
		return true // it is never repeated
	}
	d := delivered{in.origin.Number, handle}
	if d.number < in.settled[sender] || in.before[sender][d] {
		return false
	}
	if in.recent == nil {
		in.recent = map[uint64][]delivered{}
	}
	in.recent[sender] = append(in.recent[sender], d)
	return true
}

// receive handles a frame from the Host.
func (g *group) receive(f frame) error {
	switch f.kind {
	case kindDone, kindFailed:
		return g.answered(f)
	case kindRecall:
		return g.writeRound(f)
	case kindRetired:
		g.mu.Lock()
		defer g.mu.Unlock()
		g.retired = true
		return nil
	case kindMessage:
		d := decoder{rest: f.body}
		g.inbox.origin = d.origin()
		d.message(&g.inbox.message, auth.Principal{})
		g.inbox.forgetSettled()
		return d.err
	}
	g.mu.Lock()
	s := g.sessions[f.handle]
	if f.kind == kindLost {
		delete(g.sessions, f.handle)
	}
	g.mu.Unlock()
	if s == nil {
		return nil
	}
	switch f.kind {
	case kindDeliver:
		d := decoder{rest: f.body}
		how, _ := d.delivery()
		how.Ticket = engine.Offset(d.optional())
		how.After = engine.Position(d.optional())
		switch {
		case d.err != nil:
		case g.inbox.isNew(f.handle):
			s.claim.Sink.Deliver(&g.inbox.message, how)
		case how.Ticket != 0: // the sink has the message under an earlier leader's ticket
			s.Ack(how.Ticket)
		}
		return d.err
	case kindWake:
		s.claim.Sink.Wake()
	case kindLost:
		s.claim.Sink.Lost(errorIn(f.body))
	case kindSkipped:
		if sink, ok := s.claim.Sink.(engine.Skipper); ok {
			sink.Skipped(1)
		}
	}
	return nil
}

// answered finishes a request.
func (g *group) answered(f frame) (malformed error) {
	g.mu.Lock()
	r := g.requests.take(f.number)
	if r == nil {
		g.mu.Unlock()
		return nil
	}
	if r.kind == kindClose {
		delete(g.sessions, r.handle)
	}
	if f.kind == kindDone && r.apply != nil {
		malformed = r.apply(f.body)
	}
	g.mu.Unlock()
	if f.kind == kindFailed {
		r.finish(errorIn(f.body))
	} else {
		r.finish(malformed)
	}
	return malformed
}

// errorIn returns the error that a frame carries, which is never nil.
func errorIn(body []byte) error {
	e, err := rpc.Unmarshal[rpc.Error](body)
	if err != nil || !e.Failed {
		return errors.Join(errMalformed, engine.ErrLost)
	}
	return e.Err()
}
