package localmqtt

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

const (
	answerWithin = 30 * time.Second
	checkEvery   = time.Second // for silent topics
	// A batch of messages shares one sync. It ends at these bounds, or when no message is ready.
	maxBatch      = 256
	maxBatchBytes = 256 << 10
	// backlogStartsWithin is how soon after CONNACK a broker is expected to send what it has queued.
	backlogStartsWithin = 100 * time.Millisecond
	// busyRound is a number of messages in one round trip that shows a backlog, however large the broker's window is.
	busyRound = 20
	// maxBacklogTime ends a backlog that cannot be distinguished from heavy traffic.
	maxBacklogTime = 30 * time.Second
)

// A backlog is the messages that the broker has queued during an absence.
//
// Nothing marks its end, but a broker keeps its window of unacknowledged messages full for as long as
// it has any. So the backlog is read in rounds: acknowledge all, ping, and count what arrives before
// the answer. With Mosquitto's window, 47 messages take rounds of 20, 20 and 7. The short one is the last.
type backlog struct {
	active  bool
	began   time.Time
	count   int  // of its messages so far
	window  int  // the largest round so far
	dropped bool // the packet ids have shown a loss
}

// An answer is an acknowledgement to send.
type answer struct {
	packet mqtt.Type
	id     uint16
}

// serve takes messages until ctx ends or something fails.
func (s *Session) serve(ctx context.Context) error {
	for {
		var err error
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		// Otherwise the backlog goes first: a full queue would drop the retained messages, or they would overtake it.
		case !s.conn.subscribed && (!s.conn.backlog.active || len(s.missingFilters()) > 0):
			err = s.subscribe(ctx)
		case s.conn.backlog.active:
			_, err = s.round(ctx, s.ping())
		default:
			err = s.listen(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// ping returns the request of the backlog's next round.
func (s *Session) ping() func(context.Context) error {
	c, first := s.conn.Client, s.conn.backlog.count == 0
	return func(ctx context.Context) error {
		if first {
			sleep.For(ctx, backlogStartsWithin)
		}
		if err := c.Ping(ctx); err != nil {
			return fmt.Errorf("the connection ended: %w", err)
		}
		return nil
	}
}

// listen takes messages until the next check is due or a backlog begins, and then does the check.
func (s *Session) listen(ctx context.Context) error {
	period, cancel := context.WithTimeout(ctx, checkEvery)
	defer cancel()
	for period.Err() == nil && !s.conn.backlog.active {
		if _, err := s.takeBatch(ctx, period); err != nil {
			return err
		}
		s.acknowledge()
	}
	now := time.Now()
	s.reportDropped(now)
	for _, r := range s.readers {
		r.Report(r.points.silent(now))
	}
	return nil
}

// round makes a request, and takes the messages that arrive before its answer, which would otherwise
// fill the client's buffer and block it. It acknowledges them at the end, and returns their number.
func (s *Session) round(ctx context.Context, request func(context.Context) error) (count int, err error) {
	var asking sync.WaitGroup
	defer asking.Wait()
	pending, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	var failure error
	asking.Go(func() {
		defer cancel()
		failure = request(pending)
	})
	for last := false; !last; {
		last = pending.Err() != nil // one more batch takes all that came before the answer
		n, err := s.takeBatch(ctx, pending)
		if err != nil {
			return 0, err
		}
		count += n
	}
	s.acknowledge()
	asking.Wait()
	if failure != nil {
		return 0, failure
	}
	if b := &s.conn.backlog; b.active {
		b.window = max(b.window, count)
		if count == 0 || count < min(b.window, busyRound) || time.Since(b.began) > maxBacklogTime {
			s.noteBacklogEnd()
			b.active = false
			s.noteAlive(time.Now())
		}
	}
	return count, nil
}

// takeBatch waits for a message until its second context ends, and commits it together with the other messages that are
// ready. It returns how many of them must be acknowledged.
func (s *Session) takeBatch(ctx, waitCtx context.Context) (int, error) {
	c := s.conn
	receiveCtx, cancel := context.WithCancel(waitCtx)
	defer cancel()
	var answers []answer
	taken := 0
	for bytes := 0; taken < maxBatch && bytes < maxBatchBytes; taken++ {
		m, err := c.Receive(receiveCtx)
		if err != nil {
			break
		}
		cancel()
		bytes += len(m.Payload)
		switch {
		case m.Released:
			answers = append(answers, answer{mqtt.PUBCOMP, m.PacketID()})
			continue
		case m.QoS == 1:
			answers = append(answers, answer{mqtt.PUBACK, m.PacketID()})
		case m.QoS == 2: // another client has left such a subscription in the session
			answers = append(answers, answer{mqtt.PUBREC, m.PacketID()})
		}
		s.take(&m, time.Now())
	}
	if taken == 0 {
		if err := c.Err(); err != nil {
			return 0, fmt.Errorf("the connection ended: %w", err)
		}
		return 0, nil
	}
	began := time.Now()
	if !c.backlog.active { // otherwise older messages still wait, also after another restart
		s.noteAlive(began)
	}
	if err := s.commitMarks(ctx, len(answers) > 0); err != nil { // commit point
		return 0, err
	}
	c.unanswered = append(c.unanswered, answers...)
	if time.Since(began) >= staleAfter && !c.backlog.active { // the disk was full
		c.absence = absence{from: began, to: time.Now(), qos0Named: true}
		c.backlog = backlog{active: true, began: time.Now()}
	}
	return len(answers), nil
}

// acknowledge answers the messages that are committed, in one write.
func (s *Session) acknowledge() {
	c := s.conn
	uncork := c.Cork()
	defer uncork()
	for _, a := range c.unanswered {
		_ = c.Answer(a.packet, a.id, mqtt.Success) // if the connection has ended, the message comes again
	}
	c.unanswered = nil
}

// take reports the samples of one message to each reader.
func (s *Session) take(m *client.Message, now time.Time) {
	c := s.conn
	waited := m.Retain
	if m.QoS > 0 {
		s.notePacketID(m.PacketID(), now)
		if c.backlog.active && !m.Retain {
			c.backlog.count++
			waited = true
		}
		if s.isRedelivery(m) {
			return
		}
	}
	for _, r := range s.readers {
		samples := r.points.receive(m.Topic, m.Payload, m.Retain, now)
		recorded, undated := false, false
		for i := range samples {
			x := &samples[i]
			if x.Value == nil {
				continue
			}
			s.noteValue(r.Source, x, m)
			recorded = recorded || !x.Unrecorded
			undated = undated || !x.Unrecorded && x.Time.IsZero()
		}
		if recorded && m.QoS == 0 {
			s.noteQoS0(m.Retain, now)
		}
		if undated && waited && c.absence.stale() {
			samples = append(samples, plan.Sample{Point: plan.WholeSource, Warning: c.absence.staleWarning()})
		}
		r.Report(samples)
	}
}
