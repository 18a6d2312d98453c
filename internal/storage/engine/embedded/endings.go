package embedded

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// An ending is a pending task to end the other parts of a session. It is stored in the commit that ends this part.
type ending struct {
	id    engine.SessionID
	born  uint64
	parts engine.PartitionSet

	expired bool // not stored: after a restart, each part judges by its own expiry
}

func (x ending) append(dst []byte) []byte {
	dst = appendPrincipal(append(dst, recordVersion), x.id.Owner)
	dst = appendText(dst, x.id.Client)
	dst = binary.AppendUvarint(dst, x.born)
	return binary.AppendUvarint(dst, uint64(x.parts))
}

func (l *loop) loadEnding(k parsedKey, v []byte) error {
	o, err := l.e.org(k.org)
	if err != nil {
		return err
	}
	r := reader{b: v}
	r.version()
	id := engine.SessionID{Owner: r.principal(), Client: r.text()}
	x := ending{id: id, born: r.uvarint(), parts: engine.PartitionSet(r.uvarint())}
	if id.Owner.Org != o.name {
		r.fail("the session is another's")
	}
	if err := r.end(); err != nil {
		return err
	}
	o.addEnding(k.number, x)
	return nil
}

// endOthers schedules the ending of a session's parts in the given partitions.
func (l *loop) endOthers(s *session, parts engine.PartitionSet) {
	x := ending{id: s.id, born: s.part.Born, parts: parts, expired: s.ranOut(l.e.now())}
	l.building.set(numberKey(nil, keyEnding, s.o.id, s.number), x.append(nil))
	l.building.sync = true
	s.o.addEnding(s.number, x)
}

func (o *org) addEnding(number uint64, x ending) {
	o.endings[number] = x
	o.endingCount.Store(int64(len(o.endings)))
	o.e.endings.wake.Notify()
}

// endingsPerStep is how many endings of a partition are under way at a time. They share commits.
const endingsPerStep = 256

// endings is the goroutine that carries out endings.
type endings struct {
	e       *Engine
	change  func(context.Context, engine.PartChange) error
	wake    background.Signal
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newEndings(e *Engine, change func(context.Context, engine.PartChange) error) *endings {
	if change == nil {
		change = e.ChangePart
	}
	return &endings{e: e, change: change, wake: background.NewSignal()}
}

func (w *endings) start() {
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	w.running.Go(func() { w.run(ctx) })
}

func (w *endings) stop() {
	w.cancel()
	w.running.Wait()
}

func (w *endings) run(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-w.wake:
		case <-retry:
		case <-ctx.Done():
			return
		}
		for _, v := range w.e.orgs.Range {
			o := v.(*org)
			for o.endingCount.Load() > 0 {
				if err := w.step(ctx, o.id); err != nil {
					w.e.log.Debug("cannot end the other parts of a session; retrying", "org", o.name, "err", err)
					retry = time.After(engine.RetryAfter)
					break
				}
			}
		}
	}
}

// step carries out some endings of a partition once they are durable, and then deletes them.
func (w *endings) step(ctx context.Context, id engine.PartitionID) error {
	var numbers []uint64
	var due []ending
	err := w.e.inOrg(ctx, id, func(_ *loop, o *org) error {
		for number, x := range o.endings {
			numbers, due = append(numbers, number), append(due, x)
			if len(due) == endingsPerStep {
				break
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	failures := make([]error, len(due))
	var calls sync.WaitGroup
	for i, x := range due {
		calls.Go(func() {
			for partition := range x.parts.Each {
				if err := w.change(ctx, engine.PartChange{ID: x.id.In(partition), End: true, Born: x.born, Expired: x.expired}); err != nil {
					failures[i] = err
				}
			}
		})
	}
	calls.Wait()
	return w.e.inOrg(ctx, id, func(l *loop, o *org) (failure error) {
		for i, number := range numbers {
			if failures[i] != nil {
				failure = failures[i]
				continue
			}
			delete(o.endings, number)
			l.building.delete(numberKey(nil, keyEnding, id, number))
		}
		o.endingCount.Store(int64(len(o.endings)))
		return failure
	})
}
