package partitioned

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// Append implements tsdb.Database.
func (d *Database) Append(ctx context.Context, id auth.OrgID, readings []tsdb.Reading, at *uint64) ([]tsdb.Outcome, error) {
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
	quota, err := d.cfg.Quota(ctx, id)
	if err != nil {
		return nil, err
	}
	maxChannels, err := d.cfg.MaxChannels(ctx, id)
	if err != nil {
		return nil, err
	}
	return d.spread(ctx, o, readings, at, tsdb.Usage{Bytes: quota, Channels: maxChannels})
}

// spread appends readings to their partitions. The caller holds writing.
func (d *Database) spread(ctx context.Context, o *org, readings []tsdb.Reading, at *uint64, limit tsdb.Usage) ([]tsdb.Outcome, error) {
	d.awaitSnapshot()
	if err := d.loadStatuses(ctx, o); err != nil {
		return nil, err
	}
	links := d.links()
	parts, homes := split(readings, len(links))
	touched := slices.DeleteFunc(slices.Clone(links), func(l *link) bool { return len(parts[l.index]) == 0 })
	var progress *tsdb.Progress
	if at != nil {
		if len(touched) == 0 {
			touched = links[:1] // one of them has to keep the position
		}
		progress = &tsdb.Progress{Position: *at, Base: o.progress().Position}
		for _, l := range touched {
			progress.Touched |= 1 << l.index
		}
	}

	// Each partition may use all the room that is left. So they take turns if the batch could use it up.
	atOnce := len(links)
	if mayReach(limit, totalUsage(o.statuses), tsdb.MaxGrowth(readings)) {
		atOnce = 1
	}
	answers := make([][]tsdb.Outcome, len(links))
	for turn := range slices.Chunk(touched, atOnce) {
		used := totalUsage(o.statuses)
		err := inParallel(turn, func(l *link) error {
			own := o.statuses[l.index].Usage
			batch := tsdb.Batch{Readings: parts[l.index], Progress: progress, Token: newToken()}
			batch.Limit.Bytes = limit.Bytes - (used.Bytes - own.Bytes)
			batch.Limit.Channels = limit.Channels - (used.Channels - own.Channels)
			answer, err := change(ctx, l, callAppend, request{Org: o.id, Batch: batch})
			answers[l.index], o.statuses[l.index] = answer.Outcomes, answer.Status
			return err
		})
		if err != nil {
			o.cached.Store(false)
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
	if o.cached.Swap(true) { // first, so that a flush which ends meanwhile is noticed
		return nil
	}
	o.statuses, err = callAll(ctx, d, callStatus, request{Org: o.id})
	if err != nil {
		o.cached.Store(false)
	}
	return err
}

// progress returns that of all partitions together, after loadStatuses.
func (o *org) progress() tsdb.Progress {
	parts := make([]tsdb.Progress, len(o.statuses))
	for i, s := range o.statuses {
		parts[i] = s.Progress
	}
	return tsdb.MergeProgress(parts)
}

// Position implements tsdb.Database. Some partitions may be further: they skip what is resent.
func (d *Database) Position(ctx context.Context, id auth.OrgID) (uint64, error) {
	o := d.org(id)
	o.writing.Lock()
	defer o.writing.Unlock()
	cursor, err := d.cursor(o)
	if err != nil {
		return 0, err
	}
	if cursor == tsdb.NotBegun {
		return d.old.Position(ctx, id)
	}
	// During a move, the partitions are never ahead of the old store.
	if err := d.loadStatuses(ctx, o); err != nil {
		return 0, err
	}
	return o.progress().Position, nil
}

// setPosition is Append without readings. The caller holds writing.
func (d *Database) setPosition(ctx context.Context, o *org, at *uint64) error {
	if at == nil {
		return nil
	}
	inOld := func() error {
		_, err := d.old.Append(ctx, o.id, nil, at)
		return err
	}
	return d.changeBoth(o, inOld, func() error { return d.resetProgress(ctx, o, tsdb.Progress{Position: *at}) })
}

// resetProgress gives all partitions the same progress. The caller holds writing.
func (d *Database) resetProgress(ctx context.Context, o *org, p tsdb.Progress) error {
	o.cached.Store(false)
	return changeAll(ctx, d, callAppend, request{Org: o.id, Batch: tsdb.Batch{Progress: &p, Reset: true}})
}
