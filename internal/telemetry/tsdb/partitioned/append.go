package partitioned

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// Append implements tsdb.Database.
func (d *Database) Append(ctx context.Context, id auth.OrgID, readings []tsdb.Reading, at *tsdb.Position) ([]tsdb.Outcome, error) {
	if err := tsdb.CheckTimes(readings); err != nil {
		return nil, err
	}
	o := d.org(id)
	o.writing.Lock()
	defer o.writing.Unlock()
	if len(readings) == 0 {
		return nil, d.setPosition(ctx, o, at)
	}
	cursor, err := d.cursorToAppend(o)
	if err != nil {
		return nil, err
	}
	if cursor != tsdb.AllCopied {
		return d.appendToOld(ctx, o, cursor, readings, at)
	}
	limit, err := d.Limit(ctx, id)
	if err != nil {
		return nil, err
	}
	return d.spread(ctx, o, readings, at, limit)
}

// Limit returns an organisation's limits for all partitions together.
func (d *Database) Limit(ctx context.Context, id auth.OrgID) (tsdb.Usage, error) {
	quota, err := d.cfg.Quota(ctx, id)
	if err != nil {
		return tsdb.Usage{}, err
	}
	maxChannels, err := d.cfg.MaxChannels(ctx, id)
	return tsdb.Usage{Bytes: quota, Channels: maxChannels}, err
}

// spread appends readings to their partitions. The caller holds writing.
func (d *Database) spread(ctx context.Context, o *org, readings []tsdb.Reading, at *tsdb.Position, limit tsdb.Usage) ([]tsdb.Outcome, error) {
	d.awaitSnapshot()
	if err := d.loadStatuses(ctx, o); err != nil {
		return nil, err
	}
	outcomes, err := d.appendParts(ctx, request{Org: o.id}, o.statuses, readings, at, limit)
	if err != nil {
		o.cached.Store(false)
	}
	return outcomes, err
}

// appendParts sends each partition its readings in a copy of base, and updates statuses from the answers.
func (c *caller) appendParts(
	ctx context.Context, base request, statuses []tsdb.Status, readings []tsdb.Reading, at *tsdb.Position, limit tsdb.Usage,
) ([]tsdb.Outcome, error) {
	links := c.links()
	parts, homes := split(readings, len(links))
	touched := slices.DeleteFunc(slices.Clone(links), func(l *link) bool { return len(parts[l.index]) == 0 })
	if at != nil {
		if len(touched) == 0 {
			touched = links[:1] // one of them has to keep the position
		}
		base.Batch.Queue = at.Queue
		base.Batch.Progress = &tsdb.Progress{Position: at.Offset, Base: positionOf(statuses, at.Queue)}
		for _, l := range touched {
			base.Batch.Progress.Touched |= 1 << l.index
		}
	}

	// Each partition may use all the remaining room. So they are written one at a time if the batch could use it up.
	atOnce := len(links)
	if mayReach(limit, totalUsage(statuses), tsdb.MaxGrowth(readings)) {
		atOnce = 1
	}
	answers := make([][]tsdb.Outcome, len(links))
	for turn := range slices.Chunk(touched, atOnce) {
		used := totalUsage(statuses)
		err := inParallel(turn, func(l *link) error {
			own := statuses[l.index].Usage
			q := base
			q.Batch.Readings, q.Batch.Token = parts[l.index], newToken()
			q.Batch.Limit.Bytes = limit.Bytes - (used.Bytes - own.Bytes)
			q.Batch.Limit.Channels = limit.Channels - (used.Channels - own.Channels)
			answer, err := change(ctx, l, callAppend, q)
			answers[l.index], statuses[l.index] = answer.Outcomes, answer.Status
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	// Commit point: every partition has its readings.
	outcomes := make([]tsdb.Outcome, len(readings))
	for i, home := range homes {
		outcomes[i], answers[home] = answers[home][0], answers[home][1:]
	}
	return outcomes, nil
}

// split returns the readings of each of n partitions, and the partition of each reading.
func split(readings []tsdb.Reading, n int) (parts [][]tsdb.Reading, homes []uint8) {
	homes = make([]uint8, len(readings))
	counts := make([]int, n)
	for i := range readings {
		homes[i] = uint8(tsdb.PartitionOf(readings[i].Source, n))
		counts[homes[i]]++
	}
	for _, count := range counts {
		parts = append(parts, make([]tsdb.Reading, 0, count))
	}
	for i, home := range homes {
		parts[home] = append(parts[home], readings[i])
	}
	return parts, homes
}

// mayReach reports whether growth can pass a limit that is not reached yet.
func mayReach(limit, used, growth tsdb.Usage) bool {
	return used.Bytes < limit.Bytes && used.Bytes+growth.Bytes > limit.Bytes ||
		used.Channels < limit.Channels && used.Channels+growth.Channels > limit.Channels
}

func totalUsage(statuses []tsdb.Status) (total tsdb.Usage) {
	for _, s := range statuses {
		total.Bytes += s.Usage.Bytes
		total.Channels += s.Usage.Channels
	}
	return total
}

// loadStatuses fills the cache of statuses. The caller holds writing.
func (d *Database) loadStatuses(ctx context.Context, o *org) (err error) {
	if o.cached.Swap(true) && o.writers.Load() == 0 { // first, so that a flush which ends meanwhile is noticed
		return nil
	}
	o.statuses, err = callAll(ctx, d.caller, callStatus, request{Org: o.id})
	if err != nil {
		o.cached.Store(false)
	}
	return err
}

// positionOf returns how far all partitions together have come in a queue.
func positionOf(statuses []tsdb.Status, queue int) uint64 {
	return progressOf(statuses, queue).Position
}

func progressOf(statuses []tsdb.Status, queue int) tsdb.Progress {
	parts := make([]tsdb.Progress, len(statuses))
	for i, s := range statuses {
		parts[i] = s.Progress[queue]
	}
	return tsdb.MergeProgress(parts)
}

// Position implements tsdb.Database. Some partitions may be further: they skip what is resent.
func (d *Database) Position(ctx context.Context, id auth.OrgID, queue int) (uint64, error) {
	progress, err := d.Progress(ctx, id, queue)
	return progress.Position, err
}

// Progress implements tsdb.Database.
func (d *Database) Progress(ctx context.Context, id auth.OrgID, queue int) (tsdb.Progress, error) {
	o := d.org(id)
	o.writing.Lock()
	defer o.writing.Unlock()
	cursor, err := d.cursor(o)
	if err != nil {
		return tsdb.Progress{}, err
	}
	if cursor == tsdb.NotBegun {
		return d.old.Progress(ctx, id, queue)
	}
	// During a move, the partitions are never ahead of the old store.
	if err := d.loadStatuses(ctx, o); err != nil {
		return tsdb.Progress{}, err
	}
	return progressOf(o.statuses, queue), nil
}

// setPosition is Append without readings. The caller holds writing.
func (d *Database) setPosition(ctx context.Context, o *org, at *tsdb.Position) error {
	if at == nil {
		return nil
	}
	inOld := func() error {
		_, err := d.old.Append(ctx, o.id, nil, at)
		return err
	}
	return d.changeBoth(o, inOld, func() error { return d.resetProgress(ctx, o, at.Queue, tsdb.Progress{Position: at.Offset}) })
}

// resetProgress gives all partitions the same progress. The caller holds writing.
func (d *Database) resetProgress(ctx context.Context, o *org, queue int, p tsdb.Progress) error {
	o.cached.Store(false)
	return changeAll(ctx, d.caller, callAppend, request{Org: o.id, Batch: tsdb.Batch{Queue: queue, Progress: &p, Reset: true}})
}
