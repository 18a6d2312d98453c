package tsdb

import (
	"bytes"
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Pebble frees the space of deleted readings when later writes cause a compaction. On a full disk there are none,
// and somebody who has shortened the retention wants the space now. So the store then compacts by itself.
const (
	reclaimShare = 8         // it compacts if 1/reclaimShare of an organisation's bytes have expired,
	reclaimBelow = 512 << 20 // or any have, and fewer bytes than this are free
)

// A reclaimer compacts one organisation after the other. Store.mu guards it.
type reclaimer struct {
	due  []auth.OrgID
	stop context.CancelFunc // nil: it is idle
}

// size returns the bytes that count against the organisation's quota.
func (o *org) size() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.bytes
}

// reclaimIfWorthwhile frees the disk space by which an organisation has shrunk. It does not wait for the compaction.
func (s *Store) reclaimIfWorthwhile(id auth.OrgID, had, has int64) {
	freed := had - has
	if freed <= 0 || freed < had/reclaimShare && s.free() >= reclaimBelow {
		return
	}
	s.reclaim(id)
}

func (s *Store) isReclaiming() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reclaimer.stop != nil
}

func (s *Store) reclaim(id auth.OrgID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || slices.Contains(s.reclaimer.due, id) {
		return
	}
	s.reclaimer.due = append(s.reclaimer.due, id)
	if s.reclaimer.stop == nil {
		ctx, stop := context.WithCancel(s.life)
		s.reclaimer.stop = stop
		s.users.Go(func() { s.reclaimAll(ctx) })
	}
}

func (s *Store) reclaimAll(ctx context.Context) {
	for id := s.nextToReclaim(); id != ""; id = s.nextToReclaim() {
		if err := s.compact(ctx, id); err != nil && ctx.Err() == nil {
			s.options.Log.Warn("cannot free the space of deleted readings yet", "org", id, "err", err.Error()) // without its stack
		}
	}
}

// nextToReclaim returns "" when the reclaimer has become idle.
func (s *Store) nextToReclaim() auth.OrgID {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.reclaimer.due) == 0 || s.closed {
		s.reclaimer.stop()
		s.reclaimer = reclaimer{}
		return ""
	}
	id := s.reclaimer.due[0]
	s.reclaimer.due = s.reclaimer.due[1:]
	return id
}

// compact rewrites the tables of an organisation. A compaction frees its old tables only at its end,
// so each compaction covers just the range of one table of the lowest level, and needs little room.
func (s *Store) compact(ctx context.Context, id auth.OrgID) error {
	first, end := key(id, 0), key(id, keyEnd)
	levels, err := s.db.SSTables()
	if err != nil {
		return err
	}
	bounds := [][]byte{first}
	for _, table := range levels[len(levels)-1] {
		start := table.Smallest.UserKey
		if bytes.Compare(start, bounds[len(bounds)-1]) > 0 && bytes.Compare(start, end) < 0 {
			bounds = append(bounds, start)
		}
	}
	bounds = append(bounds, end)
	for i := range len(bounds) - 1 {
		if err := s.db.Compact(ctx, bounds[i], bounds[i+1], false); err != nil {
			return err
		}
	}
	return nil
}
