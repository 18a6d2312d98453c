package iam

import (
	"context"
	"errors"
	"iter"
	"sync"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// errMissed ends the changes of a reader that did not keep up.
var errMissed = errors.New("changes were missed: verify everyone again")

// changeBuffer is how many changes a reader may be behind.
const changeBuffer = 4096

// Feed tells readers, after a commit, whose grants may have changed.
type Feed struct {
	mu      sync.Mutex // guards the fields below; a reader's channel is closed under it
	readers map[*Reader]struct{}
}

// A Reader is one reader of the changes. Its channel is closed when it is
// dropped because it fell behind; its first change lost is its last.
type Reader struct{ C chan auth.Change }

// Subscribe returns a reader that hears every change from now on.
func (c *Feed) Subscribe() *Reader {
	r := &Reader{C: make(chan auth.Change, changeBuffer)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.readers == nil {
		c.readers = map[*Reader]struct{}{}
	}
	c.readers[r] = struct{}{}
	return r
}

// Unsubscribe stops sending changes to r.
func (c *Feed) Unsubscribe(r *Reader) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.readers, r)
}

// Tell hands ps to every reader without waiting for any.
func (c *Feed) Tell(ps []auth.Principal) {
	all := make([]auth.Change, 0, len(ps))
	for _, p := range ps {
		all = append(all, auth.Change{Principal: p})
	}
	c.tellChanges(all)
}

// tellLimits says that the limits of an organisation, or of a device type of
// it, have changed.
func (c *Feed) tellLimits(k LimitKey) {
	c.tellChanges([]auth.Change{{Principal: auth.Principal{Org: k.Org}, Limits: true, Type: k.Type}})
}

func (c *Feed) tellChanges(all []auth.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for r := range c.readers {
		for _, ch := range all {
			select {
			case r.C <- ch:
				continue
			default:
			}
			c.drop(r)
			break
		}
	}
}

// TellEveryone makes every reader verify everyone again.
func (c *Feed) TellEveryone() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for r := range c.readers {
		c.drop(r)
	}
}

// drained reports whether r has taken every change so far, and has missed none.
func (c *Feed) drained(r *Reader) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, subscribed := c.readers[r]
	return subscribed && len(r.C) == 0
}

// drop ends r. The caller holds mu.
func (c *Feed) drop(r *Reader) {
	delete(c.readers, r)
	close(r.C)
}

// Changes implements auth.Verifier. It listens from the call on, not only from
// the first step of the iteration, so that nothing is missed between the two.
// The sequence is for one loop; it ends with ctx.
func (r *Core) Changes(ctx context.Context) iter.Seq2[auth.Change, error] {
	rd := r.Feed.Subscribe()
	stop := context.AfterFunc(ctx, func() { r.Feed.Unsubscribe(rd) })
	return func(yield func(auth.Change, error) bool) {
		defer stop()
		defer r.Feed.Unsubscribe(rd)
		for {
			select {
			case <-ctx.Done():
				return
			case p, ok := <-rd.C:
				if !ok {
					yield(auth.Change{}, errMissed)
					return
				}
				if !yield(p, nil) {
					return
				}
			}
		}
	}
}
