package agent

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// answersWithin is how long the first answer to a batch waits for the others. Together they
// cost one write of the position, and one packet.
const answersWithin = time.Second

// hold returns how much longer spooled readings must wait for their batch. The collector alone handles batches of up to
// maxBuffered, unless sources make it end them early. A backlog never waits.
func (f *flow) hold() time.Duration {
	batch := f.batch()
	switch {
	case f.spool.nextSeq() >= f.next+fullBatch:
		return 0
	case batch > maxBuffered:
		return time.Until(f.caughtUp.Add(batch - maxBuffered)) // they have waited in the collector too
	case batch > 0 && f.hurried():
		return time.Until(f.caughtUp.Add(batch))
	}
	return 0
}

// sendBatch publishes the readings that wait, in one write if it can.
func (f *flow) sendBatch(ctx context.Context) error {
	uncork := f.c.Cork()
	defer uncork()
	first := f.next
	err := f.fill(ctx)
	f.caughtUp = time.Time{}
	if f.next != first && f.next == f.spool.nextSeq() && f.position.Turn == nil {
		f.caughtUp = time.Now()
	}
	return err
}

// nextAnswer returns an answer that has arrived. If a reading is still unanswered, it waits until deadline.
func (f *flow) nextAnswer(deadline time.Time) (a client.Ack, ok bool) {
	select {
	case a = <-f.acks:
		return a, true
	default:
	}
	unanswered := slices.ContainsFunc(f.all, func(u underway) bool { return u.stage == published })
	if !unanswered || !time.Now().Before(deadline) {
		return a, false
	}
	select {
	case a = <-f.acks:
		return a, true
	case <-time.After(time.Until(deadline)):
		return a, false
	}
}
