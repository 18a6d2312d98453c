package partitioned

import (
	"context"
	"errors"
	"sync"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// snapshots are those that one connection holds.
type snapshots struct {
	store   *tsdb.Store
	writers *admission

	mu   sync.Mutex // guards open
	open map[uint64]*heldSnapshot
}

type heldSnapshot struct {
	*tsdb.LocalSnapshot
	readers sync.WaitGroup
}

func (s *snapshots) handle(m *rpc.Mux) {
	callSnapshot.Handle(m, func(_ context.Context, q request) (none, error) { return none{}, s.take(q.Snapshot) })
	callRelease.Handle(m, func(_ context.Context, q request) (none, error) { return none{}, s.release(q.Snapshot) })
	callExport.Handle(m, s.export)
}

func (s *snapshots) take(handle uint64) error {
	s.writers.pause()
	taken, err := s.store.Snapshot()
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[handle] = &heldSnapshot{LocalSnapshot: taken.(*tsdb.LocalSnapshot)}
	return nil
}

func (s *snapshots) export(_ context.Context, q request, send func(record) error) error {
	s.mu.Lock()
	held := s.open[q.Snapshot]
	if held == nil {
		s.mu.Unlock()
		return errors.New("the snapshot of the history is closed")
	}
	held.readers.Add(1)
	s.mu.Unlock()
	defer held.readers.Done()
	records := held.ExportSection(q.Org, q.Section)
	return records(func(key, value []byte) error { return send(record{key, value}) })
}

func (s *snapshots) release(handle uint64) error {
	s.mu.Lock()
	held := s.open[handle]
	delete(s.open, handle)
	s.mu.Unlock()
	if held == nil {
		return nil
	}
	held.readers.Wait()
	return held.Close()
}

// releaseAll is for when the connection's handlers have returned.
func (s *snapshots) releaseAll() {
	for handle := range s.open {
		_ = s.release(handle) // nobody is left to tell
	}
}
