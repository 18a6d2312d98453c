package presence

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A device behind an application or a gateway has no connection of its own, so its events say when it was last seen.
// Storing that for each event would cost more than the event. The times wait in memory instead, one for each device,
// where readers find them with UnstoredReport. They are stored in the order of their table, so that many share a page.

const (
	storeReportsEvery = 30 * time.Second
	// reportsAtOnce is how many of an organisation's times are stored then: those that have waited longest.
	reportsAtOnce = 15_000
	// spareReports is how many more names than registered devices may wait: an application can make them up.
	spareReports = 100_000
)

// A reportQueue has the times of one organisation that are not stored yet.
type reportQueue struct {
	order       []string         // TYPE:ID, the oldest first
	times       map[string]int64 // in Unix microseconds
	justStored  map[string]int64 // by the last write, for a reader whose snapshot is older than that
	unannounced map[string]bool  // the watchers have not heard of their times
	devices     int              // registered ones, as counted last
	counted     time.Time
}

type reportQueues struct {
	writing sync.Mutex // one writeReports at a time; taken before mu
	mu      sync.Mutex // guards byOrg and its queues
	byOrg   map[auth.OrgID]*reportQueue
}

// Reported notes that an event was sent for a device, given as TYPE:ID, or that it has asked for updates. It does not wait.
func (s *Service) Reported(org auth.OrgID, device string, at time.Time) {
	s.reports.mu.Lock()
	defer s.reports.mu.Unlock()
	q := s.reports.byOrg[org]
	if q == nil {
		q = &reportQueue{times: map[string]int64{}, justStored: map[string]int64{}, unannounced: map[string]bool{}}
		s.reports.byOrg[org] = q
	}
	before, waits := q.times[device]
	if !waits && len(q.order) >= q.devices+spareReports {
		return
	}
	if !waits {
		q.order = append(q.order, device)
	}
	q.times[device] = max(before, at.UnixMicro())
	if len(q.unannounced) < reportsAtOnce { // the others are announced when they are stored
		q.unannounced[device] = true
	}
}

// UnstoredReport returns the time of a device's last report. created is the device's creation time. Both are in Unix microseconds.
// It returns 0 if the database has that report, or there was none. Call it after reading the database.
func (s *Service) UnstoredReport(org auth.OrgID, name records.DeviceName, created int64) int64 {
	s.reports.mu.Lock()
	defer s.reports.mu.Unlock()
	q := s.reports.byOrg[org]
	if q == nil {
		return 0
	}
	device := name.String()
	if at := max(q.times[device], q.justStored[device]); at >= created {
		return at
	}
	return 0
}

// announceReports notifies the watchers about devices that have reported, up to atOnce for each organisation.
func (s *Service) announceReports() {
	for org, devices := range s.reports.takeUnannounced() {
		for _, device := range devices {
			s.watchers.Announce(org, records.SplitName(device))
		}
	}
}

func (r *reportQueues) takeUnannounced() map[auth.OrgID][]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := map[auth.OrgID][]string{}
	for org, q := range r.byOrg {
		for device := range q.unannounced {
			if len(taken[org]) == atOnce {
				break
			}
			taken[org] = append(taken[org], device)
			delete(q.unannounced, device)
		}
	}
	return taken
}

type report struct {
	device string
	at     int64
}

// oldest returns up to limit times of each organisation, which stay in their queues.
func (r *reportQueues) oldest(limit int) map[auth.OrgID][]report {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.byOrg, func(_ auth.OrgID, q *reportQueue) bool { return len(q.order) == 0 })
	batches := map[auth.OrgID][]report{}
	for org, q := range r.byOrg {
		for _, device := range q.order[:min(len(q.order), limit)] {
			batches[org] = append(batches[org], report{device, q.times[device]})
		}
	}
	return batches
}

// stored removes a batch that oldest has returned. It reports whether the organisation's devices should be counted.
func (r *reportQueues) stored(org auth.OrgID, batch []report) (count bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q := r.byOrg[org]
	q.order = q.order[len(batch):]
	q.justStored = make(map[string]int64, len(batch))
	for _, x := range batch {
		if q.times[x.device] != x.at {
			q.order = append(q.order, x.device)
			continue
		}
		q.justStored[x.device] = x.at
		delete(q.times, x.device)
		delete(q.unannounced, x.device)
	}
	return len(q.order) > q.devices && time.Since(q.counted) > time.Minute && len(batch) >= atOnce
}

// writeReports stores up to limit times of each organisation. The organisations write together, to share commits.
func (s *Service) writeReports(ctx context.Context, limit int) error {
	s.reports.writing.Lock()
	defer s.reports.writing.Unlock()
	batches := s.reports.oldest(limit)
	results := make(chan error, len(batches))
	for org, batch := range batches {
		go func() { results <- s.writeReportsOf(store.ForOrg(ctx, string(org)), org, batch) }()
	}
	var failed []error
	for range batches {
		failed = append(failed, <-results)
	}
	return outage.Wrap(errors.Join(failed...))
}

func (s *Service) writeReportsOf(ctx context.Context, org auth.OrgID, batch []report) error {
	slices.SortFunc(batch, func(a, b report) int { return strings.Compare(a.device, b.device) })
	for some := range slices.Chunk(batch, atOnce) {
		err := store.UpdateShared(ctx, s.DB, len(some), func(tx *store.Tx) error { return s.storeReports(ctx, tx, org, some) })
		if err != nil {
			return err
		}
	}
	if !s.reports.stored(org, batch) {
		return nil
	}
	devices, err := store.Value[int](ctx, s.DB, `SELECT COUNT(*)`+records.FromDevices, org)
	if err != nil {
		return err
	}
	s.reports.mu.Lock()
	defer s.reports.mu.Unlock()
	q := s.reports.byOrg[org]
	q.devices, q.counted = devices, time.Now()
	return nil
}

// storeReports skips the devices that did not exist at the time.
func (s *Service) storeReports(ctx context.Context, tx *store.Tx, org auth.OrgID, batch []report) error {
	ctx = context.WithoutCancel(ctx) // saves each statement a goroutine; tx ends with ctx anyway
	const q = `INSERT INTO last_report (org, type, device, reported_at)
		SELECT d.org, d.type, d.id, CAST($4 AS BIGINT)` + records.FromDevice + `AND d.created_at <= $4
		ON CONFLICT (org, type, device) DO UPDATE SET reported_at = excluded.reported_at`
	for _, x := range batch {
		name := records.SplitName(x.device)
		if err := store.Exec(ctx, tx, q, org, name.Type, name.ID, x.at); err != nil {
			return errs.While("store when a device was last seen", err)
		}
		s.watchers.DeviceChanged(tx, org, name.Type, name.ID)
	}
	return nil
}
