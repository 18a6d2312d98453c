package embedded

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A walk goes over the stored entries of a queue, those among them that are gaps
// in their pack.
type walk struct {
	it         *pebble.Iterator
	from, upto engine.Offset
	begun      bool
	pack       pack          // the value it is at
	rest       reader        // of that value
	left       int           // entries in it
	following  engine.Offset // the first of them
	err        error         // why next reported false, unless that was the end

	// Where it is.
	offset engine.Offset
	entry  entryRecord // a view, until next is called
}

// walk returns a walk that begins before the first entry from one offset up to
// another.
func (s *session) walk(ctx context.Context, store pebble.Reader, from, upto engine.Offset) (*walk, error) {
	it, err := store.NewIterWithContext(ctx, &pebble.IterOptions{
		LowerBound: queueKey(nil, s.o.id, s.number, from-min(from, maxPack-1)),
		UpperBound: queueKey(nil, s.o.id, s.number, upto+1),
	})
	if err != nil {
		return nil, fmt.Errorf("read queue: %w", err)
	}
	key := queueKey(nil, s.o.id, s.number, from)
	if !it.SeekGE(key) || !bytes.Equal(it.Key(), key) {
		// It may be in a pack that begins before.
		if !it.SeekLT(key) {
			it.First()
		}
	}
	return &walk{it: it, from: from, upto: upto}, nil
}

// next goes to the next entry. It reports false if there is none, or err.
func (w *walk) next() bool {
	for {
		if w.left == 0 && !w.open() {
			return false
		}
		w.offset = w.following
		w.following++
		w.left--
		switch {
		case w.offset > w.upto:
			return false
		case w.offset < w.from:
			if w.pack.n > 1 {
				if _, w.err = w.rest.packed(); w.err != nil {
					return false
				}
			}
		case w.pack.n > 1:
			w.entry, w.err = parsePacked(w.rest.packed())
			w.entry.pack = w.pack
			return w.err == nil
		default:
			w.entry, w.err = parseEntry(w.rest.b)
			return w.err == nil
		}
	}
}

// open goes to the next value.
func (w *walk) open() bool {
	if w.begun {
		w.it.Next()
	}
	w.begun = true
	if !w.it.Valid() {
		w.err = w.it.Error()
		return false
	}
	w.err = w.parse()
	return w.err == nil
}

func (w *walk) parse() error {
	first, err := parseOffset(w.it.Key())
	if err != nil {
		return err
	}
	v, err := w.it.ValueAndErr()
	if err != nil {
		return err
	}
	w.following, w.left = first, 1
	w.pack, w.rest = pack{first: first}, reader{b: v}
	if isPack(v) {
		w.pack, w.rest, err = parsePack(first, v)
		w.left = w.pack.n
	}
	return err
}

// close ends the walk. It returns err, or one that came up since.
func (w *walk) close() error {
	if err := w.it.Close(); w.err == nil {
		w.err = err
	}
	if w.err != nil {
		return fmt.Errorf("read queue: %w", w.err)
	}
	return nil
}

// parseOffset returns the offset in the key of an entry or a pack.
func parseOffset(key []byte) (engine.Offset, error) {
	k, err := parseKey(key)
	if err != nil {
		return 0, err
	}
	if len(k.rest) != 8 {
		return 0, fmt.Errorf("%w: not the key of an entry", errRecord)
	}
	return engine.Offset(binary.BigEndian.Uint64(k.rest)), nil
}
