// Package lastevent keeps the latest event of each name that a device has sent, for
// organisations that want it: programs that come later need not wait for the next.
//
// It receives events through a session of the engine, like any subscriber, and writes them every second,
// sealed with the organisation's key. It promises no history, and a crash can lose the last second. Of a device it keeps MaxEvents names.
package lastevent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Limits of what is kept.
const (
	MaxEvents   = 5  // names of one device; the one that came last longest ago goes
	DefaultDays = 7  // for how long, where nothing else was said
	MaxDays     = 45 // for how long at most

	maxName    = 200      // bytes of an event's name and format; those of longer ones are not kept
	maxWaiting = 16 << 20 // bytes of one organisation that wait to be written; more is not kept
	overhead   = 256      // bytes that an event takes beside its texts, about
	atOnce     = 500      // devices in one transaction
	writeEvery = time.Second
	sendEvery  = time.Second // from a partition's leader to control
	tidyEvery  = time.Hour
)

// A Config is what a Service works with. All fields are required except Now.
type Config struct {
	DB      store.DB
	Devices *devices.Service // decides who may do what
	Engine  engine.Engine
	Ring    *keyring.Ring
	Log     *slog.Logger
	Now     func() time.Time // nil: time.Now

	// AwaitDevices waits until mappings have registered the devices of the events so far. It may be nil.
	AwaitDevices func(context.Context, auth.OrgID)
	// Dial, in a cluster, reaches the workers from NewWorker. It may be nil.
	Dial worklink.Dial
}

// A Service keeps the latest events of one store. Its methods may be called from any
// goroutine.
type Service struct {
	Config
	supervisor *consumer.Supervisor

	mu    sync.Mutex // guards feeds
	feeds map[auth.OrgID]*feed
}

// New returns the Service of c.DB.
func New(c Config) *Service {
	if c.Now == nil {
		c.Now = time.Now
	}
	s := &Service{Config: c, supervisor: consumer.NewSupervisor(), feeds: map[auth.OrgID]*feed{}}
	c.Devices.Watch(restoreWatcher{s})
	return s
}

// A restoreWatcher drops the waiting events of an organisation that was restored or deleted.
type restoreWatcher struct{ s *Service }

func (restoreWatcher) DeviceChanged(auth.OrgID, records.DeviceName) {}

// OrgChanged must not wait for a write, because the database may be waiting for it.
func (w restoreWatcher) OrgChanged(org auth.OrgID) {
	f := w.s.feedOf(org)
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waiting = waiting{}
}

// A feed holds the events of one organisation until they are written.
type feed struct {
	now      func() time.Time
	consumer *consumer.Consumer
	topics   atomic.Pointer[mapping.Table]

	// These belong to Run.
	layout     engine.Layout // that the collectors follow; zero outside a cluster, where one reads all partitions
	collectors worklink.Slots

	writing sync.Mutex // held from take to finish

	mu      sync.Mutex // guards the fields below
	waiting waiting
	taken   map[records.DeviceName][]arrived // being written
	skipped int
}

func newFeed(e engine.Engine, now func() time.Time) *feed {
	f := &feed{now: now}
	f.consumer = consumer.New(consumer.Config{Engine: e, Deliver: f.deliver})
	return f
}

// deliver keeps a message if it is an event.
func (f *feed) deliver(m *engine.Message) {
	topics := f.topics.Load()
	match, ok := topics.Event(m.Topic)
	// PostgreSQL has no key of any length, and one event that cannot be written would hold up all others.
	if !ok || m.Replayed || len(match.EventName())+len(match.Format) > maxName {
		return
	}
	e := arrived{name: match.EventName(), format: match.Format, payload: m.Payload, at: f.now()}
	if !match.IsStandard() {
		e.format = formatOf(m.Payload)
	}
	f.keep(records.DeviceName{Type: match.Type, ID: match.Device}, e)
}

// formatOf returns the format of a payload whose topic does not state one.
func formatOf(payload []byte) string {
	switch {
	case json.Valid(payload):
		return "json"
	case utf8.Valid(payload):
		return "text"
	}
	return "bin"
}

// TypeChanged has the service follow a change of a device type's topics.
func (s *Service) TypeChanged(ctx context.Context) { s.supervisor.Sync(ctx) }

// FollowPartitions starts collectors in the partitions that are being added. A cluster calls it during
// the pause, because connected devices go on the moment that it ends.
func (s *Service) FollowPartitions(ctx context.Context) { s.supervisor.Sync(ctx) }

// Run keeps what arrives, until ctx ends. Call Write after it.
func (s *Service) Run(ctx context.Context) {
	var supervising sync.WaitGroup
	defer supervising.Wait()
	supervising.Go(func() {
		s.supervisor.Run(ctx, s.follow, func(err error) {
			s.Log.Error("could not subscribe to the latest events; retrying", "err", err)
		})
		for _, f := range s.allFeeds() {
			f.collectors.Stop(ctx, false)
		}
	})
	background.Run(ctx, s.Log,
		background.Job{Do: s.Write, Next: background.Aligned(writeEvery),
			Failure: "could not write the latest events; retrying"},
		background.Job{Do: s.tidy, Every: tidyEvery, Failure: "could not delete old events; retrying"})
}

// follow has a session for each organisation that wants one, and for no other.
func (s *Service) follow(ctx context.Context) error {
	wanted, err := s.wanted(ctx)
	if err != nil {
		return err
	}
	var failed []error
	for org, f := range s.allFeeds() {
		if wanted[org] != nil {
			f.collectors.StopLost(ctx)
			continue
		}
		s.mu.Lock()
		delete(s.feeds, org)
		s.mu.Unlock()
		f.collectors.Stop(ctx, false)
	}
	for org, topics := range wanted {
		failed = append(failed, s.followOrg(ctx, org, topics))
	}
	return errors.Join(failed...)
}

func (s *Service) allFeeds() map[auth.OrgID]*feed {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.feeds)
}

// feedOf returns nil if the organisation has no feed.
func (s *Service) feedOf(org auth.OrgID) *feed {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.feeds[org]
}

// followOrg has the feed of an organisation receive its events, and makes the feed if there is none.
func (s *Service) followOrg(ctx context.Context, org auth.OrgID, topics *mapping.Table) (err error) {
	s.mu.Lock()
	f := s.feeds[org]
	if f == nil {
		f = newFeed(s.Engine, s.Now)
		s.feeds[org] = f
	}
	s.mu.Unlock()
	var layout engine.Layout
	if s.Dial != nil {
		layout, err = partition.LayoutOf(ctx, s.Engine, org)
		if err != nil && !layout.Grown() {
			return err
		}
	}
	growing := layout.Paused
	layout.Paused = false
	if !collectorsOutlive(f.layout, layout) || f.collectors == nil || !topics.Equal(f.topics.Load()) {
		f.collectors.Stop(ctx, false)
		f.collectors = nil
		f.topics.Store(topics)
	}
	f.layout = layout
	added := make(worklink.Slots, layout.Partitions()-len(f.collectors))
	f.collectors = append(f.collectors, added...)
	return f.collectors.Each(func(p int, slot *worklink.Slot) error {
		switch {
		case slot == nil:
		case !slot.Running():
			slot.Stop(ctx, false) // its order may have an earlier layout
		case growing:
			// An event that it still holds would replace a later one from the topic's next partition.
			_, err := flushEvents.Call(ctx, slot.Worker(), struct{}{})
			return err
		default:
			return nil
		}
		f.collectors[p] = s.newSlot(f, order{org, layout, p, topics.Spec()})
		return f.collectors[p].Start(ctx)
	})
}

// collectorsOutlive reports whether the collectors of one layout keep their sessions under another.
func collectorsOutlive(before, now engine.Layout) bool {
	if now == before {
		return true
	}
	return now.Grown() && now.HomesVersion == before.HomesVersion && now.Count > before.Count
}

// wanted returns the organisations that keep their latest events, with their topics.
func (s *Service) wanted(ctx context.Context) (map[auth.OrgID]*mapping.Table, error) {
	all := map[auth.OrgID]*mapping.Table{}
	err := s.DB.View(store.ForAll(ctx), func(tx *store.Tx) error {
		clear(all)
		orgs, err := store.Column[auth.OrgID](ctx, tx, `SELECT org FROM latest_config WHERE kept`)
		if err != nil {
			return fmt.Errorf("list organisations: %w", err)
		}
		for _, org := range orgs {
			all[org], err = records.ReadTopics(ctx, tx, org)
			if err != nil {
				return err
			}
		}
		return nil
	})
	return all, err
}

// Write writes what has arrived. The organisations write together, to share commits.
func (s *Service) Write(ctx context.Context) error {
	feeds := s.allFeeds()
	results := make(chan error, len(feeds))
	for org, f := range feeds {
		go func() { results <- s.writeFeed(store.ForOrg(ctx, string(org)), org, f) }()
	}
	var failed []error
	for range feeds {
		failed = append(failed, <-results)
	}
	return errors.Join(failed...)
}

// writeFeed writes the events of one organisation, some at a time. What cannot be written goes on waiting.
func (s *Service) writeFeed(ctx context.Context, org auth.OrgID, f *feed) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	all, skipped := f.take()
	// In the order of the primary key, each transaction touches few of its pages.
	left := slices.SortedFunc(maps.Keys(all), func(a, b records.DeviceName) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.ID, b.ID))
	})
	defer func() { f.finish(left) }()
	skipped += f.consumer.TakeSkipped()
	if skipped > 0 {
		s.Log.Warn("latest events were not kept, because too many came at once", "org", string(org), "events", skipped)
	}
	if len(all) == 0 {
		return nil
	}
	if s.AwaitDevices != nil && len(f.topics.Load().Mapped()) > 0 {
		s.AwaitDevices(ctx, org)
	}
	sealer, err := s.Ring.Sealer(ctx, org)
	if err != nil {
		return fmt.Errorf("seal events: %w", err)
	}
	for len(left) > 0 {
		some := left[:min(len(left), atOnce)]
		err := store.UpdateShared(ctx, s.DB, len(some)*store.SharedRows/atOnce, func(tx *store.Tx) error {
			// Without a context that can end, a statement needs no goroutine. tx ends with ctx anyway.
			return writeDevices(context.WithoutCancel(ctx), tx, sealer, org, f.topics.Load(), some, all)
		})
		if err != nil {
			return err
		}
		left = left[len(some):]
	}
	return nil
}

func writeDevices(ctx context.Context, tx *store.Tx, sealer *keyring.Sealer, org auth.OrgID, topics *mapping.Table,
	some []records.DeviceName, all map[records.DeviceName][]arrived) error {
	choice, err := readChoice(ctx, tx, org)
	if err != nil || !choice.Kept { // the feed may not have heard of that yet
		return err
	}
	oldest := int64(math.MaxInt64)
	for _, d := range some {
		oldest = min(oldest, all[d][len(all[d])-1].at.UnixMilli())
	}
	reused, err := records.ReusedAfter(ctx, tx, org, oldest)
	if err != nil {
		return err
	}
	for _, named := range some {
		d := named
		d.Type, _, err = records.FindType(ctx, tx, org, topics, d.Type, d.ID)
		if err != nil {
			return err
		}
		own := arrivedSince(all[named], reused[d.String()]) // the others are from a deleted device that had the id
		if err := write(ctx, tx, sealer, org, d, own); err != nil {
			return err
		}
	}
	return nil
}

// bound is what a payload is sealed together with, so that it opens nowhere else.
func bound(d records.DeviceName, event string) []byte {
	return []byte("keepmq latest event 1\x00" + d.Type + "\x00" + d.ID + "\x00" + event)
}

// write writes the events of a device, unless that was deleted, and forgets those of names that are too many.
func write(ctx context.Context, tx *store.Tx, sealer *keyring.Sealer, org auth.OrgID, d records.DeviceName, events []arrived) error {
	const (
		update = `UPDATE latest_event SET format = $5, payload = $6, received_at = $7 WHERE org = $1 AND type = $2 AND device = $3 AND event = $4`
		insert = `INSERT INTO latest_event (org, type, device, event, format, payload, received_at)
			SELECT org, type, id, $4, $5, $6, $7` + records.FromDevice
		// "+ 0" keeps SQLite from the index by age, in which it would search all events of the organisation.
		prune = `DELETE FROM latest_event WHERE org = $1 AND type = $2 AND device = $3 AND event NOT IN (
			SELECT event FROM latest_event WHERE org = $1 AND type = $2 AND device = $3 ORDER BY received_at + 0 DESC, event LIMIT $4)`
	)
	added := false
	for _, e := range events {
		args := []any{org, d.Type, d.ID, e.name, e.format, sealer.Seal(nil, e.payload, bound(d, e.name)), e.at.UnixMicro()}
		replaced, err := store.Affected(ctx, tx, update, args...)
		if err != nil {
			return fmt.Errorf("replace event: %w", err)
		}
		if replaced > 0 {
			continue
		}
		if err := store.Exec(ctx, tx, insert, args...); err != nil {
			return fmt.Errorf("write event: %w", err)
		}
		added = true
	}
	if !added {
		return nil
	}
	return errs.While("delete events of other names", store.Exec(ctx, tx, prune, org, d.Type, d.ID, MaxEvents))
}

// tidy deletes events that are too old.
func (s *Service) tidy(ctx context.Context) error {
	const day = int64(24 * time.Hour / time.Microsecond)
	return s.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		const q = `DELETE FROM latest_event WHERE received_at < $1 - $2 * (SELECT days FROM latest_config c WHERE c.org = latest_event.org)`
		_, err := tx.ExecContext(ctx, q, s.Now().UnixMicro(), day)
		return errs.While("delete old events", err)
	})
}

// outage is what callers see when the store fails.
const outage errs.Outage = "the latest events cannot be told now; try again"
