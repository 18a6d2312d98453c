package embedded

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/engine"
)

// maxHold is how long Snapshot may keep everybody waiting.
const maxHold = 500 * time.Millisecond

// A Snapshot is all that an engine keeps at one moment. Close it before the engine.
type Snapshot struct {
	e    *Engine
	data *pebble.Snapshot
}

// Snapshot takes a snapshot, and hands out no later message until resume is called.
// Meanwhile the caller takes snapshots of whatever stores its place in a queue, so
// that none of them is ahead. resume reports whether it came in time.
func (e *Engine) Snapshot() (s engine.Snapshot, resume func() bool, err error) {
	if err := e.health.failure(); err != nil {
		return nil, nil, err
	}
	e.loop.turn.Lock()
	late := time.AfterFunc(maxHold, e.loop.turn.Unlock)
	return &Snapshot{e, e.db.NewSnapshot()}, func() bool {
		inTime := late.Stop()
		if inTime {
			e.loop.turn.Unlock()
		}
		return inTime
	}, nil
}

// Close frees the snapshot.
func (s *Snapshot) Close() error { return s.data.Close() }

// Export returns the records of an organisation, for Import.
func (s *Snapshot) Export(ctx context.Context, id auth.OrgID) func(add func(key, value []byte) error) error {
	return func(add func(key, value []byte) error) error {
		for _, kind := range orgKinds {
			if err := eachIn(ctx, s.data, orgKey(nil, kind, id), func(k parsedKey, v []byte) error { return add(k.whole, v) }); err != nil {
				return err
			}
		}
		return nil
	}
}

// Check decrypts every queued and retained message of an organisation, and compares
// their numbers with the stored counts.
func (s *Snapshot) Check(ctx context.Context, id auth.OrgID) (queued, retained int64, err error) {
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
		if retained++; err == nil {
			_, err = o.unseal(ctx, r.message, r.sealed)
		}
		return err
	})
	each(keyCursor, func(k parsedKey, v []byte) error {
		c, err := parseCursor(v)
		if queued += c.count; err != nil {
			return err
		}
		return s.checkQueue(ctx, &session{o: o, number: k.number}, c)
	})
	if err == nil && retained != want.count {
		err = fmt.Errorf("there are %d retained messages instead of %d", retained, want.count)
	}
	return queued, retained, err
}

func (s *Snapshot) checkQueue(ctx context.Context, of *session, c cursor) error {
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
			_, err = of.entryAt(ctx, s.data, w, 0, 0)
		}
	}
	if err = errors.Join(err, w.close()); err == nil && found != c.count {
		err = fmt.Errorf("a queue has %d messages instead of %d", found, c.count)
	}
	return err
}
