package history

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/telemetry/mapper"
)

// A recorder stores the events of one organisation. It also feeds the organisation's mappings,
// which need the same messages in the same order, so it runs for them while history is off.
//
// Each partition has an intake. Either all run in this process, or each on its partition's leader.
type recorder struct {
	s        *Service
	org      auth.OrgID
	locks    *orgLocks
	layout   engine.Layout
	settings Settings // guarded by Service.following
	slots    worklink.Slots
	local    []*intake   // of the slots, if they run in this process
	remote   []*delegate // otherwise
	stop     func()
	outdated atomic.Bool // the layout has changed, or the history has moved
	moving   atomic.Bool // it is local only until the history has left the control group

	stream  atomic.Pointer[mapper.Stream] // of all partitions; nil: no type has a mapping
	replay  atomic.Bool                   // it has yet to read the retained messages for the workers
	mapping sync.Mutex                    // held while one of several partitions uses it
	storing sync.Mutex                    // held by a local intake from Config.Observe to Watcher.Stored

	calculator    calculator // of all local intakes, since a device's topics may be in several partitions; guarded by storing
	deviceChanges atomic.Uint64

	mu       sync.Mutex  // guards the fields below
	reminder *time.Timer // wakes an intake when notices are due
	notices  notices
	units    pendingUnits
	booleans map[typeChannel]time.Time // when each is due to be stored again
}

// startRecorder returns once the sessions are subscribed or, if nothing needs them, gone. With several
// partitions it may return both a recorder and an error: those that are away must not hold up the others.
func (s *Service) startRecorder(ctx context.Context, org auth.OrgID, set Settings) (_ *recorder, err error) {
	r := &recorder{s: s, org: org, locks: s.locksOf(org), settings: set, stop: func() {}}
	if len(set.filters()) == 0 {
		if err := s.Engine.Drop(ctx, owner(org)); err != nil {
			return nil, err
		}
		return r, nil
	}
	r.layout, err = partition.LayoutOf(ctx, s.Engine, org)
	if err != nil {
		return nil, err
	}
	if r.delegates(set) {
		return r, r.startRemote(ctx)
	}
	sensors, units, failing := new(origins), new(unitCache), new(failingChannels)
	for p := range r.layout.Partitions() {
		host := &localHost{recorder: r, queue: p}
		host.in = newIntake(host, s.Engine, place{org, r.layout, p}, set, gatherFor, s.Log)
		host.in.origins, host.in.units, host.in.failing = sensors, units, failing
		r.local = append(r.local, host.in)
		r.slots = append(r.slots, worklink.NewSlot(worklink.Config{Local: host}))
	}
	err = inParallel(r.local, func(in *intake) error { return in.claim(ctx) })
	if err != nil && len(r.local) == 1 {
		return nil, err
	}
	_ = r.startWorkers(context.WithoutCancel(ctx)) // in this process, a start neither waits nor fails
	return r, err
}

// delegates reports whether the partitions' leaders are to record.
func (r *recorder) delegates(set Settings) bool {
	leaders := r.s.Leaders
	divisible := leaders != nil && r.layout.Partitions() > 1 && mapper.Divisible(set.Table, r.layout)
	moving := divisible && !leaders.Store.TakesWriters(r.org)
	r.moving.Store(moving)
	return divisible && !moving
}

// startWorkers keeps a worker in each slot until r.stop is called. It waits for their first starts, or until ctx ends.
func (r *recorder) startWorkers(ctx context.Context) error {
	r.renewStream()
	running, cancel := context.WithCancel(life(r.org))
	var keeping sync.WaitGroup
	r.stop = func() {
		r.s.running.CompareAndDelete(r.org, r)
		cancel()
		keeping.Wait()
		r.s.tracked.CompareAndDelete(r.org, r)
	}
	r.s.running.Store(r.org, r)
	if r.settings.Enabled {
		r.s.tracked.Store(r.org, r)
	}
	return inParallel(r.slots, func(slot *worklink.Slot) error {
		first := make(chan error, 1)
		keeping.Go(func() { r.keepWorker(running, slot, first) })
		select {
		case err := <-first:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// keepWorker runs the workers of a slot until ctx ends. It sends the result of the first start to first.
func (r *recorder) keepWorker(ctx context.Context, slot *worklink.Slot, first chan<- error) {
	var once sync.Once
	var away engine.Outage
	slot.Keep(ctx, func(err error) {
		once.Do(func() { first <- err })
		if errors.Is(err, engine.ErrLayout) {
			r.layoutChanged()
		}
		if away.Note(err) {
			r.s.try(ctx, "record the events of "+string(r.org), err)
		}
	})
}

// renewStream makes new decoders for the settings. The local intakes must be stopped.
func (r *recorder) renewStream() {
	var stream *mapper.Stream
	if len(r.settings.Table.Mapped()) > 0 {
		stream = r.s.Mapper.Stream(r.org, r.settings.Table)
	}
	r.stream.Store(stream)
	r.replay.Store(stream != nil)
	for _, in := range r.local {
		in.stream = stream
	}
}

// change has a running recorder go on with other mappings and topics. It keeps its sessions,
// so that no event with QoS 0 is missed. It reports false if it must be replaced instead.
func (r *recorder) change(ctx context.Context, set Settings) bool {
	if r.outdated.Load() || r.settings.Enabled != set.Enabled || r.delegates(set) != (r.remote != nil) {
		return false
	}
	if r.settings.sameRecording(set) {
		return true
	}
	if len(r.settings.filters()) == 0 || len(set.filters()) == 0 {
		return false
	}
	r.settings = set
	if r.remote != nil {
		r.renewStream()
		r.configureRemote()
		return true
	}
	err := inParallel(r.local, func(in *intake) error {
		in.stop()
		return in.configure(ctx, set)
	})
	if err != nil {
		return false
	}
	r.renewStream()
	for _, in := range r.local {
		in.start()
	}
	return true
}

// inParallel calls fn for all items at once, waits for all, and returns the first error.
func inParallel[T any](items []T, fn func(T) error) error {
	failed := make([]error, len(items))
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { failed[i] = fn(item) })
	}
	calls.Wait()
	return cmp.Or(failed...)
}

func (r *recorder) wanted(ctx context.Context) (bool, error) {
	set, err := r.s.SettingsOf(ctx, r.org)
	return len(set.filters()) > 0, err
}

func (r *recorder) layoutChanged() {
	if !r.outdated.Swap(true) {
		r.s.retryIf(engine.ErrLayout)
	}
}

func (r *recorder) reportGap(ctx context.Context, gap consumer.Gap) error {
	summary := "Events with QoS 0 " + gap.String() + " may be missing, because a server failed or was cut off."
	return r.s.Alerts.Raise(ctx, alert.Alert{Org: r.org, Rule: "history.gap", Subject: wholeHistory + " (" + gap.Name() + ")", Summary: summary})
}

// wake has absorb called soon. Intakes on other nodes report every second anyway.
func (r *recorder) wake() {
	if r.local != nil {
		r.local[0].consumer.Wake()
	}
}

// absorb takes the findings of an intake, and writes the units and notices that are due. It reports whether all is told.
func (r *recorder) absorb(ctx context.Context, f findings, last bool) (told bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	lasting := context.WithoutCancel(ctx)
	f.units = r.takeBooleans(lasting, f.units)
	for _, u := range f.units {
		r.noteUnit(u.Name, u.ChannelUnit, cmp.Or(u.Time, time.Now().UnixMilli()))
	}
	r.saveUnits(lasting)
	r.noteReplaced(lasting, f.replaced)
	now := time.Now()
	for _, p := range f.problems {
		r.notices.add(p, now)
	}
	r.sendNotices(ctx, last)
	return r.notices.allTold()
}

// sendNotices sends the notices that are due, and wakes an intake when the next ones are.
func (r *recorder) sendNotices(ctx context.Context, last bool) {
	raise := func(a alert.Alert) error {
		a.Org = r.org
		err := r.s.Alerts.Raise(context.WithoutCancel(ctx), a)
		r.s.try(ctx, "report bad input", err)
		return err
	}
	again := r.notices.send(raise, time.Now(), last)
	if r.reminder != nil {
		r.reminder.Stop()
	}
	if !again.IsZero() && !last {
		r.reminder = time.AfterFunc(time.Until(again), r.wake)
	}
}
