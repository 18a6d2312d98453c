package embedded

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// maxHold is how long Snapshot may keep everybody waiting.
const maxHold = 500 * time.Millisecond

// A Snapshot is all that an engine keeps at one moment. It closes with the engine.
type Snapshot struct {
	e      *Engine
	closed chan struct{}
	leave  func() // lets the engine close

	generations map[engine.PartitionID]int64 // for Version

	mu   sync.Mutex       // held while data is read or closed
	data *pebble.Snapshot // nil once closed
}

// Snapshot takes a snapshot, and hands out no later message until resume is called.
// Meanwhile the caller takes snapshots of the stores that keep a position in a queue,
// so that none of them is ahead. resume reports whether it was called in time.
func (e *Engine) Snapshot() (s engine.StoreSnapshot, resume func() bool, err error) {
	leave, err := e.read()
	if err != nil {
		return nil, nil, err
	}
	e.loop.turn.Lock()
	late := time.AfterFunc(maxHold, e.loop.turn.Unlock)
	taken := &Snapshot{e: e, closed: make(chan struct{}), leave: leave, data: e.db.NewSnapshot(), generations: e.generations()}
	go taken.closeWithEngine()
	return taken, func() bool {
		inTime := late.Stop()
		if inTime {
			e.loop.turn.Unlock()
		}
		return inTime
	}, nil
}

// Close frees the snapshot.
func (s *Snapshot) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	data := s.data
	if data == nil {
		return nil
	}
	defer s.leave()
	s.data = nil
	close(s.closed)
	return data.Close()
}

// closeWithEngine keeps a slow backup from delaying an engine that moves to another node.
func (s *Snapshot) closeWithEngine() {
	select {
	case <-s.e.loop.done:
		_ = s.Close() // the store closes next, and reports what is wrong
	case <-s.closed:
	}
}

// Export returns the records of an organisation, for Import.
func (s *Snapshot) Export(ctx context.Context, id engine.PartitionID) engine.Records {
	return s.export(ctx, id, orgKinds[:])
}

// Outline implements engine.StoreSnapshot. With its records, ReconcileExport keeps every intact
// queue and can count the lost messages.
func (s *Snapshot) Outline(ctx context.Context, id engine.PartitionID) engine.Records {
	return s.export(ctx, id, []byte{keyLayout, keyImport, keyCursor, keyEnding, keyGaps, keySession, keySub, keyTotals, keyClosed, keyWill, keyGarbage})
}

func (s *Snapshot) export(ctx context.Context, id engine.PartitionID, kinds []byte) engine.Records {
	return func(add func(key, value []byte) error) error {
		for _, kind := range kinds {
			prefix := orgKey(nil, kind, id)
			if err := s.exportRange(ctx, prefix, prefixEnd(prefix), add); err != nil {
				return err
			}
		}
		return nil
	}
}

// exportRange calls add for the records with keys in the range [from, to).
func (s *Snapshot) exportRange(ctx context.Context, from, to []byte, add func(key, value []byte) error) error {
	for from != nil {
		records, next, err := s.page(ctx, from, to)
		for i := 0; i < len(records) && err == nil; i++ {
			err = add(records[i][0], records[i][1])
		}
		if err != nil {
			return err
		}
		from = next
	}
	return nil
}

const pageBytes = 32 << 10

// page copies about pageBytes of keys and values, and returns the next key, if there is one.
func (s *Snapshot) page(ctx context.Context, from, to []byte) (records [][2][]byte, next []byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.data == nil {
		return nil, nil, errClosed()
	}
	it, err := s.data.NewIterWithContext(ctx, &pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, it.Close(), ctx.Err()) }()
	size := 0
	for it.First(); it.Valid(); it.Next() {
		key := bytes.Clone(it.Key())
		if size >= pageBytes {
			return records, key, nil
		}
		value, err := it.ValueAndErr()
		if err == nil {
			_, err = parseKey(key)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("key %x: %w", key, err)
		}
		records, size = append(records, [2][]byte{key, bytes.Clone(value)}), size+len(key)+len(value)
	}
	return records, nil, nil
}

// Check decrypts every queued and retained message of an organisation, and compares
// their numbers with the stored counts.
func (s *Snapshot) Check(ctx context.Context, id engine.PartitionID) (queued, retained int64, err error) {
	return s.check(ctx, id, func(*session, *engine.Message) error { return nil })
}

// A messageVisitor gets a stored message. of is nil if it is retained.
type messageVisitor func(of *session, m *engine.Message) error

func (s *Snapshot) check(ctx context.Context, id engine.PartitionID, visit messageVisitor) (queued, retained int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.data == nil {
		return 0, 0, errClosed()
	}
	o, err := s.e.org(id)
	if err != nil {
		return 0, 0, err
	}
	each := func(kind byte, fn func(parsedKey, []byte) error) {
		err = errors.Join(err, eachIn(ctx, s.data, orgKey(nil, kind, id), fn))
	}
	var want retainedTotals
	each(keyTotals, func(_ parsedKey, v []byte) (err error) { want, err = parseTotals(v); return err })
	each(keyRetained, func(_ parsedKey, v []byte) error {
		r, err := parseSealed(v)
		retained++
		if err != nil {
			return err
		}
		m, err := o.unseal(ctx, r.message, r.sealed)
		if err != nil {
			return err
		}
		return visit(nil, m)
	})
	each(keyCursor, func(k parsedKey, v []byte) error {
		c, err := parseCursor(v)
		queued += c.count
		if err != nil {
			return err
		}
		return s.checkQueue(ctx, &session{o: o, number: k.number}, c, visit)
	})
	if err == nil && retained != want.count {
		err = fmt.Errorf("there are %d retained messages instead of %d", retained, want.count)
	}
	return queued, retained, err
}

func (s *Snapshot) checkQueue(ctx context.Context, of *session, c cursor, visit messageVisitor) error {
	err := eachIn(ctx, s.data, numberKey(nil, keyGaps, of.o.id, of.number), func(k parsedKey, v []byte) error {
		g, err := parseGaps(k.rest, v)
		if err == nil {
			of.addGaps(g)
		}
		return err
	})
	if err != nil {
		return err
	}
	w, err := of.walk(ctx, s.data, c.low, c.next)
	if err != nil {
		return err
	}
	var found int64
	for err == nil && w.next() {
		if g := of.gaps[w.pack.first]; g == nil || !g.has(w.offset) {
			found++
			var entry stored
			entry, err = of.entryAt(ctx, s.data, w, 0, 0)
			if entry.message != nil {
				err = visit(of, entry.message)
			}
		}
	}
	if err = errors.Join(err, w.close()); err == nil && found != c.count {
		err = fmt.Errorf("a queue has %d messages instead of %d", found, c.count)
	}
	return err
}
