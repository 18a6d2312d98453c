package desired

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/keepmq/keepmq/internal/base/background"
)

// A keyedLock is a mutex for each key. Waiters take turns in order. The zero value is ready.
type keyedLock[K comparable] struct {
	mu    sync.Mutex // guards locks and their users
	locks map[K]*sharedLock
}

type sharedLock struct {
	held  chan struct{} // has room for one
	users int
}

// lock waits for the lock of a key, or until ctx ends.
func (k *keyedLock[K]) lock(ctx context.Context, key K) (unlock func(), err error) {
	k.mu.Lock()
	if k.locks == nil {
		k.locks = map[K]*sharedLock{}
	}
	l := k.locks[key]
	if l == nil {
		l = &sharedLock{held: make(chan struct{}, 1)}
		k.locks[key] = l
	}
	l.users++
	k.mu.Unlock()

	leave := func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		l.users--
		if l.users == 0 {
			delete(k.locks, key)
		}
	}
	select {
	case l.held <- struct{}{}:
		return func() {
			<-l.held
			leave()
		}, nil
	case <-ctx.Done():
		leave()
		return nil, ctx.Err()
	}
}

// A workSet collects work for one goroutine, each item once. Adding never waits.
type workSet[K comparable] struct {
	added background.Signal
	mu    sync.Mutex // guards items
	items map[K]struct{}
}

func newWorkSet[K comparable]() workSet[K] { return workSet[K]{added: background.NewSignal()} }

func (w *workSet[K]) add(item K) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.items == nil {
		w.items = map[K]struct{}{}
	}
	w.items[item] = struct{}{}
	w.added.Notify()
}

func (w *workSet[K]) len() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.items)
}

// take waits for items and removes them all. It returns none when ctx ends.
func (w *workSet[K]) take(ctx context.Context) []K {
	select {
	case <-w.added:
	case <-ctx.Done():
		return nil
	}
	w.mu.Lock()
	items := w.items
	w.items = nil
	w.mu.Unlock()
	return slices.Collect(maps.Keys(items))
}
