package twin

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A version tells whether what is active of an organisation is still the same.
type version struct{ types, latest int64 }

// Run works events off until ctx ends. What it does not come to waits for the next
// start.
func (s *Service) Run(ctx context.Context) {
	s.supervisor.Run(ctx, s.follow, func(err error) {
		s.Log.Error("cannot apply the active configurations; retrying", "err", err)
	})
	s.mu.Lock()
	feeds := slices.Collect(maps.Values(s.feeds))
	s.mu.Unlock()
	for _, f := range feeds {
		f.stop(ctx)
	}
}

// follow has feeds for each organisation that has something active, and for no other.
func (s *Service) follow(ctx context.Context) error {
	active := map[auth.OrgID]version{}
	const q = `SELECT org, COUNT(*), MAX(activated_at) FROM twin_model WHERE active <> '' GROUP BY org`
	err := store.Each(store.ForAll(ctx), s.DB, func(rows *sql.Rows) error {
		var org auth.OrgID
		var v version
		err := rows.Scan(&org, &v.types, &v.latest)
		active[org] = v
		return err
	}, q)
	if err != nil {
		return err
	}
	s.mu.Lock()
	all := maps.Clone(s.feeds)
	s.mu.Unlock()
	var failed []error
	for org, f := range all {
		if _, wanted := active[org]; wanted {
			continue
		}
		f.stop(ctx)
		s.set(org, nil)
	}
	for org := range s.claimed {
		if _, wanted := active[org]; wanted {
			continue
		}
		// Without an active type nobody wants the events that wait.
		if err := s.Engine.Drop(ctx, self(org)); err != nil {
			failed = append(failed, fmt.Errorf("organisation %s: end session: %w", org, err))
		} else {
			delete(s.claimed, org)
		}
	}
	for org, v := range active {
		s.claimed[org] = true
		f := all[org]
		if f == nil {
			f = &orgFeeds{org: org, turn: make(chan struct{}, 1)}
			s.set(org, f)
		}
		if err := s.followOrg(ctx, f, v); err != nil {
			failed = append(failed, fmt.Errorf("organisation %s: %w", org, err))
		}
	}
	return errors.Join(failed...)
}

// TypeChanged has the service follow a change of a device type's topics.
func (s *Service) TypeChanged(ctx context.Context) { s.supervisor.Sync(ctx) }

func (s *Service) topics(ctx context.Context, org auth.OrgID) (*mapping.Table, error) {
	return store.Read(store.ForOrg(ctx, string(org)), s.DB, func(tx *store.Tx) (*mapping.Table, error) {
		return records.ReadTopics(ctx, tx, org)
	})
}

func (s *Service) set(org auth.OrgID, f *orgFeeds) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f == nil {
		delete(s.feeds, org)
		delete(s.footprints, org)
		return
	}
	s.feeds[org] = f
}
