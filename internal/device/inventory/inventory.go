// Package inventory searches, sorts and counts the devices of an organisation.
//
// The two databases have no common kind of index that finds a part of a word, or sorts by a state that is
// derived from three sources. So the package keeps a summary of each device in memory, about 140
// bytes and its metadata, in blocks. A search skips the blocks that cannot have its words, and a repeated query
// skips those that have not changed. The summaries of an organisation are read on first use, or at
// the start if it is large. After that, the registry and presence report the devices that change, and only
// those are read again: a query sees every change that was committed before it.
//
// The summaries only select devices. The results are read from the registry, with
// the caller's rights.
package inventory

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	refreshEvery = 2 * time.Second
	keepUnused   = 4 * 24 * time.Hour // outlasts a long weekend
)

const outage errs.Outage = "the list of devices is unavailable now; try again"

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	DB       store.DB
	Devices  *devices.Service
	Presence *presence.Service
	Refusals *refusal.Log
	// Alarms returns an organisation's open alarms, each as TYPE:ID, a space, and a key that is unique among the device's alarms.
	Alarms func(context.Context, auth.OrgID) (nameset.Set, error)
	// Latest calls visit with the latest value of a channel, for each TYPE:ID whose readings the caller may see.
	Latest func(ctx context.Context, a iam.Actor, org auth.OrgID, channel string, visit func(device string, v Value)) error
	Log    *slog.Logger
}

// A Service is the inventory of all organisations. It is safe for concurrent use.
type Service struct {
	Config
	batch   int           // devices in one transaction of the first reading
	sorting chan struct{} // has a token for each query that holds the values of a channel

	mu       sync.Mutex // guards catalogs, and the field used of each
	catalogs map[auth.OrgID]*catalog
}

// New returns a Service that follows the changes of c.Devices and c.Presence.
func New(c Config) *Service {
	s := &Service{Config: c, batch: 10_000, sorting: make(chan struct{}, 4), catalogs: map[auth.OrgID]*catalog{}}
	c.Devices.Watch(s)
	if c.Presence != nil {
		c.Presence.Watch(s)
	}
	return s
}

// DeviceChanged implements devices.Watcher.
func (s *Service) DeviceChanged(org auth.OrgID, name records.DeviceName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.catalogs[org]
	if c != nil && !c.markStale(name) {
		delete(s.catalogs, org)
	}
}

// OrgChanged implements devices.Watcher.
func (s *Service) OrgChanged(org auth.OrgID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.catalogs, org)
}

// catalog returns the catalog of an organisation, which may be empty and need an update.
func (s *Service) catalog(org auth.OrgID) *catalog {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.catalogs[org]
	if c == nil {
		c = newCatalog(s.readerOf(org), s.batch)
		s.catalogs[org] = c
	}
	c.used = time.Now()
	return c
}

// Run keeps the summaries current until ctx ends, so that a query has little to catch up on.
func (s *Service) Run(ctx context.Context) {
	// Reading a large fleet takes seconds, which its first page should not wait for.
	large, err := store.Column[auth.OrgID](store.ForAll(ctx), s.DB, records.LargeOrgs, 5*s.batch)
	if err != nil && ctx.Err() == nil {
		s.Log.Error("could not find the large fleets; each is read on first use", "err", err)
	}
	for _, org := range large {
		s.catalog(org)
	}
	background.Every(ctx, refreshEvery, func() {
		for org, c := range s.dropUnused() {
			if err := c.update(ctx); err != nil && ctx.Err() == nil {
				s.Log.Error("could not read changed devices; retrying", "org", org, "err", err)
			}
		}
	})
}

// dropUnused frees the catalogs that nobody has asked for lately, and returns the others.
func (s *Service) dropUnused() map[auth.OrgID]*catalog {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.catalogs, func(_ auth.OrgID, c *catalog) bool { return time.Since(c.used) > keepUnused })
	return maps.Clone(s.catalogs)
}
