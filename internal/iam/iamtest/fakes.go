package iamtest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// A LockedBuffer collects the log, and may be used from any goroutine.
type LockedBuffer struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer
}

// Write appends to the log.
func (l *LockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

// String returns the log so far.
func (l *LockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// A Clock is the real time plus an offset that tests change.
type Clock struct {
	mu      sync.Mutex // guards the fields below
	offset  time.Duration
	stopped time.Time // takes the place of the real time, unless it is zero
}

// Now returns the clock's time.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return cmp.Or(c.stopped, time.Now()).Add(c.offset)
}

// Stop freezes the clock, so that only Move changes it. A rate limit then cannot refill while a slow machine hashes passwords.
func (c *Clock) Stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = time.Now()
}

// Move adds d to the time.
func (c *Clock) Move(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offset += d
}

// A Breakable is a database that can be told to fail.
type Breakable struct {
	store.DB
	mu     sync.Mutex // guards the fields below
	err    error
	commit error
}

// FailCommits makes changes fail with err while reads still work; nil ends that.
func (b *Breakable) FailCommits(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.commit = err
}

// Fail makes reads and changes fail with err; nil ends that.
func (b *Breakable) Fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = err
}

func (b *Breakable) failing() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

// View fails before it calls fn.
func (b *Breakable) View(ctx context.Context, fn func(*store.Tx) error) error {
	if err := b.failing(); err != nil {
		return err
	}
	return b.DB.View(ctx, fn)
}

// Update fails where a commit would: after fn has done its work.
func (b *Breakable) Update(ctx context.Context, fn func(*store.Tx) error) error {
	return b.DB.Update(ctx, func(tx *store.Tx) error {
		if err := fn(tx); err != nil {
			return err
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		return errors.Join(b.err, b.commit)
	})
}

// ErrDisk is the error that tests inject for a failed store.
var ErrDisk = errors.New("the disk is gone")
