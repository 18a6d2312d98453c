package dbrepair

import (
	"encoding/binary"

	"github.com/keepmq/keepmq/internal/storage/corruption"
)

const evidenceVersion = 1

// evidence says what had been synced at one moment. Every batch carries some,
// about the batches before it; the mark file has the evidence for the newest.
// Times are Unix microseconds, and no two batches of a run share one.
type evidence struct {
	at     uint64
	logs   []syncedLog
	owners []lastWrite
}

// A syncedLog is how much of a log is on disk.
type syncedLog struct {
	number, size uint64
	after        uint64 // every batch in it is later than this
}

// A lastWrite is the time of an owner's latest batch. These times chain an
// owner's batches together, so a link into a gap shows whose data was there.
type lastWrite struct {
	owner string
	at    uint64
}

func (e *evidence) append(b []byte) []byte {
	start := len(b)
	b = appendNumbers(b, evidenceVersion, e.at, uint64(len(e.logs)))
	for _, l := range e.logs {
		b = appendNumbers(b, l.number, l.size, l.after)
	}
	b = appendNumbers(b, uint64(len(e.owners)))
	for _, o := range e.owners {
		b = appendBytes(appendNumbers(b, o.at), o.owner)
	}
	return appendNumbers(b, uint64(corruption.Checksum(b[start:])))
}

// parseEvidence ignores whatever follows the evidence in b.
func parseEvidence(b []byte) (e evidence, ok bool) {
	d := decoder{b: b}
	version := d.number()
	e.at = d.number()
	for n := d.number(); n > 0 && !d.bad; n-- {
		e.logs = append(e.logs, syncedLog{d.number(), d.number(), d.number()})
	}
	for n := d.number(); n > 0 && !d.bad; n-- {
		e.owners = append(e.owners, lastWrite{at: d.number(), owner: string(d.bytes())})
	}
	sum := corruption.Checksum(b[:len(b)-len(d.b)])
	if d.number() != uint64(sum) || d.bad || version != evidenceVersion {
		return evidence{}, false
	}
	return e, true
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func appendBytes[T string | []byte](b []byte, v T) []byte {
	return append(appendNumbers(b, uint64(len(v))), v...)
}

// A decoder reads varints and length-prefixed bytes. After an error it yields zeros.
type decoder struct {
	b   []byte
	bad bool
}

func (d *decoder) fail() { d.b, d.bad = nil, true }

func (d *decoder) number() uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 {
		d.fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) bytes() []byte {
	n := d.number()
	if n > uint64(len(d.b)) {
		d.fail()
		return nil
	}
	v := d.b[:n]
	d.b = d.b[n:]
	return v
}
