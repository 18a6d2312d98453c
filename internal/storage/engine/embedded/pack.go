package embedded

import (
	"encoding/binary"
	"fmt"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A pack is what several entries of a queue are stored as, which came with the
// same batch: one key and one value cost less to write, to merge and to read than
// dozens. n below 2 stands for an entry with a key of its own.
//
// Only those entries are packed to which nothing ever happens but that they are
// removed. Where a queue begins is in its cursor, so what is removed in order needs
// no record; what is not is noted as gaps, until the whole pack is removed.
type pack struct {
	first engine.Offset
	n     int
}

const (
	packVersion  = 2 // of a value at a queue key, where recordVersion is a single entry
	packHeader   = 2 // version, number of entries
	entryHeader  = 4 // the length of an entry
	maxPack      = 64
	maxPackBytes = 32 << 10
	maxPacked    = 4 << 10 // of the message of an entry: a longer one gains nothing
)

// packable reports whether an entry may be packed. One that expires is in the
// index, one with QoS 2 is written again when it is released, and the message of
// several queues is counted.
func (e *entryRecord) packable() bool {
	return e.inline && e.expires == 0 && e.qos == 1 && len(e.sealed) <= maxPacked
}

// A packing is a pack that is being built.
type packing struct {
	pack
	s     *session
	value []byte
}

// pack adds the next entry of a queue to the pack that the batch being built has
// for it.
func (l *loop) pack(s *session, o engine.Offset, e *entryRecord) *packing {
	p := s.packing
	if p == nil || p.first+engine.Offset(p.n) != o || p.n == maxPack || len(p.value) >= maxPackBytes {
		p = l.building.newPacking()
		*p = packing{pack: pack{first: o}, s: s, value: append(p.value[:0], packVersion, 0)}
		s.packing = p
	}
	start := len(p.value)
	p.value = e.append(append(p.value, make([]byte, entryHeader)...))
	binary.BigEndian.PutUint32(p.value[start:], uint32(len(p.value)-start-entryHeader))
	p.n++
	return p
}

// newPacking returns the space for one more pack, which the batch keeps.
func (b *batch) newPacking() *packing {
	n := len(b.packs)
	if n < cap(b.packs) {
		b.packs = b.packs[:n+1]
	} else {
		b.packs = append(b.packs, nil)
	}
	if b.packs[n] == nil {
		b.packs[n] = &packing{}
	}
	return b.packs[n]
}

// maxPackSpace bounds the space that a batch keeps for the packs of later ones.
const maxPackSpace = 1 << 20

// emptyPacks returns the space of packs that are written.
func emptyPacks(packs []*packing) []*packing {
	size := 0
	for _, p := range packs {
		p.s = nil
		size += cap(p.value)
	}
	if size > maxPackSpace {
		return nil
	}
	return packs[:0]
}

// sealPacks writes the packs of a batch.
func (l *loop) sealPacks(b *batch) {
	for _, p := range b.packs {
		p.s.packing = nil
		if p.s.gone {
			continue
		}
		l.key = queueKey(l.key[:0], p.s.o.id, p.s.number, p.first)
		if p.n == 1 {
			b.set(l.key, p.value[packHeader+entryHeader:])
			continue
		}
		p.value[1] = byte(p.n)
		b.set(l.key, p.value)
	}
}

func isPack(value []byte) bool { return len(value) > 0 && value[0] == packVersion }

// parsePack takes the header off a pack. Its entries are still to be read.
func parsePack(first engine.Offset, b []byte) (p pack, entries reader, err error) {
	if len(b) < packHeader {
		return p, entries, fmt.Errorf("%w: too short for a pack", errRecord)
	}
	if p = (pack{first, int(b[1])}); p.n < 2 || p.n > maxPack {
		return p, entries, fmt.Errorf("%w: a pack of %d entries", errRecord, p.n)
	}
	return p, reader{b: b[packHeader:]}, nil
}

// packed reads the next entry of a pack, which is still to be parsed.
func (r *reader) packed() ([]byte, error) {
	n := r.take(entryHeader)
	if n == nil {
		return nil, r.err
	}
	b := r.take(int(binary.BigEndian.Uint32(n)))
	return b, r.err
}

func parsePacked(b []byte, err error) (entryRecord, error) {
	if err != nil {
		return entryRecord{}, err
	}
	e, err := parseEntry(b)
	if err == nil && !e.packable() {
		err = fmt.Errorf("%w: an entry that does not belong into a pack", errRecord)
	}
	return e, err
}
