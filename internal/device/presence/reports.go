package presence

import (
	"context"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A device behind an application or a gateway has no connection of its own, so its events say when it was last seen.
// Storing that for each event would cost more than the event. The times wait in memory instead, one for each device,
// and each Write stores the atOnce of an organisation that have waited longest.

// spareReports is how many more names than registered devices may wait: an application can make them up.
const spareReports = 100_000

// A reportQueue has the times of one organisation that are not stored yet.
type reportQueue struct {
	order   []string         // TYPE:ID, the oldest first
	times   map[string]int64 // in Unix microseconds
	devices int              // registered ones, as counted last
	counted time.Time
}

type reportQueues struct {
	mu    sync.Mutex // guards byOrg and its queues
	byOrg map[auth.OrgID]*reportQueue
}

// Reported notes that an event was sent for a device, given as TYPE:ID, or that it has asked for updates. It does not wait.
func (s *Service) Reported(org auth.OrgID, device string, at time.Time) {
	s.reports.mu.Lock()
	defer s.reports.mu.Unlock()
	q := s.reports.byOrg[org]
	if q == nil {
		q = &reportQueue{times: map[string]int64{}}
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
}

// UnstoredReport returns the time of a device's last report in Unix microseconds, or 0 if it is stored or there was none.
func (s *Service) UnstoredReport(d records.Device) int64 {
	s.reports.mu.Lock()
	defer s.reports.mu.Unlock()
	q := s.reports.byOrg[d.Org]
	if q == nil {
		return 0
	}
	if at := q.times[d.Name().String()]; at >= d.Created.UnixMicro() {
		return at
	}
	return 0
}

type report struct {
	device string
	at     int64
}

// oldest returns the next batch of each organisation, which stays in its queue.
func (r *reportQueues) oldest() map[auth.OrgID][]report {
	r.mu.Lock()
	defer r.mu.Unlock()
	batches := map[auth.OrgID][]report{}
	for org, q := range r.byOrg {
		for _, device := range q.order[:min(len(q.order), atOnce)] {
			batches[org] = append(batches[org], report{device, q.times[device]})
		}
	}
	return batches
}

// stored removes a batch of oldest. It reports whether the organisation's devices should be counted.
func (r *reportQueues) stored(org auth.OrgID, batch []report) (count bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q := r.byOrg[org]
	q.order = q.order[len(batch):]
	for _, x := range batch {
		if q.times[x.device] == x.at {
			delete(q.times, x.device)
		} else {
			q.order = append(q.order, x.device)
		}
	}
	if len(q.order) == 0 {
		delete(r.byOrg, org)
	}
	return len(q.order) > q.devices && time.Since(q.counted) > time.Minute && len(batch) == atOnce
}

// writeReports stores one batch for each organisation. The caller holds s.writing.
func (s *Service) writeReports(ctx context.Context) error {
	for org, batch := range s.reports.oldest() {
		ctx := store.ForOrg(ctx, string(org))
		if err := s.DB.Update(ctx, func(tx *store.Tx) error { return s.storeReports(ctx, tx, org, batch) }); err != nil {
			return outage.Wrap(err)
		}
		if !s.reports.stored(org, batch) {
			continue
		}
		devices, err := store.Value[int](ctx, s.DB, `SELECT COUNT(*)`+records.FromDevices, org)
		if err != nil {
			return outage.Wrap(err)
		}
		s.reports.mu.Lock()
		q := s.reports.byOrg[org]
		q.devices, q.counted = devices, time.Now()
		s.reports.mu.Unlock()
	}
	return nil
}

// storeReports skips the devices that did not exist at the time.
func (s *Service) storeReports(ctx context.Context, tx *store.Tx, org auth.OrgID, batch []report) error {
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
