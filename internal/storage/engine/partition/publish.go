package partition

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A publication is a copy of a message, kept until a partition has accepted or finally refused it.
type publication struct {
	number   uint64
	message  engine.Message
	packetID uint16
	done     func(error)
}

// Publish implements engine.Session.
func (s *session) Publish(ctx context.Context, m *engine.Message, packetID uint16, done func(error)) {
	s.gate.pass(m, s.claim.MayWait)
	if !s.tryLock() {
		if s.claim.MayWait != nil {
			s.claim.MayWait()
		}
		if err := s.lock(ctx); err != nil {
			tell(done, err)
			return
		}
	}
	defer s.unlock()
	s.published++
	pub := &publication{number: s.published, message: *m, packetID: packetID, done: done}
	pub.message.Payload = slices.Clone(m.Payload)
	pub.message.Properties = m.Properties.Clone()
	s.inPublish = true
	s.send(ctx, pub)
	s.inPublish = false
}

// mayWait is engine.Claim.MayWait for the parts. The holder's MayWait may be called only on the holder's goroutine.
func (s *session) mayWait() {
	if s.inPublish && s.claim.MayWait != nil {
		s.claim.MayWait()
	}
}

// send gives a publication to the part of its topic. The caller has the turn.
func (s *session) send(ctx context.Context, pub *publication) {
	// Topics that stay where they are wait too: nobody reads during a pause, so queues would overflow.
	if s.watcher.paused.Load() || s.hasPostponed() {
		s.postpone(pub)
		return
	}
	partition := s.layout.Of(pub.message.Topic.String())
	p := s.partIn(partition)
	if p == nil || s.over.Load() {
		s.mayWait()
		if err := s.join(ctx, engine.Only(partition)); err != nil {
			s.answer(pub, err)
			return
		}
		p = s.partIn(partition)
	}
	recorded := pub.packetID != 0 && s.persistent
	if recorded {
		if before := s.noteReceived(pub.packetID, p); before != nil {
			p, recorded = before, false // that part recognises it as a duplicate
		}
	}
	s.unanswered.Add(1)
	p.Publish(ctx, &pub.message, pub.packetID, func(err error) {
		defer s.unanswered.Done()
		if err != nil && recorded {
			s.takeReceived(pub.packetID)
		}
		s.answer(pub, err)
	})
}

func (s *session) answer(pub *publication, err error) {
	if s.outlives(err) {
		s.postpone(pub)
		return
	}
	tell(pub.done, err)
}

func (s *session) hasPostponed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.postponed) > 0
}

// postpone schedules a publication to be sent again under the next layout. It does not block.
func (s *session) postpone(pub *publication) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.postponed = append(s.postponed, pub)
	if len(s.postponed) > 1 {
		return
	}
	go func() { // the holder waits for pub.done; it ends with the pause or the session
		s.turn <- struct{}{}
		defer s.unlock()
		s.republish(context.Background())
	}()
}

// republish returns when every publication has its answer. It sends the postponed ones again, in their
// first order. The caller has the turn, which holds further messages back.
func (s *session) republish(ctx context.Context) {
	for {
		s.unanswered.Wait()
		if !s.hasPostponed() {
			return
		}
		time.Sleep(pausePoll) // the node may not know of the pause yet
		err := s.follow(ctx, s.home)
		s.mu.Lock()
		postponed := s.postponed
		s.postponed = nil
		s.mu.Unlock()
		slices.SortFunc(postponed, func(a, b *publication) int { return cmp.Compare(a.number, b.number) })
		for _, pub := range postponed {
			if err != nil {
				tell(pub.done, err)
				continue
			}
			s.send(ctx, pub)
		}
	}
}

// flushTime bounds flush. It leaves half of a broker's timeout for the Close itself.
const flushTime = 5 * time.Second

// flush lets a client's last messages arrive if it leaves while the layout grows. A client does not wait for messages with QoS 0.
func (s *session) flush(ctx context.Context) {
	s.mu.Lock()
	growing := s.layout.Next > 0 || len(s.postponed) > 0
	s.mu.Unlock()
	if !growing && s.tryLock() {
		s.unlock()
		return
	}
	ctx, cancel := context.WithTimeout(ctx, flushTime)
	defer cancel()
	go func() { // it ends with the session
		defer cancel()
		s.turn <- struct{}{}
		defer s.unlock()
		s.republish(ctx)
	}()
	<-ctx.Done()
}
