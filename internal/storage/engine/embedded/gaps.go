package embedded

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// gaps are the entries of a pack that are removed while others are not.
type gaps struct {
	pack
	s       *session
	gone    uint64 // bit i: the entry first+i; written under the lock of the session
	size    int64  // of those removed by this process
	stored  bool   // there is a record of it
	changed bool   // it is in the list of the batch
	apart   bool   // the others have keys of their own by now
}

func (g *gaps) all() bool { return g.gone == ^uint64(0)>>(maxPack-g.n) }

func (g *gaps) has(o engine.Offset) bool {
	return o >= g.first && o < g.first+engine.Offset(g.n) && g.gone>>(o-g.first)&1 != 0
}

// before returns the bits of the entries below an offset.
func (p pack) before(o engine.Offset) uint64 {
	if o <= p.first {
		return 0
	}
	return 1<<min(uint64(o-p.first), uint64(p.n)) - 1
}

// removePacked takes an entry out of its pack, and the pack out of the store with
// the last one.
func (l *loop) removePacked(s *session, o engine.Offset, m meta) {
	g := s.gaps[m.pack.first]
	if g == nil {
		g = &gaps{pack: m.pack, s: s, gone: m.pack.before(s.cursor.low)}
		s.addGaps(g)
	}
	s.mu.Lock()
	g.gone |= 1 << (o - g.first)
	s.mu.Unlock()
	switch {
	case g.apart:
		l.removeKey(s, o)
	case g.all():
		l.removeKey(s, g.first)
		l.forgetGaps(g)
	default:
		g.size += m.size
		s.wasted += m.size
		if !g.changed {
			g.changed = true
			l.building.gaps = append(l.building.gaps, g)
		}
		if s.wasted > s.cursor.bytes+maxPackBytes {
			l.takeApart(s)
		}
	}
	if g.all() {
		s.mu.Lock()
		delete(s.gaps, g.first)
		if s.cuts.has(o) || o+1 < g.first+engine.Offset(g.n) { // a reader may still find the pack on disk, and must skip all of it
			for i := range engine.Offset(g.n) {
				s.cuts = s.cuts.with(g.first + i)
				delete(s.removed, g.first+i)
			}
		}
		s.mu.Unlock()
	}
}

func (s *session) addGaps(g *gaps) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.gaps == nil {
		s.gaps = map[engine.Offset]*gaps{}
	}
	s.gaps[g.first] = g
}

func (l *loop) removeKey(s *session, o engine.Offset) {
	l.key = queueKey(l.key[:0], s.o.id, s.number, o)
	l.building.delete(l.key)
}

// forgetGaps removes the record of gaps, whose pack is not there any more.
func (l *loop) forgetGaps(g *gaps) {
	g.s.wasted -= g.size
	if g.stored {
		l.key = gapsKey(l.key[:0], g.s.o.id, g.s.number, g.first)
		l.building.delete(l.key)
	}
}

// takeApart gives the entries that are left of a pack keys of their own. Without
// that, who acknowledges all but one of each pack would have the store keep much more
// than counts against the limits of the queue.
func (l *loop) takeApart(s *session) {
	for _, g := range s.gaps {
		if !g.apart {
			if err := l.unpack(g); err != nil && l.failed() == nil {
				l.e.log.Error("cannot take a part of a queue apart", "org", s.o.id, "err", err)
			}
			return
		}
	}
}

func (l *loop) unpack(g *gaps) error {
	if err := l.failed(); err != nil {
		return err
	}
	s := g.s
	v, closer, err := l.e.db.Get(queueKey(nil, s.o.id, s.number, g.first))
	if err != nil {
		return fmt.Errorf("read queue: %w", err)
	}
	defer closer.Close()
	p, rest, err := parsePack(g.first, v)
	entries := make([][]byte, p.n)
	for i := range entries {
		if err == nil {
			entries[i], err = rest.packed()
		}
	}
	if err != nil {
		return fmt.Errorf("read queue: %w", err)
	}
	l.removeKey(s, g.first)
	for i, e := range entries {
		if o := g.first + engine.Offset(i); !g.has(o) {
			l.key = queueKey(l.key[:0], s.o.id, s.number, o)
			l.building.set(l.key, e)
		}
	}
	l.forgetGaps(g)
	g.apart, s.unpacked = true, l.building.sequence
	return nil
}

// sealGaps writes those gaps that the cursors do not tell.
func (l *loop) sealGaps(b *batch) {
	for _, g := range b.gaps {
		g.changed = false
		if g.s.gone || g.apart || g.all() || g.gone&^g.before(g.s.cursor.low) == 0 {
			continue
		}
		g.stored = true
		l.key = gapsKey(l.key[:0], g.s.o.id, g.s.number, g.first)
		l.value = g.append(l.value[:0])
		b.set(l.key, l.value)
	}
}

func (g *gaps) append(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(append(dst, recordVersion, byte(g.n)), g.gone)
}

func parseGaps(rest, b []byte) (*gaps, error) {
	k := reader{b: rest}
	g := &gaps{stored: true}
	g.first = engine.Offset(k.uint64())
	if err := k.end(); err != nil {
		return nil, err
	}
	r := reader{b: b}
	r.version()
	g.n = int(r.byte())
	g.gone = r.uint64()
	if g.n < 2 || g.n > maxPack || g.gone&^(^uint64(0)>>(maxPack-g.n)) != 0 || g.all() {
		r.fail("impossible gaps in a pack")
	}
	return g, r.end()
}

func (l *loop) loadGaps(k parsedKey, v []byte) error {
	s, err := l.find(k)
	if err != nil {
		return err
	}
	g, err := parseGaps(k.rest, v)
	if err != nil {
		return err
	}
	g.s = s
	s.addGaps(g)
	g.gone |= g.before(s.cursor.low)
	for i := range engine.Offset(g.n) {
		if o := g.first + i; o >= s.cursor.low && g.has(o) {
			if s.removed == nil {
				s.removed = map[engine.Offset]struct{}{}
			}
			s.removed[o] = struct{}{}
		}
	}
	return nil
}

// there takes out of what was found on disk what is removed. The caller holds mu.
func (s *session) there(found []stored) []stored {
	if len(s.gaps) == 0 {
		return found
	}
	return slices.DeleteFunc(found, func(r stored) bool {
		g := s.gaps[r.meta.pack.first]
		return g != nil && g.has(r.offset)
	})
}
