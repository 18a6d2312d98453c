package localmqtt

import (
	"context"
	"time"
)

// takeOverWithin bounds TakeOver, for which an edit waits.
const takeOverWithin = 10 * time.Second

// TakeOver moves a source from its last session to this one, after an edit has changed its client id. Call
// it after Assign, with the arguments of the next Run. For other sources it does nothing.
//
// The new session subscribes before the old one unsubscribes, and the old one is then read to its end.
// So no message is lost, but one that is published between those two steps is taken twice.
func (s *Session) TakeOver(ctx context.Context, readers []*Reader, commit Commit) {
	old := s.predecessor
	if old == nil {
		return
	}
	s.predecessor = nil
	ctx, cancel := context.WithTimeout(ctx, takeOverWithin)
	defer cancel()
	began := time.Now()
	s.readers, s.commit = old.readers, commit
	err := s.subscribeBeside(ctx, readers)
	if err == nil {
		old.readers, old.commit = readers, commit
		err = old.drain(ctx)
	}
	old.disconnect(ctx)
	if err != nil {
		s.disconnect(ctx)
	}
	if err != nil && !s.record.Began.IsZero() { // otherwise its first connection reports the gap
		s.reportGap(gapMoved, began, time.Now(), 0)
	}
	s.inheritMarks(old)
}

// subscribeBeside connects and subscribes while another session still has the source's messages, so there is no absence.
func (s *Session) subscribeBeside(ctx context.Context, readers []*Reader) error {
	if err := s.setReaders(readers); err != nil {
		return err
	}
	if err := s.connect(ctx, false); err != nil {
		return err
	}
	return s.subscribe(ctx)
}

// drain removes all filters from the session, and takes what the broker has queued until then.
func (s *Session) drain(ctx context.Context) error {
	c, filters := s.conn, s.record.Filters
	if _, err := s.round(ctx, func(ctx context.Context) error { return removeFilters(ctx, c.Client, filters) }); err != nil {
		return err
	}
	s.update(func(r *record) { r.Filters = nil })
	for {
		count, err := s.round(ctx, c.Ping)
		if err != nil || count == 0 {
			return err
		}
	}
}

// inheritMarks copies from the source's old session until when that was connected, and whether the devices use QoS 0.
func (s *Session) inheritMarks(old *Session) {
	for _, key := range []func(*record) uint64{(*record).aliveKey, (*record).qos0Key} {
		if m, known := s.sessions.config.Marks.get(key(&old.record)); known {
			s.mark(Mark{Key: key(&s.record), Time: m.Time})
		}
	}
}
