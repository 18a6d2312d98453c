package embedded

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// load reads what must be in memory: sessions, subscriptions, packet
// identifiers and where queues begin and end. Queues stay where they are.
// It loads one organisation or, with nil, all.
func (e *Engine) load(ctx context.Context, only *org) error {
	l := e.loop
	steps := []struct {
		kind byte
		load func(k parsedKey, v []byte) error
	}{
		{keyLayout, l.loadLayout},
		{keyEnding, l.loadEnding},
		{keyTotals, l.loadTotals},
		{keySession, l.loadSession},
		{keyCursor, l.loadCursor},
		{keyGaps, l.loadGaps},
		{keySub, l.loadSub},
		{keyReceived, l.loadReceived},
		{keyWill, l.loadWill},
		{keyClosed, l.loadClosed},
	}
	for _, s := range steps {
		prefix := kindKey(nil, s.kind)
		if only != nil {
			prefix = orgKey(nil, s.kind, only.id)
		}
		err := eachIn(ctx, e.db, prefix, func(k parsedKey, v []byte) error {
			e.loaded.Add(1)
			return s.load(k, v)
		})
		if err != nil {
			return err
		}
	}
	e.orgs.Range(func(_, v any) bool {
		if only != nil && only != v {
			return true
		}
		for _, s := range v.(*org).numbered {
			l.resume(s)
		}
		return true
	})
	return nil
}

// each calls fn with every key and value of a kind.
func (e *Engine) each(ctx context.Context, kind byte, fn func(k parsedKey, v []byte) error) error {
	return eachIn(ctx, e.db, kindKey(nil, kind), fn)
}

func eachIn(ctx context.Context, from pebble.Reader, prefix []byte, fn func(k parsedKey, v []byte) error) (err error) {
	it, err := from.NewIterWithContext(ctx, &pebble.IterOptions{LowerBound: prefix, UpperBound: prefixEnd(prefix)})
	if err != nil {
		return err
	}
	defer func() {
		if cerr := it.Close(); err == nil {
			err = cerr
		}
	}()
	for it.First(); it.Valid(); it.Next() {
		if err := ctx.Err(); err != nil {
			return err
		}
		k, err := parseKey(it.Key())
		if err != nil {
			return fmt.Errorf("key %x: %w", it.Key(), err)
		}
		v, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		if err := fn(k, v); err != nil {
			return fmt.Errorf("key %x: %w", it.Key(), err)
		}
	}
	return nil
}

func (l *loop) loadTotals(k parsedKey, v []byte) error {
	o, err := l.e.org(k.org)
	if err != nil {
		return err
	}
	t, err := parseTotals(v)
	o.retainedCount.Store(t.count)
	o.retainedBytes.Store(t.bytes)
	o.retained.Lock()
	defer o.retained.Unlock()
	o.retained.count, o.retained.bytes = t.count, t.bytes
	return err
}

func (l *loop) loadSession(k parsedKey, v []byte) error {
	r, err := parseSession(v)
	if err != nil {
		return err
	}
	o, err := l.e.org(k.org)
	if err != nil {
		return err
	}
	r.id = r.id.In(o.partition)
	if r.id.Owner.Org != o.name || o.sessions[r.id] != nil {
		return fmt.Errorf("%w: the session is another's", errRecord)
	}
	s := newSession(o, r.id, k.number, true)
	s.uid, s.expiry, s.closed, s.sent = r.uid, r.expiry, r.closed, r.sent
	if r.queueBytes == 0 {
		r.queueBytes = l.e.limits.QueueBytes // written before it was the session's
	}
	s.limit(r.queue, r.queueBytes, r.endWhenFull, r.dropOldest)
	s.dropped, s.part, s.orgGroups = r.dropped, r.part, r.orgGroups
	if r.staleIDs {
		if err := l.loadStaleIDs(s); err != nil {
			return err
		}
	}
	if r.barred {
		s.recipient.Store(barredOnLoad)
	}
	if r.dropped > 0 {
		if err := l.loadDropTimes(s); err != nil {
			return err
		}
	}
	if r.part != nil {
		l.term = max(l.term, r.part.Term)
	}
	if r.held {
		// It was cut by the crash. Whatever is in its queue may have been sent.
		s.closed, s.sent = l.e.now(), ^engine.Offset(0)
		s.storedAsHeld = true
	}
	l.add(s)
	if !r.keepQoS0 {
		return nil
	}
	s.keepQoS0.Store(true)
	return l.loadUnsaved(s)
}

// find returns the session that a key belongs to. One without its session is
// what is left of it, which is not to be: it would have gone in the same batch.
func (l *loop) find(k parsedKey) (*session, error) {
	o, err := l.e.org(k.org)
	if err != nil {
		return nil, err
	}
	if s := o.numbered[k.number]; s != nil {
		return s, nil
	}
	return nil, fmt.Errorf("%w: its session is missing", errRecord)
}

func (l *loop) loadCursor(k parsedKey, v []byte) error {
	s, err := l.find(k)
	if err != nil {
		return err
	}
	s.cursor, err = parseCursor(v)
	return err
}

func (l *loop) loadSub(k parsedKey, v []byte) error {
	s, err := l.find(k)
	if err != nil {
		return err
	}
	in, err := parseSub(k.rest, v)
	if err != nil {
		return err
	}
	l.enter(s, in, nil)
	if in.Retained != engine.RetainedNever {
		s.startScan(in).stored = true
	}
	return nil
}

func (l *loop) loadReceived(k parsedKey, v []byte) error {
	s, err := l.find(k)
	if err != nil {
		return err
	}
	if len(k.rest) != 2 {
		return fmt.Errorf("%w: not a packet identifier", errRecord)
	}
	if s.received == nil {
		s.received = map[uint16]struct{}{}
	}
	packetID := binary.BigEndian.Uint16(k.rest)
	s.received[packetID] = struct{}{}
	s.loadOrigin(packetID, v)
	return nil
}

func (l *loop) loadWill(k parsedKey, _ []byte) error {
	id, err := parseWillID(k)
	if err != nil {
		return err
	}
	o, err := l.e.org(k.org)
	if err != nil {
		return err
	}
	o.wills[id] = will{}
	return nil
}

func (l *loop) loadClosed(k parsedKey, v []byte) error {
	id, err := parseWillID(k)
	if err != nil {
		return err
	}
	o, err := l.e.org(k.org)
	if err != nil {
		return err
	}
	ms, err := parseNumber(v)
	if _, ok := o.wills[id]; ok && err == nil {
		o.wills[id] = will{closed: fromMillis(int64(ms))}
	}
	return err
}

// resume lets a loaded session go on, or end if its connection was all it had.
func (l *loop) resume(s *session) {
	s.durable = s.cursor.next - 1
	s.sent = min(s.sent, s.durable)
	s.low = s.cursor.low
	s.count.Store(s.cursor.count)
	s.bytes.Store(s.cursor.bytes)
	s.totals().add(s.cursor.count, s.cursor.bytes)
	if s.expiry == 0 {
		l.end(s)
		return
	}
	s.recount()
	if !l.resuming {
		l.noteAbsent(s)
	}
}
