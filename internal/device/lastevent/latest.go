// Package lastevent keeps the latest event of each name that a device has sent, for
// organisations that want it: programs that come later need not wait for the next.
//
// It receives events through a session of the engine, like any subscriber, and writes
// them some at a time, sealed with the organisation's key. It promises no history, and
// a crash can lose the last second, or two with partitions. Of a device it keeps MaxEvents names.
package lastevent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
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
	atOnce     = 500      // events in one transaction
	writeEvery = time.Second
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
	return &Service{Config: c, supervisor: consumer.NewSupervisor(), feeds: map[auth.OrgID]*feed{}}
}

// A name is one event of one device.
type name struct{ typ, device, event string }

// An arrived is an event that has not been written yet.
type arrived struct {
	format  string
	payload []byte
	at      time.Time
}

// size returns how much room an event takes while it waits. Most of what a device can
// send is names without a payload.
func (e arrived) size(n name) int {
	return overhead + len(n.typ) + len(n.device) + len(n.event) + len(e.format) + len(e.payload)
}

// A feed holds the events of one organisation until they are written.
type feed struct {
	now      func() time.Time
	consumer *consumer.Consumer
	topics   atomic.Pointer[mapping.Table]

	// These belong to Run.
	layout     engine.Layout // that the collectors follow; zero outside a cluster, where one reads all partitions
	collectors worklink.Slots

	writing sync.Mutex // held while events are out of waiting that may be put back

	mu      sync.Mutex // guards the fields below
	waiting map[name]arrived
	size    int
	skipped int
}

func newFeed(e engine.Engine, now func() time.Time) *feed {
	f := &feed{now: now, waiting: map[name]arrived{}}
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
	n, e := name{match.Type, match.Device, match.EventName()}, arrived{format: match.Format, payload: m.Payload, at: f.now()}
	if !topics.IsWatson() {
		e.format = formatOf(m.Payload)
	}
	f.keep(n, e)
}

// keep copies an event, in place of the one of its name that waits.
func (f *feed) keep(n name, e arrived) {
	f.mu.Lock()
	defer f.mu.Unlock()
	size := f.size + e.size(n)
	if old, ok := f.waiting[n]; ok {
		size -= old.size(n)
	}
	if size > maxWaiting {
		f.skipped++
		return
	}
	e.payload = append([]byte{}, e.payload...)
	f.size, f.waiting[n] = size, e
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

// take returns what waits to be written.
func (f *feed) take() (all map[name]arrived, skipped int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	all, skipped = f.waiting, f.skipped
	f.waiting, f.size, f.skipped = map[name]arrived{}, 0, 0
	return all, skipped
}

// back gives back what could not be written, as far as nothing later has arrived.
func (f *feed) back(all map[name]arrived) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for n, e := range all {
		if _, newer := f.waiting[n]; !newer && f.size+e.size(n) <= maxWaiting {
			f.waiting[n] = e
			f.size += e.size(n)
		}
	}
}

// Run keeps what arrives, until ctx ends.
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
		background.Job{Do: s.Write, Every: writeEvery, Failure: "could not write the latest events; retrying"},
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

// Write writes what has arrived.
func (s *Service) Write(ctx context.Context) error {
	var failed []error
	for org, f := range s.allFeeds() {
		f.writing.Lock()
		all, skipped := f.take()
		skipped += f.consumer.TakeSkipped()
		if skipped > 0 {
			s.Log.Warn("latest events were not kept, because too many came at once", "org", string(org), "events", skipped)
		}
		if len(all) > 0 && s.AwaitDevices != nil && !f.topics.Load().IsWatson() {
			s.AwaitDevices(ctx, org)
		}
		if err := s.writeOrg(ctx, org, all); err != nil {
			f.back(all)
			failed = append(failed, err)
		}
		f.writing.Unlock()
	}
	return errors.Join(failed...)
}

// writeOrg writes events of one organisation, some at a time, and takes those out of
// all that it has written.
func (s *Service) writeOrg(ctx context.Context, org auth.OrgID, all map[name]arrived) error {
	if len(all) == 0 {
		return nil
	}
	sealer, err := s.Ring.Sealer(ctx, org)
	if err != nil {
		return fmt.Errorf("seal events: %w", err)
	}
	for len(all) > 0 {
		var some []name
		oldest := s.Now().UnixMilli()
		for n, e := range all {
			oldest = min(oldest, e.at.UnixMilli())
			if some = append(some, n); len(some) == atOnce {
				break
			}
		}
		err := s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
			choice, err := readChoice(ctx, tx, org)
			if err != nil || !choice.Kept { // the feed may not have heard of that yet
				return err
			}
			reused, err := records.ReusedAfter(ctx, tx, org, oldest)
			if err != nil {
				return err
			}
			for _, n := range some {
				if all[n].at.UnixMilli() < reused[n.typ+":"+n.device] {
					continue // it is from a deleted device that had the id
				}
				if err := write(ctx, tx, org, n, all[n], sealer.Seal(nil, all[n].payload, n.bound())); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		for _, n := range some {
			delete(all, n)
		}
	}
	return nil
}

// bound is what a payload is sealed together with, so that it opens nowhere else.
func (n name) bound() []byte {
	return []byte("keepmq latest event 1\x00" + n.typ + "\x00" + n.device + "\x00" + n.event)
}

// write writes one event, unless its device was deleted, and forgets those of names
// that are too many.
func write(ctx context.Context, tx *store.Tx, org auth.OrgID, n name, e arrived, sealed []byte) error {
	const q = `INSERT INTO latest_event (org, type, device, event, format, payload, received_at)
		SELECT org, type, id, $4, $5, $6, $7` + records.FromDevice + `
		ON CONFLICT (org, type, device, event) DO UPDATE SET format = excluded.format, payload = excluded.payload, received_at = excluded.received_at`
	if _, err := tx.ExecContext(ctx, q, org, n.typ, n.device, n.event, e.format, sealed, e.at.UnixMicro()); err != nil {
		return fmt.Errorf("write event: %w", err)
	}
	const prune = `DELETE FROM latest_event WHERE org = $1 AND type = $2 AND device = $3 AND event NOT IN (
		SELECT event FROM latest_event WHERE org = $1 AND type = $2 AND device = $3 ORDER BY received_at DESC, event LIMIT $4)`
	_, err := tx.ExecContext(ctx, prune, org, n.typ, n.device, MaxEvents)
	return errs.While("delete events of other names", err)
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
