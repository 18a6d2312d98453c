package localmqtt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A Session is a source's persistent session at its broker, with the connection to it.
//
// The invariants:
//   - A message is acknowledged only after its readings and marks are on disk. Until then the broker keeps it.
//   - A filter is on disk before it is subscribed, so that it can be removed whatever happens.
//   - An edit keeps the connection. Between two calls of Run, messages wait unacknowledged in its buffer.
//
// One goroutine at a time may use it.
type Session struct {
	sessions *Sessions
	record   record // changed only with the mutex of sessions held

	conn    *connection // nil while there is none
	readers []*Reader   // of the last Run
	commit  Commit      // likewise
	marks   []Mark      // that are not committed yet

	predecessor *Session // from Assign until TakeOver
}

// A Commit hands over the marks that have changed, to be stored together with all readings that
// have been reported since its last call. With durable, it returns nil only once they are on disk.
type Commit func(ctx context.Context, marks []Mark, durable bool) error

// A Reader takes the messages of a session for one version of a source.
type Reader struct {
	Source *plan.Source
	Report plan.Report

	points *points
	// unrefreshed are the filters of the points that have not received their retained messages on this connection.
	unrefreshed []topic.Filter
}

// A connection is the state of one network connection to the broker.
type connection struct {
	*client.Client
	subscribed bool           // the session has the filters of the readers, but for those that are refused
	refused    []topic.Filter // by the broker
	unanswered []answer       // for the messages that are committed, in their order

	absence absence // the last one
	backlog backlog

	ids            idSequence
	dropped        int       // messages for which no gap is reported yet
	droppedFrom    time.Time // the first of them was published after this
	publishedAfter time.Time // the last message with QoS 1 was published after about this
}

// Run reports the points of the readers as their messages arrive, until ctx ends or the connection
// fails. Each message goes to all readers, in their order. It may be called again, also with other
// readers; the first is the source as it is configured now.
func (s *Session) Run(ctx context.Context, readers []*Reader, commit Commit) error {
	s.commit = commit
	if err := s.setReaders(readers); err != nil {
		return err
	}
	if s.conn == nil {
		if err := s.connect(ctx, true); err != nil {
			return err
		}
	}
	interrupted := false // the next Run then goes on with the connection
	defer func() {
		if !interrupted { // also after a panic, which leaves messages unanswered
			s.disconnect(ctx)
		}
	}()
	err := s.serve(ctx)
	interrupted = ctx.Err() != nil && errors.Is(err, ctx.Err())
	return err
}

// setReaders prepares readers that are new. They inherit from the first of the last Run.
func (s *Session) setReaders(readers []*Reader) error {
	for _, r := range readers {
		if r.points != nil {
			continue
		}
		points, err := newPoints(r.Source, time.Now())
		if err != nil {
			return err
		}
		r.points = points
		var untouched map[int]int
		if len(s.readers) > 0 {
			old := s.readers[0]
			untouched = r.Source.Untouched(old.Source)
			points.inherit(old.points, untouched)
			r.unrefreshed = append(r.unrefreshed, old.unrefreshed...)
		}
		for i, filter := range points.filters {
			if _, same := untouched[i]; !same {
				r.unrefreshed = append(r.unrefreshed, filter)
			}
		}
	}
	s.readers = readers
	if s.conn != nil {
		if s.conn.subscribed && !s.conn.backlog.active {
			s.conn.absence = absence{} // the retained messages of an edit say nothing about it
		}
		s.conn.subscribed = false
	}
	return nil
}

// connect opens a connection, and notes whether the broker has kept the session. wasAway says
// that the source has had no other connection meanwhile.
func (s *Session) connect(ctx context.Context, wasAway bool) error {
	broker, err := s.sessions.broker(*s.readers[0].Source)
	if err != nil {
		return err
	}
	c, err := s.dial(ctx, broker)
	if err != nil {
		return err
	}
	now, present := time.Now(), c.Server().SessionPresent
	s.conn = &connection{Client: c, backlog: backlog{active: present, began: now}}
	if wasAway {
		s.noteReturn(present, now)
	}
	for _, r := range s.readers {
		r.unrefreshed = r.points.filters
	}
	switch {
	case !present:
		s.update(func(r *record) { r.Began, r.Filters = now, nil })
	case s.record.Began.IsZero():
		s.update(func(r *record) { r.Began, r.Resumed = now, true })
	}
	return nil
}

// dial asks for the persistent session, and falls back to a clean one if the broker allows no other.
func (s *Session) dial(ctx context.Context, broker *Broker) (*client.Client, error) {
	c, refusal := broker.dial(ctx, s.record.ClientID, false)
	if !mayRefuseSession(refusal) {
		return c, refusal
	}
	// Another id, because a clean session would discard the one that the broker may have.
	clean, err := broker.dial(ctx, randomClientID(), true)
	if err != nil {
		return nil, refusal
	}
	c, err = broker.dial(ctx, s.record.ClientID, false)
	if err != nil {
		s.sessions.config.Log.Warn("a local broker refuses a persistent session, so the source uses a clean one",
			"source", broker.Source.Name, "client_id", s.record.ClientID, "err", err)
		return clean, nil
	}
	clean.Abort() // the refusal has passed, as when the broker was starting
	return c, nil
}

// mayRefuseSession reports whether a broker's answer to CONNECT could be about the client id or the persistent session.
func mayRefuseSession(err error) bool {
	var refusal *client.Refusal
	if errors.As(err, &refusal) {
		return refusal.Code != mqtt.BadUserNameOrPassword
	}
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}

// disconnect ends the connection, if there is one. The broker keeps the session.
func (s *Session) disconnect(ctx context.Context) {
	if s.conn == nil {
		return
	}
	ctx = context.WithoutCancel(ctx)
	now := time.Now()
	s.reportDropped(now)
	// A connection that breaks may have been dead for as long as the keep-alive takes to notice.
	alive := now.Add(-keepAlive * 3 / 2)
	if err := s.conn.Close(ctx); err == nil || errors.Is(err, io.EOF) {
		alive = now
	}
	if alive.After(s.markedTime(s.record.aliveKey())) && !s.conn.backlog.active {
		s.noteAlive(alive)
	}
	_ = s.commitMarks(ctx, false) // only waiting for the disk can fail
	s.conn = nil
}

// mark sets a mark, which the next commit stores.
func (s *Session) mark(m Mark) {
	if s.sessions.config.Marks.Set(m) {
		s.marks = append(s.marks, m)
	}
}

// markedTime returns the time of a mark, or the zero time.
func (s *Session) markedTime(key uint64) time.Time {
	m, known := s.sessions.config.Marks.get(key)
	if !known {
		return time.Time{}
	}
	return time.Unix(0, m.Time)
}

// errNotStored hides a context's error from Run, which must not keep a connection with messages that it cannot acknowledge.
var errNotStored = errors.New("the readings are not stored")

func (s *Session) commitMarks(ctx context.Context, durable bool) error {
	marks := s.marks
	s.marks = nil
	if err := s.commit(ctx, marks, durable); err != nil {
		return fmt.Errorf("%w: %s", errNotStored, err.Error())
	}
	return nil
}

// update changes the session's record, and stores it.
func (s *Session) update(change func(*record)) {
	s.sessions.mu.Lock()
	change(&s.record)
	s.sessions.mu.Unlock()
	s.sessions.save()
}
