package history

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A flushingStore flushes an organisation's write buffers before its history is read or deleted. If that
// fails, the call goes on without those readings, as it does without any others that are still queued.
type flushingStore struct {
	tsdb.Database
	flush func(auth.OrgID)
}

// flushBuffers commits the readings that an organisation's recorder has buffered.
func (s *Service) flushBuffers(org auth.OrgID) {
	if found, running := s.tracked.Load(org); running {
		_ = found.(*recorder).flush() // the intakes report it
	}
}

// flush commits the buffered readings of all partitions.
func (r *recorder) flush() (err error) {
	for _, in := range r.local {
		err = errors.Join(err, in.buffer.flush())
	}
	if slices.ContainsFunc(r.remote, (*delegate).mayHaveBuffered) {
		return inParallel(r.remote, (*delegate).flush)
	}
	return err
}

// Names implements tsdb.Database.
func (s flushingStore) Names(ctx context.Context, org auth.OrgID, source string) ([]tsdb.Name, error) {
	s.flush(org)
	return s.Database.Names(ctx, org, source)
}

// Read implements tsdb.Database.
func (s flushingStore) Read(ctx context.Context, org auth.OrgID, name tsdb.Name, fn func(tsdb.View) error) (bool, error) {
	s.flush(org)
	return s.Database.Read(ctx, org, name, fn)
}

// Channels implements tsdb.Database.
func (s flushingStore) Channels(ctx context.Context, org auth.OrgID) (int64, error) {
	s.flush(org)
	return s.Database.Channels(ctx, org)
}

// ChannelNames implements tsdb.Database.
func (s flushingStore) ChannelNames(ctx context.Context, org auth.OrgID) ([]tsdb.ChannelName, error) {
	s.flush(org)
	return s.Database.ChannelNames(ctx, org)
}

// EachName implements tsdb.Database.
func (s flushingStore) EachName(ctx context.Context, org auth.OrgID, fn func([]tsdb.Name) error) error {
	s.flush(org)
	return s.Database.EachName(ctx, org, fn)
}

// Latest implements tsdb.Database.
func (s flushingStore) Latest(ctx context.Context, org auth.OrgID, channel string, fn func([]tsdb.Latest) error) error {
	s.flush(org)
	return s.Database.Latest(ctx, org, channel, fn)
}

// Scan implements tsdb.Database.
func (s flushingStore) Scan(ctx context.Context, org auth.OrgID, r tsdb.Range, fn func(tsdb.Name, []tsdb.Point) error) error {
	s.flush(org)
	return s.Database.Scan(ctx, org, r, fn)
}

// Delete implements tsdb.Database.
func (s flushingStore) Delete(ctx context.Context, org auth.OrgID, name tsdb.Name) error {
	s.flush(org)
	return s.Database.Delete(ctx, org, name)
}

// Correct implements tsdb.Database.
func (s flushingStore) Correct(ctx context.Context, org auth.OrgID, c tsdb.Correction) (tsdb.Corrected, error) {
	s.flush(org)
	return s.Database.Correct(ctx, org, c)
}

// Expire implements tsdb.Database.
func (s flushingStore) Expire(ctx context.Context, org auth.OrgID, keep tsdb.Retention, now time.Time) error {
	s.flush(org)
	return s.Database.Expire(ctx, org, keep, now)
}
