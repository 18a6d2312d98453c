package twin

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"math"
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
		f.consumer.Stop()
	}
}

// follow has a feed for each organisation that has something active, and for no other.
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
	all := make(map[auth.OrgID]*feed, len(s.feeds))
	for org, f := range s.feeds {
		all[org] = f
	}
	s.mu.Unlock()
	var failed []error
	for org, f := range all {
		_, wanted := active[org]
		if wanted && f.consumer.Lost() == nil {
			continue
		}
		f.consumer.Stop()
		s.set(org, nil)
		delete(all, org)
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
		topics, err := s.topics(ctx, org)
		if err != nil {
			failed = append(failed, fmt.Errorf("organisation %s: %w", org, err))
			continue
		}
		if f != nil && f.version == v && f.topics.Equal(topics) {
			continue
		}
		models, err := s.models(ctx, org)
		if err == nil && f == nil {
			if f, err = s.open(ctx, org); err == nil {
				s.set(org, f)
			}
		}
		if err == nil {
			err = f.use(ctx, models, topics)
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("organisation %s: %w", org, err))
			continue
		}
		f.version = v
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

func (s *Service) set(org auth.OrgID, f *feed) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f == nil {
		delete(s.feeds, org)
		delete(s.footprints, org)
		return
	}
	s.feeds[org] = f
}

// models compiles all that is active of an organisation. What cannot be compiled, as it
// could when it was activated, is left out; the others go on.
func (s *Service) models(ctx context.Context, org auth.OrgID) (map[string]*model, error) {
	all := map[string]*parts{}
	var activated map[string]int64
	err := s.DB.View(store.ForOrg(ctx, string(org)), func(tx *store.Tx) (err error) {
		clear(all)
		activated, err = activeTypes(ctx, tx, org)
		for typ := range activated {
			if err != nil {
				return err
			}
			var p parts
			p, err = readActive(ctx, tx, org, typ)
			all[typ] = &p
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	models := make(map[string]*model, len(all))
	for typ, p := range all {
		m, err := p.compiled(activated[typ], everyView, math.MaxInt)
		if err != nil {
			s.Log.Error("an active configuration cannot be used", "org", string(org), "type", typ, "err", err)
			continue
		}
		models[typ] = m
	}
	s.noteFootprints(org, models)
	return models, nil
}
