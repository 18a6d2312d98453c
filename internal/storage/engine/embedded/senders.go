package embedded

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A sender has one key with the number of its node. Below that key it has a receipt for each recent
// batch, which lists the publications in it and is named after the highest. None of this is in a
// backup, and a release that does not know it ignores it.

var _ engine.Senders = (*Engine)(nil)

var senderPrefix = metaKey("sender/")

func senderKey(dst []byte, token uint64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, senderPrefix...), token)
}

func receiptKey(dst []byte, token, highest uint64) []byte {
	return binary.BigEndian.AppendUint64(senderKey(dst, token), highest)
}

// receipts is the loop's state for one sender.
type receipts struct {
	building []uint64 // publications in the batch being built
	written  []uint64 // the names of its receipts, oldest first
	settled  uint64
}

// noteStored adds a publication, whose origin may be nil, to the receipt of the batch being built.
func (l *loop) noteStored(origin *engine.Origin) {
	if origin == nil {
		return
	}
	if r := l.senders[origin.Sender]; r != nil {
		r.building = append(r.building, origin.Number)
		r.settled = max(r.settled, origin.Settled)
	}
}

// sealReceipts writes the receipts of a batch, and deletes those that nobody will ask for.
func (l *loop) sealReceipts(b *batch) {
	for token, r := range l.senders {
		if len(r.building) == 0 {
			continue
		}
		for len(r.written) > 0 && r.written[0] < r.settled {
			l.key = receiptKey(l.key[:0], token, r.written[0])
			b.delete(l.key)
			r.written = r.written[1:]
		}
		highest := slices.Max(r.building)
		l.value = l.value[:0]
		for _, number := range r.building {
			l.value = binary.AppendUvarint(l.value, highest-number)
		}
		l.key = receiptKey(l.key[:0], token, highest)
		b.set(l.key, l.value)
		r.written = append(r.written, highest)
		r.building = r.building[:0]
	}
}

// A senderChange runs a function in the loop, and waits until what it wrote is durable.
type senderChange struct {
	waiter
	change func(l *loop)
}

func (c *senderChange) run(l *loop) {
	if l.senders == nil {
		l.senders = map[uint64]*receipts{}
	}
	c.change(l)
	l.wait(c)
}

func (e *Engine) changeSenders(ctx context.Context, change func(l *loop)) error {
	op := &senderChange{newWaiter(), change}
	return e.loop.do(ctx, op, op.waiter)
}

// AddSender implements engine.Senders.
func (e *Engine) AddSender(ctx context.Context, token, node uint64) error {
	return e.changeSenders(ctx, func(l *loop) {
		l.senders[token] = new(receipts)
		l.building.set(senderKey(nil, token), appendNumber(nil, node))
	})
}

// RemoveSender implements engine.Senders.
func (e *Engine) RemoveSender(ctx context.Context, token uint64) error {
	return e.changeSenders(ctx, func(l *loop) {
		delete(l.senders, token)
		l.building.deletePrefix(senderKey(nil, token))
	})
}

// LoadSenders implements engine.Senders.
func (e *Engine) LoadSenders(ctx context.Context) ([]engine.Sender, error) {
	done, err := e.read()
	if err != nil {
		return nil, err
	}
	defer done()
	it, err := e.db.NewIter(&pebble.IterOptions{LowerBound: senderPrefix, UpperBound: prefixEnd(senderPrefix)})
	if err != nil {
		return nil, err
	}
	senders, known, err := readSenders(it)
	if err := errors.Join(err, it.Close()); err != nil {
		return nil, fmt.Errorf("read the nodes that hold sessions: %w", err)
	}
	return senders, e.changeSenders(ctx, func(l *loop) { l.senders = known })
}

func readSenders(it *pebble.Iterator) ([]engine.Sender, map[uint64]*receipts, error) {
	var senders []engine.Sender
	known := map[uint64]*receipts{}
	for it.First(); it.Valid(); it.Next() {
		key := reader{b: it.Key()[len(senderPrefix):]}
		token := key.uint64()
		if len(key.b) == 0 {
			node, err := parseNumber(it.Value())
			if err != nil {
				return nil, nil, err
			}
			senders = append(senders, engine.Sender{Token: token, Node: node, Stored: map[uint64]bool{}})
			known[token] = new(receipts)
			continue
		}
		r := known[token]
		if r == nil {
			return nil, nil, fmt.Errorf("%w: a receipt has no sender", errRecord)
		}
		highest := key.uint64()
		r.written = append(r.written, highest)
		value := reader{b: it.Value()}
		for len(value.b) > 0 && value.err == nil {
			senders[len(senders)-1].Stored[highest-value.uvarint()] = true
		}
		if err := errors.Join(key.end(), value.err); err != nil {
			return nil, nil, err
		}
	}
	return senders, known, nil
}

func isStored(m *engine.Message) bool { return m.Origin != nil && m.Origin.Stored }

// repeat delivers a message that an earlier leader has stored to the sessions without a queue,
// which may have missed it.
func repeat(h *handle, to *match, m *engine.Message) {
	deliverAll(nil, to.live, m)
	for _, g := range to.groups {
		if !g.hasQueue() { // otherwise the message may be in a member's queue
			g.pass(m, h)
		}
	}
}

// A QoS 2 message of a persistent session is delivered after its commit. If the leader and the publisher's
// node both fail in between, only the client repeats the message. So the record of its packet identifier names
// its origin, by which the subscribers' nodes can detect a duplicate. Releases that do not know this never
// read that record's value.

// appendReceived writes the value of a recorded packet identifier. origin may be nil.
func appendReceived(dst []byte, origin *engine.Origin) []byte {
	dst = append(dst, recordVersion)
	if origin == nil {
		return dst
	}
	return binary.AppendUvarint(binary.AppendUvarint(dst, origin.Sender), origin.Number)
}

// loadOrigin notes the origin of a message that an earlier leader has recorded, if the record has one.
func (s *session) loadOrigin(packetID uint16, value []byte) {
	r := reader{b: value}
	r.version()
	origin := &engine.Origin{Sender: r.uvarint(), Number: r.uvarint(), Stored: true}
	if r.end() != nil || origin.Sender == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.origins == nil {
		s.origins = map[uint16]*engine.Origin{}
	}
	s.origins[packetID] = origin
}

// takeOrigin returns what loadOrigin has noted, or nil, and forgets it.
func (s *session) takeOrigin(packetID uint16) *engine.Origin {
	s.mu.Lock()
	defer s.mu.Unlock()
	origin := s.origins[packetID]
	delete(s.origins, packetID)
	return origin
}

// repeatResent is repeat for a recorded message that its client has sent again.
func (h *handle) repeatResent(m *engine.Message, packetID uint16) {
	origin := h.s.takeOrigin(packetID)
	if origin == nil || m.Origin == nil {
		return
	}
	resent := *m
	resent.Origin = origin
	repeat(h, h.match(m.Topic), &resent)
}
