package embedded

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// ApplyRules implements engine.Store. It works in steps, between which the loop goes on with messages.
func (e *Engine) ApplyRules(ctx context.Context, id engine.PartitionID, rules engine.SessionRules) error {
	var left []*session
	step := func(l *loop, o *org) error {
		if left == nil {
			left = slices.AppendSeq(make([]*session, 0, len(o.numbered)), maps.Values(o.numbered))
		}
		n := min(len(left), queuesPerStep)
		for _, s := range left[:n] {
			rule, ok := rules.For(s.id.Owner)
			if ok && o.numbered[s.number] == s { // otherwise it has ended since the first step
				l.applyRule(s, rule)
			}
		}
		left = left[n:]
		return nil
	}
	for {
		err := e.inOrg(ctx, id, step)
		if err != nil || len(left) == 0 {
			return err
		}
	}
}

// applyRule changes and stores a session, unless it follows the rule already.
func (l *loop) applyRule(s *session, rule engine.SessionRule) {
	shortened := rule.MaxExpiry > 0 && s.expiry > rule.MaxExpiry
	if !shortened && s.dropOldest.Load() == rule.DropOldest && s.endWhenFull.Load() == rule.EndWhenFull {
		return
	}
	s.limit(s.most.Load(), s.mostBytes.Load(), rule.EndWhenFull, rule.DropOldest)
	if shortened {
		l.deadlines.remove(s)
		s.expiry = rule.MaxExpiry
		if s.holder.Load() == nil {
			l.expire(s)
		}
	}
	l.store(s)
}

// DeleteOffline implements engine.Store.
func (e *Engine) DeleteOffline(ctx context.Context, id engine.PartitionID, queues []uint64, since time.Time) ([]uint64, error) {
	e.deleting.Add(1)
	defer e.deleting.Add(-1)
	var deleted []uint64
	for chunk := range slices.Chunk(queues, queuesPerStep) {
		var ended []uint64 // owned by the loop until inOrg has succeeded
		err := e.inOrg(ctx, id, func(l *loop, o *org) error {
			if o.layout.Load().Paused {
				return engine.LayoutError()
			}
			if err := l.failed(); err != nil {
				return err
			}
			for _, queue := range chunk {
				s := o.numbered[engine.QueueID(o.partition, queue)]
				if s != nil && s.describe().OfflineSince(since) {
					l.deleteQueue(s)
					ended = append(ended, queue)
				}
			}
			return nil
		})
		if err != nil {
			return deleted, err
		}
		deleted = append(deleted, ended...)
	}
	return deleted, nil
}

// deleteQueue ends a session. The will of a connected client is dropped, and a pending will becomes due.
func (l *loop) deleteQueue(s *session) {
	if s.holder.Load() != nil {
		l.dropWill(s.o, s.id)
	} else if _, ok := s.o.wills[s.id]; ok && l.e.ended != nil {
		l.e.ended(s.id)
	}
	l.drop(s)
}
