package store

import (
	"context"
	"sync"
	"time"
)

// A commit costs a sync, however little it writes, and in a cluster one on each node. So the writers that are driven by
// traffic keep their changes in memory for some seconds, wake at the same moments (background.Aligned), and commit together.
// This is group commit: the number of syncs depends on neither the traffic nor the number of organisations.

const (
	// gatherTime is how long a shared commit waits for more updates.
	gatherTime = 20 * time.Millisecond
	// SharedRows is how many rows fill a shared commit. It keeps the commit short for a change that waits behind it.
	SharedRows = 1000
)

// SharedCommits is the part of a driver that gathers the updates of UpdateShared. The zero value is ready to use.
type SharedCommits struct {
	mu   sync.Mutex    // guards the fields below, and what open points to
	open *sharedCommit // nil: none takes updates
	turn chan struct{} // lets only one shared commit at a time wait for the writer, so that other updates never queue behind many
}

// Shared implements DB.
func (s *SharedCommits) Shared() *SharedCommits { return s }

type sharedCommit struct {
	updates []func(*Tx) error
	rows    int
	full    chan struct{} // closed if it fills before gatherTime is over
	done    chan struct{} // closed when err is set
	err     error
}

// UpdateShared is db.Update for a background writer, which may wait a moment to share its transaction with others.
// rows is about how many rows fn writes.
//
// The shared transaction reaches every organisation, so fn must name its own. If that transaction fails, each update
// is repeated alone and gets its own result. It may have been committed all the same, so fn must be safe to repeat.
func UpdateShared(ctx context.Context, db DB, rows int, fn func(*Tx) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	s := db.Shared()
	c, first := s.join(rows, fn)
	if first {
		s.commit(ctx, db, c)
	}
	<-c.done // also after ctx has ended, because fn may be running
	if c.err == nil || len(c.updates) == 1 {
		return c.err
	}
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	return db.Update(ctx, fn)
}

// join adds an update to the open commit. The first to join must call commit.
func (s *SharedCommits) join(rows int, fn func(*Tx) error) (c *sharedCommit, first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.turn == nil {
		s.turn = make(chan struct{}, 1)
	}
	if s.open == nil {
		s.open = &sharedCommit{full: make(chan struct{}), done: make(chan struct{})}
	}
	c = s.open
	c.updates = append(c.updates, fn)
	c.rows += rows
	if c.rows >= SharedRows {
		s.open = nil
		close(c.full)
	}
	return c, len(c.updates) == 1
}

func (s *SharedCommits) commit(ctx context.Context, db DB, c *sharedCommit) {
	defer close(c.done)
	select {
	case <-time.After(gatherTime):
	case <-c.full:
	case <-ctx.Done():
	}
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	s.mu.Lock()
	if s.open == c {
		s.open = nil
	}
	s.mu.Unlock()
	if len(c.updates) > 1 {
		ctx = ForAll(ctx)
	}
	c.err = db.Update(ctx, func(tx *Tx) error {
		for _, fn := range c.updates {
			if err := fn(tx); err != nil {
				return err
			}
		}
		return nil
	})
}
