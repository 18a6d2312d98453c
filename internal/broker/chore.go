package broker

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// maxChores is how many chores run at a time.
const maxChores = 16

// backOff returns the pause before the next attempt: short for the length of a failover,
// long for a fault that lasts.
func backOff(failures int) time.Duration {
	if failures <= 20 {
		return engine.RetryAfter
	}
	return 10 * time.Second
}

// A chore is background work that is repeated until it succeeds.
type chore struct{ cancel context.CancelFunc }

// retryInBackground runs do in the background until it succeeds, the broker shuts down, or another
// chore with the same key replaces it.
func (b *Broker) retryInBackground(key any, what string, do func(context.Context) error) {
	ctx, cancel := context.WithCancel(b.watch)
	own := &chore{cancel}
	if old, ok := b.chores.Swap(key, own); ok {
		old.(*chore).cancel()
	}
	b.spawn(func() {
		defer cancel()
		defer b.chores.CompareAndDelete(key, own)
		for failures := 1; ; failures++ {
			select {
			case b.choreTurns <- struct{}{}:
			case <-ctx.Done():
				return
			}
			err := do(ctx)
			<-b.choreTurns
			if err == nil || !sleep.For(ctx, backOff(failures)) {
				return
			}
			if failures%20 == 0 {
				b.log.Warn("cannot "+what+"; retrying", "err", err)
			}
		}
	})
}
