package embedded

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A loader takes one kind of record into memory.
type loader struct {
	kind   byte
	load   func(l *loop, k parsedKey, v []byte) error
	unload func(l *loop, k parsedKey) error // only followedRecords have it
}

// followedRecords are those that every session may have, in the order of loading. A Follower keeps them in memory.
// So their loaders replace what an earlier record with that key has left, and use neither other records nor the time.
var followedRecords = []loader{
	{keySession, (*loop).loadSession, (*loop).unloadSession},
	{keyCursor, (*loop).loadCursor, (*loop).checkUnloaded},
	{keySub, (*loop).loadSub, (*loop).unloadSub},
	{keyWill, (*loop).loadWill, (*loop).unloadWill},
}

// otherRecords are of organisations, or of work that is under way.
var otherRecords = []loader{
	{kind: keyLayout, load: (*loop).loadLayout},
	{kind: keyEnding, load: (*loop).loadEnding},
	{kind: keyTotals, load: (*loop).loadTotals},
	{kind: keyGaps, load: (*loop).loadGaps},
	{kind: keyReceived, load: (*loop).loadReceived},
	{kind: keyClosed, load: (*loop).loadClosed},
}

// load reads what must be in memory: sessions, subscriptions, packet
// identifiers and where queues begin and end. Queues stay where they are.
// It loads one organisation or, with nil, all.
func (e *Engine) load(ctx context.Context, only *org) error {
	if err := e.loop.loadRecords(ctx, e.db, followedRecords, only); err != nil {
		return err
	}
	return e.finishLoad(ctx, only)
}

// finishLoad is the rest of load, once the followedRecords are in memory.
func (e *Engine) finishLoad(ctx context.Context, only *org) error {
	if err := e.loop.loadRecords(ctx, e.db, otherRecords, only); err != nil {
		return err
	}
	for _, v := range e.orgs.Range {
		o := v.(*org)
		if only != nil && only != o {
			continue
		}
		o.countSessions()
		for _, s := range o.numbered {
			if err := e.loop.loadMeta(s); err != nil {
				return err
			}
			e.loop.resume(s)
		}
	}
	return nil
}

func (l *loop) loadRecords(ctx context.Context, from pebble.Reader, loaders []loader, only *org) error {
	for _, records := range loaders {
		prefix := kindKey(nil, records.kind)
		if only != nil {
			prefix = orgKey(nil, records.kind, only.id)
		}
		err := eachIn(ctx, from, prefix, func(k parsedKey, v []byte) error {
			l.e.loaded.Add(1)
			return records.load(l, k, v)
		})
		if err != nil {
			return err
		}
	}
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
	s := o.numbered[k.number]
	if r.id.Owner.Org != o.name || o.sessions[r.id] != s {
		return fmt.Errorf("%w: the session is another's", errRecord)
	}
	if s == nil {
		s = newSession(o, r.id, k.number, true)
		l.add(s)
	}
	s.uid, s.expiry, s.closed, s.sent = r.uid, r.expiry, r.closed, r.sent
	s.limit(r.queue, r.queueBytes, r.endWhenFull, r.dropOldest)
	s.dropped, s.part = r.dropped, r.part
	s.storedAsHeld, s.hasStaleIDs = r.held, r.staleIDs
	s.keepQoS0.Store(r.keepQoS0)
	s.recipient.Store(nil)
	if r.barred {
		s.recipient.Store(barredOnLoad)
	}
	l.regroup(s, r.orgGroups)
	return nil
}

func (l *loop) unloadSession(k parsedKey) error {
	s, err := l.find(k)
	if err != nil {
		return err
	}
	l.unlink(s)
	return nil
}

// checkUnloaded is for the deletion of records that go only after their session.
func (l *loop) checkUnloaded(k parsedKey) error {
	if s, _ := l.find(k); s != nil {
		return fmt.Errorf("%w: it is deleted without its session", errRecord)
	}
	return nil
}

// loadMeta reads the meta keys that a session's record refers to. Most sessions have none.
func (l *loop) loadMeta(s *session) error {
	if s.hasStaleIDs {
		if err := l.loadStaleIDs(s); err != nil {
			return err
		}
	}
	if s.dropped > 0 {
		if err := l.loadDropTimes(s); err != nil {
			return err
		}
	}
	if s.keepQoS0.Load() {
		return l.loadUnsaved(s)
	}
	return nil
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
	owed := in.Retained != engine.RetainedNever
	in.Retained = engine.RetainedNever
	old := s.subs.get(subName{in.Group, in.Filter.String()})
	if old == nil || old.subscription() != in {
		l.enter(s, in, old)
	}
	if owed {
		s.startScan(in).stored = true
	} else if in.Group == "" {
		l.stopScan(s, in.Filter)
	}
	return nil
}

func (l *loop) unloadSub(k parsedKey) error {
	s, err := l.find(k)
	if err != nil {
		return err
	}
	r := reader{b: k.rest}
	group := r.text()
	if old := s.subs.get(subName{group, string(r.b)}); old != nil {
		l.unsubscribe(s, old)
	}
	return r.err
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

// findWill returns whose will, or end of a will, stands at a key.
func (l *loop) findWill(k parsedKey) (*org, engine.SessionID, error) {
	id, err := parseWillID(k)
	if err != nil {
		return nil, id, err
	}
	o, err := l.e.org(k.org)
	return o, id, err
}

func (l *loop) loadWill(k parsedKey, _ []byte) error {
	o, id, err := l.findWill(k)
	if err != nil {
		return err
	}
	o.wills[id] = will{}
	return nil
}

func (l *loop) unloadWill(k parsedKey) error {
	o, id, err := l.findWill(k)
	if err != nil {
		return err
	}
	delete(o.wills, id)
	return nil
}

func (l *loop) loadClosed(k parsedKey, v []byte) error {
	o, id, err := l.findWill(k)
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
	if s.mostBytes.Load() == 0 {
		s.mostBytes.Store(l.e.limits.QueueBytes) // written before it was the session's
	}
	if s.part != nil {
		l.term = max(l.term, s.part.Term)
	}
	if s.backfill != nil && len(s.backfill.scans) == 0 {
		s.backfill = nil // a Follower has seen them end
	}
	s.durable = s.cursor.next - 1
	s.sent = min(s.sent, s.durable)
	if s.storedAsHeld {
		// It was cut by the crash. Whatever is in its queue may have been sent.
		s.closed, s.sent = l.e.now(), s.durable
	}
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
