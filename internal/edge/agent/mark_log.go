package agent

import (
	"encoding/binary"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/edge/localmqtt"
)

const (
	marksFile   = "mqtt-marks"
	marksSource = "marks" // of its records
	marksHead   = 8       // bytes
	markSize    = 3 * 8
	// marksSlack is by how much the file may outgrow twice its live marks before it is rewritten.
	marksSlack   = 256 << 10
	maxMarksFile = 64 << 20
	// marksSyncEvery is the shortest time between two syncs of the file, which would double the cost of a busy source.
	marksSyncEvery = 10 * time.Second
)

// A markLog stores the marks of the MQTT sources, so that they count if and only if their readings
// are in the spool. They cannot be in the spool itself, which an older agent must be able to read.
//
// It is a write-ahead log. The marks of a batch are written first, with the number that the batch's last
// reading will get. At the next start, they are ignored if the spool has not reached that number:
//
//	the agent is killed            marks    the broker's redelivery is
//	before the spool is written    ignored  taken
//	before it has acknowledged     count    recognised, and only acknowledged
//
// A power cut may lose the marks that are not synced yet. That repeats a message, and never loses one.
//
// The file begins with a random number, from which its key is derived like a segment's. Records as in
// the spool follow, sealed too, because the digest of a value can be guessed. One goroutine at a time uses it.
type markLog struct {
	disk disk
	keys spoolKeys
	log  *slog.Logger

	sealing   segment // names the key of the file
	size      int64   // of the part that counts; 0: the file must be rewritten first
	pending   int64   // bytes after that, which wait for their readings
	compacted int64   // the size after the last rewrite
	synced    time.Time
	lastSeq   uint64 // of the last reading that is known to be in the spool
}

// openMarkLog returns the log, and the marks in it. The spool's keys must be set.
func openMarkLog(d disk, s *spool) (*markLog, *localmqtt.Marks) {
	l := &markLog{disk: d, keys: s.keys, log: s.log, lastSeq: max(s.lastStamp().Seq, s.protect.Load().Completed)}
	marks := l.read()
	if len(marks.All()) > 0 {
		l.rewrite(marks) // before other readings get the numbers of marks that do not count
	} else if err := ignoreMissing(d.Remove(marksFile)); err != nil {
		l.log.Warn("cannot delete the record of local messages", "file", marksFile, "err", err)
	}
	return l, marks
}

// read returns the marks that count, up to the first record that is incomplete.
func (l *markLog) read() *localmqtt.Marks {
	marks := new(localmqtt.Marks)
	b, err := readFile(l.disk, marksFile, maxMarksFile)
	if ignoreMissing(err) != nil {
		l.log.Warn("the record of local messages cannot be read; retained ones may be taken again", "file", marksFile, "err", err)
	}
	if len(b) < marksHead {
		return marks
	}
	sealing := segment{first: binary.BigEndian.Uint64(b), sealed: len(l.keys.keys) > 0}
	for b = b[marksHead:]; ; {
		r, n, err := decodeRecord(b)
		if err != nil || r.seq > l.lastSeq {
			return marks
		}
		b = b[n:]
		opened := []record{r}
		if l.keys.open(sealing, opened) != nil {
			return marks
		}
		for rest := opened[0].payload; len(rest) >= markSize; rest = rest[markSize:] {
			key, at, digest := binary.BigEndian.Uint64(rest), binary.BigEndian.Uint64(rest[8:]), binary.BigEndian.Uint64(rest[16:])
			marks.Set(localmqtt.Mark{Key: key, Time: int64(at), Digest: digest})
		}
	}
}

// encode appends the records of marks that count once the spool has the reading lastSeq.
func (l *markLog) encode(b []byte, sealing segment, lastSeq uint64, marks []localmqtt.Mark) []byte {
	for some := range slices.Chunk(marks, maxPayload/markSize) {
		var payload []byte
		for _, m := range some {
			payload = binary.BigEndian.AppendUint64(payload, m.Key)
			payload = binary.BigEndian.AppendUint64(payload, uint64(m.Time))
			payload = binary.BigEndian.AppendUint64(payload, m.Digest)
		}
		b = appendRecord(b, l.keys.seal(sealing, record{seq: lastSeq, source: marksSource, payload: payload}))
	}
	return b
}

// rewrite replaces the file by one that has each mark once. After a failure, nothing is appended until it succeeds.
func (l *markLog) rewrite(marks *localmqtt.Marks) {
	sealing := segment{first: rand.Uint64(), sealed: len(l.keys.keys) > 0}
	b := l.encode(binary.BigEndian.AppendUint64(nil, sealing.first), sealing, 0, marks.All())
	l.size = 0
	if writeAtomic(l.disk, marksFile, b) == nil {
		l.sealing, l.size, l.compacted = sealing, int64(len(b)), int64(len(b))
	}
}

// prepare writes the marks of a batch whose last reading will have the number lastSeq. Call finish
// once the spool has been written. A failure is no reason to hold readings back: see markLog.
func (l *markLog) prepare(lastSeq uint64, marks []localmqtt.Mark) {
	if len(marks) == 0 {
		return
	}
	if l.size == 0 || l.size > 2*l.compacted+marksSlack {
		l.rewrite(l.read())
	}
	if l.size == 0 {
		return
	}
	b := l.encode(nil, l.sealing, lastSeq, marks)
	l.pending = int64(len(b))
	err := l.change(func(f file) error {
		_, err := f.WriteAt(b, l.size)
		if err != nil || time.Since(l.synced) < marksSyncEvery {
			return err
		}
		l.synced = time.Now()
		return f.Sync()
	})
	if err != nil {
		l.size, l.pending = 0, 0
	}
}

// finish ends a batch. lastSeq is the spool's last number now, and stored whether the batch is in it.
func (l *markLog) finish(lastSeq uint64, stored bool) {
	pending := l.pending
	l.pending = 0
	if stored {
		l.size += pending
		l.lastSeq = lastSeq
		return
	}
	if pending > 0 { // other readings will get these numbers
		_ = l.change(func(f file) error { return errors.Join(f.Truncate(l.size), f.Sync()) }) // the next batch has these marks again
	}
}

// sync makes all marks durable.
func (l *markLog) sync() {
	if l.size > 0 {
		_ = l.change(file.Sync) // see markLog for what a failure costs
	}
}

func (l *markLog) change(do func(file) error) error {
	f, err := l.disk.Open(marksFile, os.O_WRONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	return do(f)
}
