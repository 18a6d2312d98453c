package embedded

import (
	"fmt"
	"maps"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// CheckStore checks what must be true of the store in a folder whenever its
// engine ends, by whatever end.
func CheckStore(fs vfs.FS, dir string) error {
	db, err := pebble.Open(dir, &pebble.Options{FS: fs, FormatMajorVersion: pebbleFormat, ErrorIfNotExists: true, Logger: pebbleLogger{}})
	if err != nil {
		return err
	}
	defer db.Close()
	it, err := db.NewIter(nil)
	if err != nil {
		return err
	}
	defer it.Close()
	sessions := map[uint64]bool{}
	garbage := map[uint64]bool{}
	cursors := map[uint64]cursor{}
	entries := map[uint64]cursor{} // counted
	stored, counted := map[uint64]bool{}, map[uint64]uint64{}
	needed := map[uint64]uint64{}
	noted := map[gapsAt]*gaps{}
	retained, totals := map[engine.PartitionID]retainedTotals{}, map[engine.PartitionID]retainedTotals{}
	for it.First(); it.Valid(); it.Next() {
		if it.Key()[1] == keyMeta || it.Key()[1] == keyExpiry {
			continue
		}
		k, err := parseKey(it.Key())
		if err != nil {
			return err
		}
		switch k.kind {
		case keySession:
			sessions[k.number] = true
		case keyGarbage:
			garbage[k.number] = true
		case keyCursor:
			if cursors[k.number], err = parseCursor(it.Value()); err != nil {
				return err
			}
		case keyMessage:
			stored[k.number] = true
		case keyRefs:
			if counted[k.number], err = parseNumber(it.Value()); err != nil {
				return err
			}
		case keyRetained:
			rec, err := parseSealed(it.Value())
			if err != nil {
				return err
			}
			t := retained[k.org]
			retained[k.org] = retainedTotals{t.count + 1, t.bytes + retainedSize(string(k.rest), rec.sealed)}
		case keyTotals:
			if totals[k.org], err = parseTotals(it.Value()); err != nil {
				return err
			}
		case keyGaps:
			g, err := parseGaps(k.rest, it.Value())
			if err != nil {
				return err
			}
			noted[gapsAt{k.number, g.first}] = g
		case keyQueue:
			w := &walk{it: it, begun: true, upto: ^engine.Offset(0)}
			if err := w.parse(); err != nil {
				return err
			}
			g := noted[gapsAt{k.number, w.pack.first}]
			delete(noted, gapsAt{k.number, w.pack.first})
			if g != nil && g.n != w.pack.n {
				return fmt.Errorf("session %x: gaps %+v in a pack of %d", k.number, g, w.pack.n)
			}
			there := false
			for w.left > 0 && w.next() {
				if g != nil && g.has(w.offset) || w.pack.n > 1 && w.offset < cursors[k.number].low {
					continue
				}
				there = true
				if !w.entry.inline && !w.entry.released {
					needed[w.entry.message]++
				}
				c := entries[k.number]
				c.count++
				c.bytes += w.entry.size
				c.next = w.offset + 1
				if c.low == 0 {
					c.low = w.offset
				}
				entries[k.number] = c
			}
			if w.err != nil {
				return w.err
			}
			if !there {
				return fmt.Errorf("session %x: all of the pack at %d is removed, and it is there", k.number, w.pack.first)
			}
		}
	}
	if err := it.Error(); err != nil {
		return err
	}
	if len(noted) > 0 {
		return fmt.Errorf("gaps without their packs: %v", noted)
	}
	if !maps.Equal(retained, totals) {
		return fmt.Errorf("retained %v, counted %v", retained, totals)
	}
	for n, c := range entries {
		if !sessions[n] {
			if !garbage[n] {
				return fmt.Errorf("session %x is not there and its queue is: %+v", n, c)
			}
			continue
		}
		w := cursors[n]
		if w.count != c.count || w.bytes != c.bytes || w.next < c.next || w.low > c.low {
			return fmt.Errorf("session %x: cursor %+v, entries %+v", n, w, c)
		}
	}
	for n, c := range cursors {
		if entries[n].count != c.count || !sessions[n] {
			return fmt.Errorf("session %x: cursor %+v, entries %+v", n, c, entries[n])
		}
	}
	for n, c := range needed {
		if !stored[n] || counted[n] != c {
			return fmt.Errorf("message %x: stored %v, counted %d, needed by %d", n, stored[n], counted[n], c)
		}
	}
	for n := range stored {
		if needed[n] == 0 {
			return fmt.Errorf("message %x: nobody needs it", n)
		}
	}
	for n := range counted {
		if needed[n] == 0 {
			return fmt.Errorf("message %x: counted, and nobody needs it", n)
		}
	}
	return nil
}

type gapsAt struct {
	session uint64
	pack    engine.Offset
}

// QueueSize returns how many bytes the queues in a folder take.
func QueueSize(t *testing.T, fs *vfs.MemFS, dir string) (size int) {
	t.Helper()
	db, err := pebble.Open(dir, &pebble.Options{FS: fs.CrashClone(vfs.CrashCloneCfg{}), FormatMajorVersion: pebbleFormat, Logger: pebbleLogger{}})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for _, kind := range [...]byte{keyQueue, keyGaps} {
		it, err := db.NewIter(&pebble.IterOptions{LowerBound: kindKey(nil, kind), UpperBound: kindKey(nil, kind+1)})
		if err != nil {
			t.Fatal(err)
		}
		for it.First(); it.Valid(); it.Next() {
			size += len(it.Value())
		}
		if err := it.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return size
}

// SessionRecord1 returns a stored session as the first format had it.
func SessionRecord1(record []byte) []byte {
	s, err := parseSession(record)
	if err != nil {
		panic(err)
	}
	s.queueBytes, s.endWhenFull = 0, false
	b := s.append(nil)
	b[0] = 1
	return b[:len(b)-2]
}

// Waiting tells what waits to be committed, or "" if nothing does and nothing is
// counted that does not.
func (e *Engine) Waiting() (found string) {
	l := e.loop
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pool.bytes != 0 || len(l.pool.lines) != 0 {
		return fmt.Sprintf("%d bytes wait, and %d organisations", l.pool.bytes, len(l.pool.lines))
	}
	e.orgs.Range(func(id, v any) bool {
		if ln := v.(*org).line; ln.held != 0 || ln.first != nil || ln.last != nil {
			found = fmt.Sprintf("organisation %s: %+v", id, ln)
		}
		return found == ""
	})
	return found
}

// Recent returns how many bytes of queued messages are in memory.
func (e *Engine) Recent() int64 { return e.recent.Load() }

// Flush moves what is in the logs into tables.
func (e *Engine) Flush() error { return e.db.Flush() }

// StopSweeper leaves the sweeper's work to the test.
func (e *Engine) StopSweeper() { e.sweeper.stop() }

// FindGarbage finds an ended session as the sweeper does, and returns the rest of that step.
func (e *Engine) FindGarbage(t *testing.T) (finish func()) {
	s := &sweeper{e: e, ctx: t.Context()}
	mark := e.wipes.mark()
	key, value, err := s.nextGarbage(kindKey(nil, keyGarbage))
	if err != nil || key == nil {
		t.Fatal("no ended session:", err)
	}
	return func() {
		op, err := s.readGarbage(key, parseHandoverScope(value), mark)
		if err != nil {
			t.Fatal(err)
		}
		if err := e.loop.do(s.ctx, op, op.waiter); err != nil {
			t.Fatal(err)
		}
	}
}
