package embedded

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// dropTimes are when the earliest and the latest of a session's dropped messages were published, in
// Unix milliseconds. 0: it is not known.
type dropTimes struct{ first, last int64 }

// add widens the times so that they include another, unless that is 0.
func (t *dropTimes) add(published int64) {
	if published == 0 {
		return
	}
	if t.first == 0 || published < t.first {
		t.first = published
	}
	t.last = max(t.last, published)
}

// dropTimesKey is where a session's dropTimes are kept. It is in no backup, and earlier releases ignore it.
func dropTimesKey(s *session) []byte {
	return binary.BigEndian.AppendUint64(appendText(metaKey("dropped/"), string(s.o.id)), s.number)
}

func (l *loop) loadDropTimes(s *session) error {
	value, closer, err := l.e.db.Get(dropTimesKey(s))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	r := reader{b: value}
	r.version()
	times := dropTimes{first: r.int64(), last: r.int64()}
	if r.end() == nil { // damaged times are no reason to refuse the store
		s.dropTimes = times
	}
	return closer.Close()
}

// countDropped records that a session has lost n messages, whose times are in s.dropTimes already.
func (l *loop) countDropped(s *session, n int64) {
	s.dropped += n
	l.store(s)
	value := binary.AppendUvarint([]byte{recordVersion}, uint64(s.dropTimes.first))
	l.building.set(dropTimesKey(s), binary.AppendUvarint(value, uint64(s.dropTimes.last)))
	l.tellDropped(s)
}

// publishedAt returns when the message of an entry was published, or 0 if that cannot be read at once.
func (l *loop) publishedAt(o *org, e *entryRecord) int64 {
	if l.lastOpened.number == e.message { // many full queues drop the same message
		return l.lastOpened.published
	}
	if o.sealer.Load() == nil {
		return 0
	}
	m, err := o.open(context.Background(), l.e.db, e)
	if err != nil {
		return 0
	}
	l.lastOpened.number, l.lastOpened.published = e.message, m.Received
	return m.Received
}

// missedDrop counts a message that never entered a queue.
type missedDrop struct {
	s         *session
	why       fullness // the session's limit that it met, if any
	published int64    // 0: now
}

func (d missedDrop) run(l *loop) {
	if d.s.gone {
		return
	}
	if d.published == 0 {
		d.published = millis(l.e.now())
	}
	if d.why != fullNot {
		d.s.note(d.why, quota.Dropped, 1)
	}
	d.s.dropTimes.add(d.published)
	l.countDropped(d.s, 1)
}

// dropWarnings is the least time between two warnings about the drops of one session.
const dropWarnings = time.Minute

// tellDropped warns of a session's drops. The first warning comes at once. Later drops are reported
// at the end of each interval, so that the last warning has the final count.
func (l *loop) tellDropped(s *session) {
	if _, recently := l.warnedOfDrops[s]; recently {
		return
	}
	l.warnedOfDrops[s] = s.dropped
	l.e.warn(s.describe(), engine.Dropping)
	time.AfterFunc(dropWarnings, func() { l.enqueue(dropsDue{s}) })
}

// dropsDue ends the interval after a warning about drops.
type dropsDue struct{ s *session }

func (d dropsDue) run(l *loop) {
	told := l.warnedOfDrops[d.s]
	delete(l.warnedOfDrops, d.s)
	if d.s.dropped != told {
		l.tellDropped(d.s)
	}
}
