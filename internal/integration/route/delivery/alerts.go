package delivery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maintenanceInterval = 10 * time.Second
	// failingAfter is how long a job must fail before its owner is alerted. The engine warns of a backlog that fills.
	failingAfter = time.Minute
)

func (r *Runner) maintenanceLoop(ctx context.Context) {
	maintain := func(ctx context.Context) error {
		r.Maintain(ctx, time.Now())
		return nil
	}
	background.Run(ctx, r.log, background.Job{Do: maintain, Next: background.Aligned(maintenanceInterval)})
}

// Maintain stores the counts, raises the alerts that are due at now, and makes idle workers check their rights.
// Run calls it every few seconds.
func (r *Runner) Maintain(ctx context.Context, now time.Time) {
	r.saveAllCounts(ctx)
	for _, g := range r.all() {
		job, parts := g.current()
		for _, p := range parts {
			if p.maintain(ctx, maintenance{Now: now, TakeTurns: g.crowded.Load(), Saved: true}) && len(parts) > 1 {
				g.crowded.Store(true)
			}
		}
		if len(parts) > 1 {
			r.warnOfBacklog(ctx, g, job)
		}
	}
}

// saveAllCounts makes many workers store their counts together, so that they share a commit.
func (r *Runner) saveAllCounts(ctx context.Context) {
	var all []*part
	for _, g := range r.all() {
		_, parts := g.current()
		all = append(all, parts...)
	}
	for some := range slices.Chunk(all, store.SharedRows) {
		inParallel(some, func(p *part) error {
			_, err := saveWorker.Call(ctx, p.slot.Worker(), none{})
			return err // the part's maintenance call reports a worker that cannot be reached
		})
	}
}

// maintenance holds the arguments of a worker's periodic maintenance.
type maintenance struct {
	Now       time.Time
	TakeTurns bool
	Saved     bool // control has called saveWorker; control of an earlier release does not
}

func (w *worker) save(ctx context.Context, _ none) (none, error) {
	if err := w.saveCounts(ctx); err != nil && ctx.Err() == nil {
		w.log.Warn("cannot save the counts of a route; retrying", "org", string(w.key.Org), "route", w.key.ID, "err", err)
	}
	return none{}, nil
}

func (w *worker) maintain(ctx context.Context, t maintenance) (crowded bool) {
	if !t.Saved {
		_, _ = w.save(ctx, none{}) // it logs its errors
	}
	w.flushUsage(ctx)
	w.reportLosses(ctx)
	w.reportFailure(ctx, t.Now)
	w.takesTurns.Store(t.TakeTurns)
	w.recheck.Store(true)
	w.consumer.Wake()
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.health.crowded && w.health.state == Retrying
}

// reportLosses raises alerts if anything was rejected or dropped since the last ones.
func (w *worker) reportLosses(ctx context.Context) {
	w.mu.Lock()
	now, told := w.counts, w.told
	w.mu.Unlock()
	if !w.reportRewind(ctx, now.Resent-told.Resent) {
		return
	}
	own := now
	if w.partitions > 1 && now.losses() != told.losses() { // alerts have the numbers of the whole job
		others, err := countOthers.Call(ctx, w.control, none{})
		if err != nil {
			return
		}
		now.add(others)
		told.add(others)
	}
	rejected := fmt.Sprintf("Messages that have failed so far, each retry counted again: %d.", now.Rejected)
	if now.Rejected > told.Rejected && !w.raise(ctx, "route.rejected", rejected) {
		return
	}
	var losses []string
	for _, loss := range []struct {
		now, told uint64
		what      string
	}{
		{now.DroppedQoS0, told.DroppedQoS0, "Messages with QoS 0 that could not wait"},
		{now.DroppedFailed, told.DroppedFailed, "Messages dropped from its full list of failed messages"},
		{now.DroppedUnread, told.DroppedUnread, "Records that Kafka deleted before they were read"},
		{now.Expired, told.Expired, "Messages that expired while they waited"},
		{now.LostValues, told.LostValues, "Values that are no valid readings"},
		{now.ReplacedTimes, told.ReplacedTimes, "Results of its transformation whose time was replaced, being over 10 minutes ahead or before late 2001"},
	} {
		if loss.now > loss.told {
			losses = append(losses, fmt.Sprintf("%s: %d so far.", loss.what, loss.now))
		}
	}
	if len(losses) > 0 && !w.raise(ctx, "route.dropped", strings.Join(losses, " ")) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.told = own
}

// losses returns the counts that lead to alerts.
func (c Counts) losses() Counts {
	c.Delivered, c.Filtered = 0, 0
	c.ChangedTexts, c.RepeatedValues = 0, 0
	return c
}

// reportFailure raises one alert for each period in which the job cannot deliver.
func (w *worker) reportFailure(ctx context.Context, now time.Time) {
	w.mu.Lock()
	h := w.health
	w.mu.Unlock()
	var rule string
	switch {
	case h.reported:
		return
	case h.state == Denied:
		rule = "route.denied"
	case len(h.change.Parts) > 0:
		rule = "route.changed"
	case h.state == Retrying && now.Sub(h.since) >= failingAfter:
		rule = "route.failing"
	default:
		return
	}
	if !w.raise(ctx, rule, "Its messages wait: "+h.err) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.health.reported = w.health.since.Equal(h.since) && slices.Equal(w.health.change.Parts, h.change.Parts)
}

// raise reports whether the alert was stored.
func (w *worker) raise(ctx context.Context, rule, summary string) bool {
	w.mu.Lock()
	name := w.job.Name
	w.mu.Unlock()
	_, err := raiseAlert.Call(ctx, w.control, alert.Alert{Rule: rule, Subject: "route " + name, Summary: summary})
	if err != nil && ctx.Err() == nil {
		w.log.Warn("cannot raise the alert about a route", "org", string(w.key.Org), "route", name, "err", err)
	}
	return err == nil
}

// ResolveAlerts resolves the alerts about jobs that have recovered, or are gone.
func (r *Runner) ResolveAlerts(ctx context.Context, alerts *alert.Service) error {
	return alerts.Recheck(ctx, r.alertHolds, "route.failing", "route.changed", "route.denied", "route.backlog", "route.full")
}

func (r *Runner) alertHolds(ctx context.Context, a alert.Alert) (bool, error) {
	jobs, found := r.Jobs(a.Org), false
	for id, job := range jobs {
		if a.Subject != "route "+job.Name {
			continue
		}
		found = true
		status, err := r.Status(ctx, Key{Org: a.Org, ID: id})
		if err != nil || status.warrants(a.Rule) {
			return true, err
		}
	}
	if found {
		return false, nil
	}
	wanted, err := r.wanted(ctx)
	for key := range wanted {
		if key.Org == a.Org && jobs[key.ID] == nil {
			return true, nil // it may be this one, which has not started yet
		}
	}
	return false, err
}

// warrants reports whether an alert is to stay open. A backlog must shrink so far that the engine would warn of it again.
func (s Status) warrants(rule string) bool {
	backlog := engine.Queue{Messages: s.Lag, MaxMessages: s.MaxLag, Bytes: s.LagBytes, MaxBytes: s.MaxLagBytes}
	switch {
	case rule == "route.denied":
		return s.State != Running
	case rule == "route.changed":
		return len(s.Changed) > 0 || s.State != Running
	case rule == "route.failing":
		// A worker that has just started has not failed yet, so messages that wait must also be moving.
		return s.State != Running || s.Failing || s.Lag > 0 && s.Rate == 0
	case s.MaxLag == 0: // only the engine knows its limit
		return s.Lag > 0
	case rule == "route.full":
		return backlog.Percent() >= 80
	}
	return backlog.Percent() >= 40
}
