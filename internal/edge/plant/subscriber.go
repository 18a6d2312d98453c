package plant

import (
	"context"
	"maps"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/edge/localmqtt"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// reconnectWithin is the longest pause between two attempts to reach a broker. Messages with QoS 0
// are lost meanwhile, while a machine that is polled only gives its next value later.
const reconnectWithin = time.Second

// subscribe makes the board of an MQTT source read from a session. Its events then wait for the
// session's next commit, instead of being kept one by one.
func (b *board) subscribe(ctx context.Context, session *localmqtt.Session, commit Commit) {
	var events []Event
	b.keep = func(e Event) { events = append(events, e) }
	readers := []*localmqtt.Reader{{Source: &b.source, Report: b.report}}
	if b.standby != nil {
		b.standby.keep = b.keep
		readers = append(readers, &localmqtt.Reader{Source: &b.standby.source, Report: b.reportStandby})
	}
	commitEvents := func(ctx context.Context, marks []localmqtt.Mark, durable bool) error {
		batch := events
		events = nil
		return commit(ctx, batch, marks, durable)
	}
	session.TakeOver(ctx, readers, commitEvents)
	b.read = func(ctx context.Context, _ plan.Report) error { return session.Run(ctx, readers, commitEvents) }
}

// maxRetryDelay returns how long the board may wait at most after an error.
func (b *board) maxRetryDelay(err error) time.Duration {
	code := errs.CodeOf(err)
	refused := code == errs.Unauthenticated || code == errs.Denied // fast retries would only fill the broker's log
	if b.source.MQTT() && !refused {
		return reconnectWithin
	}
	return mostRest
}

// inherit gives a board that has not started the values, deadbands and problems of the points
// that an edit has not touched. old must have stopped.
func (b *board) inherit(old *board) {
	old.mu.Lock()
	b.warning = old.warning
	if b.source.Equal(&old.source) { // only its trial has ended
		b.up, b.fault = old.up, old.fault
	}
	for i, was := range b.source.Untouched(&old.source) {
		b.points[i] = old.points[was].clone()
	}
	old.mu.Unlock()
	b.useNames(b.names)
}

// clone returns a copy that shares no channel, since a report of the old plant may still read those.
func (p *point) clone() point {
	clone := point{own: p.own, warning: p.warning, byMember: maps.Clone(p.byMember)}
	for _, c := range p.members {
		member := *c
		clone.members = append(clone.members, &member)
		clone.byMember[c.name[len(p.own.name):]] = &member
	}
	return clone
}
